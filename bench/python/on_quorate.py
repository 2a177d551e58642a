"""Quorate. Its node is the only validator."""

import asyncio
from contextlib import AsyncExitStack

from work import CONCURRENCY, JOB, handle, measure

import quorate


async def task(n):
    handle(n)


async def one():
    return 1


async def steps(flow, count):
    return sum([await flow.step(f"step {n}", one) for n in range(count)])


async def main():
    async with quorate.connect(JOB["url"]) as mesh, quorate.connect(JOB["url"]) as worker, AsyncExitStack() as stack:
        mesh.workflow("steps")(steps)
        worker.worker("work", concurrency=CONCURRENCY)(task)

        async def run(count):
            return await (await mesh.workflows.start("steps", count)).result()

        async def add(numbers):
            for at in range(0, len(numbers), 250):
                await asyncio.gather(*map(mesh.tasks("work").add, numbers[at : at + 250]))

        async def count_done():
            return next(one["tasks"]["done"] for one in await mesh.request("tasks/list") if one["queue"] == "work")

        await stack.enter_async_context(mesh.serving())
        await measure(run, add, lambda: stack.enter_async_context(worker.serving()), count_done)


asyncio.run(main())
