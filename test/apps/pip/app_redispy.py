"""Counts in a pipeline of redis-py, which must never run twice."""

from redis import Redis, Sentinel
from redis.backoff import NoBackoff
from redis.retry import Retry

from journal import host, note, password, port, repeat, sentinels

if sentinels:
    sentinel = Sentinel(sentinels, sentinel_kwargs={"socket_timeout": 1})
    client = sentinel.master_for("mymaster", db=1, socket_timeout=5, retry=Retry(NoBackoff(), 0))
else:
    client = Redis(host, port, db=1, password=password, socket_timeout=40, retry=Retry(NoBackoff(), 0))


def count(job):
    if client.pipeline().incr(f"redis-py:{job}:a").incr(f"redis-py:{job}:b").execute() != [1, 1]:
        note("redis-py", "twice", job)


repeat("redis-py", "done", count)
