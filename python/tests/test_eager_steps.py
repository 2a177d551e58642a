"""A step that begins before the node has heard of it keeps the rules of all steps."""

import asyncio
from contextlib import suppress

import pytest

import quorate


async def test_a_retry_has_the_key_of_the_eager_attempt(mesh, name):
    keys = {1: [], 2: []}

    async def flaky():
        work = quorate.current()
        keys[work.attempt].append(work.key)
        assert work.attempt == 2

    @mesh.workflow(name)
    async def code(flow):
        await flow.sleep(0)
        for step in ("a", "a", "sleep", "größer", "a b", "a"):
            await flow.step(step, flaky, retries=1, backoff=0.001)

    async with mesh.serving():
        await (await mesh.workflows.start(name)).result()
    assert keys[1] == keys[2]
    assert len(set(keys[1])) == 6
    assert keys[1][-1].endswith("/a.2")


async def test_a_rerun_keeps_the_keys_of_steps_that_were_not_undone(mesh, name):
    keys = {"reserve": [], "charge": []}

    async def reserve():
        keys["reserve"].append(quorate.current().key)

    async def charge():
        keys["charge"].append(quorate.current().key)
        raise ConnectionError("The reply is lost.")

    @mesh.workflow(name)
    async def code(flow):
        await flow.sleep(0)
        await flow.step("reserve", reserve, undo=lambda _: None)
        await flow.step("charge", charge)

    async def failed(run):
        with pytest.raises(quorate.WorkflowFailedError):
            await run.result()
        return run

    async with mesh.serving():
        run = await failed(await mesh.workflows.start(name))
        for new_keys in False, False, True:
            run = await failed(await run.rerun(new_keys=new_keys))
    assert [[each.index(key) for key in each] for each in keys.values()] == [[0, 1, 2, 3], [0, 0, 0, 3]]


async def test_concurrency_holds_and_an_invalid_step_does_not_run(mesh, name):
    running, counts = set(), []

    async def work():
        running.add(quorate.current().key)
        await asyncio.sleep(0.003)
        counts.append(len(running))
        running.remove(quorate.current().key)

    @mesh.workflow(name, concurrency=2)
    async def code(flow):
        for _ in range(5):
            await flow.step("work", work)
        with suppress(quorate.InvalidArgumentError):
            await flow.step("work", work, retries=-1)

    async with mesh.serving():
        for run in await asyncio.gather(*(mesh.workflows.start(name) for _ in range(5))):
            await run.result()
    assert len(counts) == 25
    assert max(counts) <= 2


async def test_a_cancelled_run_ends_the_step_before_it_undoes_others(node, mesh, name):
    events = []

    async def cancel_and_wait():
        # This blocks the loop, so the node hears of the cancellation before it hears of the step.
        other.workflows.get(name).cancel()
        try:
            await asyncio.Future()
        finally:
            events.append("cancelled")

    @mesh.workflow(name)
    async def code(flow):
        await flow.step("first", int, undo=lambda _: events.append("undone"))
        await flow.step("eager", cancel_and_wait)

    with quorate.sync.connect(node.url, token=node.token) as other:
        async with mesh.serving():
            with pytest.raises(quorate.WorkflowFailedError, match="cancelled"):
                await (await mesh.workflows.start(name, id=name)).result()
    assert events == ["cancelled", "undone"]


async def test_a_drain_repeats_no_step(mesh, name):
    done, progress = [], asyncio.Event()

    async def work(n):
        done.append(n)
        progress.set()

    @mesh.workflow(name)
    async def code(flow):
        for n in range(40):
            await flow.step("work", work, n)

    for enough in (3, 10, 20, 40):
        async with mesh.serving():
            await mesh.workflows.start(name, id=name)
            while len(done) < enough:
                progress.clear()
                await progress.wait()
    assert done == list(range(40))
