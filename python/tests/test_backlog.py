"""A worker holds a bounded number of runs."""

import asyncio

import quorate


async def test_waiting_runs_leave_memory_and_come_back(mesh, name):
    loaded, sizes, begun = set(), [], asyncio.Queue()

    async def begin(number: int) -> None:
        begun.put_nowait(number)

    @quorate.workflow(name, concurrency=1, waiting_in_memory=2)
    async def job(flow: quorate.Flow, number: int) -> int:
        loaded.add(number)
        sizes.append(len(loaded))
        try:
            await flow.step("begin", begin, number)
            await flow.event("go")
        finally:
            loaded.discard(number)
        return number

    mesh.host(job)
    async with mesh.serving():
        runs = [await mesh.workflows.start(job, number) for number in range(10)]
        assert sorted([await begun.get() for _ in runs]) == list(range(10))
        for run in runs:
            await run.signal("go")
        assert [await run.result() for run in runs] == list(range(10))
    assert begun.empty()
    assert max(sizes) <= 6  # A run may arrive before the one that it replaces has left.
