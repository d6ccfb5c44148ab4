#!/usr/bin/env python3
"""Resident memory per lease: takes many leases (a million) and looks at the three nodes that hold them. And per
client that says nothing, with and without TLS, of a node alone."""
import argparse
import resource
import socket
import ssl
import time

import arguments
import servers

SILENCE = 3  # seconds, after which a node has given back what it can


def connect(node, tls):
    """A client that has asked once."""
    client = socket.create_connection(("127.0.0.1", node.tls_port if tls else node.port))
    if tls:
        client = tls.wrap_socket(client, server_hostname="127.0.0.1")
    client.sendall(b"PING\r\n")
    assert client.recv(64) == b"+PONG\r\n"
    return client


def silent_clients(count):
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    print("\n| silent clients | KiB each |\n| --- | ---: |")
    for by_tls in (False, True):
        node, = servers.start_lockers(tls=by_tls, options=["--max-clients", count + 200])
        tls = ssl.create_default_context(cafile=servers.certificates() / "ca.crt") if by_tls else None
        some = [connect(node, tls) for _ in range(100)]  # what the first ones cost is paid once
        time.sleep(SILENCE)
        before = node.rss_bytes()
        many = [connect(node, tls) for _ in range(count)]
        time.sleep(SILENCE)
        each = (node.rss_bytes() - before) / count / 1024
        print(f"| {count}{' by TLS' if by_tls else ''} | {each:.1f} |", flush=True)
        for client in some + many:
            client.close()
        node.stop()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--leases", type=arguments.count, default=1000000)
    parser.add_argument("--key-bytes", type=arguments.count, default=16)
    parser.add_argument("--value-bytes", type=int, default=16)
    parser.add_argument("--clients", type=arguments.count, default=2000)
    args = parser.parse_args()
    servers.prepare()
    nodes = servers.start_lockers(3, options=[
        "--max-leases", args.leases + args.leases // 4, "--max-lease", 3600000])
    before = [n.rss_bytes() for n in nodes]
    result = servers.locker_bench(
        nodes, "--workload", "hold", "--keys", args.leases, "--key-bytes", args.key_bytes,
        "--value-bytes", args.value_bytes, "--ttl", 3600000, "--connections", 8, "--pipeline", 32)
    if result["granted"] != args.leases:
        raise SystemExit(f"only {result['granted']} of {args.leases} were granted: {result}")
    payload = args.key_bytes + args.value_bytes
    print("| node | leases | RSS empty MiB | RSS held MiB | bytes/lease | over key and value |")
    print("| ---: | ---: | ---: | ---: | ---: | ---: |")
    for number, (node, empty) in enumerate(zip(nodes, before), 1):
        node.check()
        held = int(node.command("DBSIZE").lstrip(":"))
        rss = node.rss_bytes()
        each = (rss - empty) / max(held, 1)
        print(f"| {number} | {held} | {empty / 2**20:.1f} | {rss / 2**20:.1f} | {each:.1f} "
              f"| {each - payload:.1f} |")
    servers.stop(nodes)
    silent_clients(args.clients)


if __name__ == "__main__":
    main()
