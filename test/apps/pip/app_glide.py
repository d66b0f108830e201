"""Counts with GLIDE, whose writes must never run twice."""

import asyncio

from glide import GlideClient, GlideClientConfiguration, NodeAddress, ServerCredentials

from journal import host, note, password, port, repeat_async


async def main():
    config = GlideClientConfiguration(
        [NodeAddress(host, port)], credentials=ServerCredentials(password), database_id=1, request_timeout=40_000
    )
    client = await GlideClient.create(config)

    async def count(job):
        if await client.incr(f"glide:{job}") != 1:
            note("glide", "twice", job)

    await repeat_async("glide", "done", count)


asyncio.run(main())
