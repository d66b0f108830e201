"""arq's jobs and the settings of its worker. As a program, it is their producer."""

import asyncio

from arq import create_pool
from arq.connections import RedisSettings

from journal import note, repeat_async, sentinels, url


async def work(_context, job):
    note("arq", "done", job)


class Worker:
    functions = [work]
    if sentinels:
        redis_settings = RedisSettings(host=sentinels, sentinel=True, database=1)
    else:
        redis_settings = RedisSettings.from_dsn(url)


async def main():
    pool = await create_pool(Worker.redis_settings)

    async def send(job, **options):
        if not await pool.enqueue_job("work", job, **options):
            raise RuntimeError("enqueue_job has dropped a new job")

    # The second producer is often between WATCH and EXEC. No worker reads its queue.
    await asyncio.gather(
        repeat_async("arq", "sent", lambda job: send(job, _job_id=str(job))),
        repeat_async("arq.busy", "done", lambda job: send(job, _queue_name="unread", _expires=1), pause=0.02),
    )


if __name__ == "__main__":
    asyncio.run(main())
