"""Writes through Sentinels until the input ends, and prints what was acknowledged."""
import itertools
import select
import sys
import time

from redis import RedisError
from redis.sentinel import Sentinel

password, ports = sys.argv[2] or None, sys.argv[3:]
sentinel = Sentinel([("127.0.0.1", int(p)) for p in ports], sentinel_kwargs={"password": password, "socket_timeout": 1}, socket_timeout=5)
db = sentinel.master_for("mymaster")
reader = sentinel.slave_for("mymaster")  # with safe writes, it finds none and reads from the primary

for i in itertools.count():
    if select.select([sys.stdin], [], [], 0.001)[0]:
        break
    try:
        db.sadd("done", i)
        print(i)
        reader.scard("done")
    except RedisError:
        time.sleep(0.01)
assert reader.scard("done") > 0
