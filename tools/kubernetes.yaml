# Three nodes of locker on Kubernetes 1.28 or later:
#
#   locker secret >cluster.key                       # what makes a pod a node
#   kubectl create secret generic locker --from-file=cluster.key
#   kubectl apply -f tools/kubernetes.yaml
#   kubectl rollout status statefulset/locker        # each node votes
#   kubectl exec locker-0 -- locker nodes
#
# Put the image that tools/Containerfile builds where your cluster finds it, and its name below. Programs in the
# cluster reach any node at locker:7401. That address may lead to a bad node again and again, until a lock is lost.
# So give `locker` and programs on liblocker each node:
# locker-0.locker-nodes,locker-1.locker-nodes,locker-2.locker-nodes.
#
# There is no password: whoever reaches that port can take and break locks. For users and TLS put their files into the
# Secret as well (src/server/security.md begins with that), and take the # off the lines that name them. The page at
# 7701 shows locks to anybody.
#
# Memory has no limit. To set one, take the # off both `limits` and --max-memory: with the limit alone, one client can
# have all nodes killed. Choose more than running nodes hold, or they do not vote after their restart.
#
# Where nodes run that have no secret yet, add --peer-tls=allow to args, and take it out when all have restarted.
---
apiVersion: v1
kind: Service
metadata:
  name: locker
  labels: {app: locker}
spec:
  selector: {app: locker}
  ports:
    - {name: clients, port: 7401, targetPort: clients}
    - {name: tls, port: 7441, targetPort: tls}
---
# Gives each node its name, locker-0.locker-nodes and so on, also before it is ready: it gets ready with the others.
apiVersion: v1
kind: Service
metadata:
  name: locker-nodes
  labels: {app: locker}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: locker}
  ports:
    - {name: nodes, port: 7501, targetPort: nodes}
---
# Two of three have to vote.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: locker
  labels: {app: locker}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: locker}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: locker
  labels: {app: locker}
spec:
  serviceName: locker-nodes
  replicas: 3
  # All at once where none runs. An update still takes one after the other, when the one before votes. But it begins
  # even if a node is down: check first (tools/containers.md).
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: locker}
  template:
    metadata:
      labels: {app: locker}
    spec:
      terminationGracePeriodSeconds: 20
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 740
        runAsGroup: 740
        fsGroup: 740
        # Refuses io_uring; lockerd does without.
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: locker}
      containers:
        - name: lockerd
          image: locker:latest
          imagePullPolicy: IfNotPresent
          env:
            - name: NUMBER
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
          # The id of a node is a 1 and its number: 10, 11, 12.
          args:
            - --id=1$(NUMBER)
            - --masters=10=locker-0.locker-nodes:7501,11=locker-1.locker-nodes:7501,12=locker-2.locker-nodes:7501
            - --cluster-secret=/etc/locker/secret/cluster.key
            - --peer-listen=0.0.0.0:7501
            - --listen=0.0.0.0:7401
            # - --acl-file=/etc/locker/secret/users.acl
            # - --tls-listen=0.0.0.0:7441
            # - --tls-cert=/etc/locker/secret/node.crt
            # - --tls-key=/etc/locker/secret/node.key
            - --http=0.0.0.0:7701
            - --threads=2
            - --pin=off
            # - --max-memory=300M
            # Take this out before you delete a volume while the cluster holds locks.
            - --new-cluster
          ports:
            - {name: clients, containerPort: 7401}
            - {name: tls, containerPort: 7441}
            - {name: nodes, containerPort: 7501}
            - {name: http, containerPort: 7701}
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /health, port: http}
            initialDelaySeconds: 10
            failureThreshold: 6
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            # limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: state, mountPath: /var/lib/locker}
            - {name: secret, mountPath: /etc/locker/secret, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: locker, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi} # a node that is stopped saves its locks here
