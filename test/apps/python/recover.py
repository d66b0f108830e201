"""Increments the key redis-py through the Sentinels at the given ports, until the input ends."""
import select
import sys

from redis import RedisError
from redis.sentinel import Sentinel

db = Sentinel([("127.0.0.1", int(p)) for p in sys.argv[1:]], socket_timeout=0.5).master_for("mymaster")
while not select.select([sys.stdin], [], [], 0.02)[0]:
    try:
        db.incr("redis-py")
    except RedisError:
        pass
