"""RQ's jobs and the settings of its worker. As a program, it is their producer."""

import os
import time

from redis import Redis, Sentinel
from rq import Queue

from journal import attempt, note, sentinels, url

if sentinels:
    SENTINEL = {"INSTANCES": sentinels, "MASTER_NAME": "mymaster", "DB": 1}
    queue = Queue(connection=Sentinel(sentinels).master_for("mymaster", db=1))
else:
    REDIS_URL = url
    queue = Queue(connection=Redis.from_url(url))


def work(job):
    note("rq", "done", job)


if __name__ == "__main__":
    while True:
        if os.path.exists(os.environ["JOURNAL"] + ".hold"):
            note("rq", "held", "")
        else:
            with attempt("rq", "sent") as job:
                queue.enqueue("app_rq.work", job)
        time.sleep(2)
