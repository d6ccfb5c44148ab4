#!/usr/bin/env python3
"""Two ways to a lock with redis-py, as it comes.

usage: redis_py.py HOST:PORT KEY
"""
import sys
import time
import uuid

import redis

if len(sys.argv) != 3 or ":" not in sys.argv[1]:
    sys.exit(__doc__)
host, port = sys.argv[1].rsplit(":", 1)
key = sys.argv[2]
client = redis.Redis(host, int(port), socket_timeout=35)  # longer than any WAIT

# The lock that redis-py brings. `timeout` is the lease: there is no lock without one.
with client.lock(key, timeout=10, blocking_timeout=30) as lock:
    print("held by redis-py")
    lock.extend(10, replace_ttl=True)

# The service's own commands: first come first served instead of asking again and again, and a
# token that grows with every holder.
me = uuid.uuid4().hex
asked = time.monotonic()
reply = client.execute_command("LOCK", key, me, 10000, "WAIT", 30000)
if reply is None:
    sys.exit("held by another")
grant = reply if isinstance(reply, dict) else dict(zip(reply[::2], reply[1::2]))  # RESP3 or 2
token = grant[b"token"]
deadline = asked + grant[b"valid-ms"] / 1000
if time.monotonic() < deadline:  # before each step that needs the lock
    print("held with token", token)  # what the lock protects refuses smaller ones
client.execute_command("RELEASE", key, me, "TOKEN", token)
