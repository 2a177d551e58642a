"""Mistakes and bad luck in served code lose nothing, and are told."""

import asyncio
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from uuid import UUID, uuid4

import pytest
from pydantic import BaseModel, Field

import quorate


class Approve(BaseModel):
    reason: str = ""


class Reject(BaseModel):
    reason: str = ""


class Detailed(Approve):
    limit: int = 3


class Case(BaseModel):
    count: int = Field(0, ge=0)
    verdicts: list[Approve | Reject] = []
    ranks: dict[str, float] = {}


@dataclass
class Cart:
    id: UUID = field(default_factory=uuid4)


async def run(mesh, workflow, input=None):
    return await (await mesh.workflows.start(workflow, input)).result()


async def test_a_thread_that_outlasts_a_failure_is_undone_and_a_coroutine_is_cancelled(mesh, name):
    undone, begun, cancelled = [], threading.Barrier(4), threading.Event()

    def charge():
        begun.wait()
        while not quorate.current().cancelled:
            time.sleep(0.001)
        return 5

    async def wait():
        try:
            await asyncio.to_thread(begun.wait)
            await asyncio.Future()
        finally:
            cancelled.set()

    async def finish():
        with suppress(asyncio.CancelledError):
            await wait()
        return 6

    @quorate.agent(name)
    class Kind(quorate.Agent[Case]):
        @quorate.action
        async def go(self):
            steps = [self.flow.step(one.__name__, one, undo=undone.append) for one in (charge, wait, finish)]
            try:
                await asyncio.gather(*steps, self.flow.step("fail", lambda: begun.wait() / 0))
            finally:
                self.state.count += 1

    mesh.host(Kind)

    async with mesh.serving():
        with pytest.raises(quorate.HandlerFailedError, match="ZeroDivisionError"):
            await mesh.agents.get(name, "a").go()
    assert (sorted(undone), cancelled.is_set()) == ([5, 6], True)


@pytest.mark.parametrize(
    ("value", "kind", "said"),
    [
        (5, str, "must be str"),
        (Reject(), Approve | Reject, "fits Approve and Reject alike"),
        (Detailed(), Approve, "Detailed, but would be read as Approve"),
        (Case(verdicts=[Reject()]), Case, r"verdicts\[0\] is of the class Reject"),
    ],
)
async def test_a_result_that_does_not_fit_is_refused_and_undone(mesh, name, value, kind, said):
    undone = []

    @mesh.workflow(name)
    async def code(flow):
        await flow.step("decide", lambda: value, returns=kind, undo=undone.append)

    async with mesh.serving():
        with pytest.raises(quorate.WorkflowFailedError, match=said):
            await run(mesh, name)
    assert undone == [value.model_dump() if isinstance(value, BaseModel) else value]
    with pytest.raises(quorate.InvalidArgumentError, match=said):
        await mesh.map(name, kind).set("key", value)


async def test_what_could_not_be_loaded_is_not_stored(mesh, name):
    @quorate.agent(name)
    class Kind(quorate.Agent[Case]):
        @quorate.action
        async def add(self, count, item):
            self.state.count += count
            await self.lists.get("log", int).append(item)
            return [self.state.count, await self.lists.get("log", int).slice()]

    mesh.host(Kind)

    agent = mesh.agents.get(name, "a")
    for round in 1, 2:
        async with mesh.serving():
            for count, item, said in (-5, 0, "state.count is not valid"), (1, "x", "item must be int"):
                with pytest.raises(quorate.HandlerFailedError, match=said):
                    await agent.add({"count": count, "item": item})
            assert await agent.add({"count": 1, "item": 7}) == [round, [7] * round]


@pytest.mark.parametrize("kind", [Case, dict])
async def test_keys_keep_their_order(mesh, name, kind):
    ranks = {"b": 0.5, "907": 1.0, "12": 0.1}
    state = Case(ranks=ranks) if kind is Case else ranks

    @quorate.agent(name)
    class Kind(quorate.Agent[kind]):
        @quorate.action
        async def rank(self):
            self.state = state
            await self.lists.get("log").append(await self.flow.step("rank", lambda: ranks))

        @quorate.query
        async def read(self):
            return repr([self.state, *await self.lists.get("log").slice()])

    mesh.host(Kind)

    async with mesh.serving():
        await mesh.agents.get(name, "a").rank()
        assert await mesh.agents.get(name, "a").read() == repr([state, ranks])


async def test_a_default_is_made_once(node, mesh, name):
    seen, reached = [], asyncio.Event()

    async def reach():
        reached.set()

    @quorate.agent(name)
    class Kind(quorate.Agent[Cart]):
        @quorate.query
        def read(self):
            return self.state.id

        @quorate.action
        async def go(self):
            seen.append(str(self.state.id))
            await self.flow.step("reach", reach)
            await self.flow.event("go")

    first = await node.connect()
    for one in first, mesh:
        one.host(Kind)
    durable = mesh.agents.get(name, "a")
    async with first, first.serving():
        going = await durable.go.start()
        await reached.wait()
    async with mesh.serving():
        await going.signal("go")
        await going.result()
        assert seen == [await durable.read()] * 2


async def test_a_run_that_waits_for_other_code_fails(mesh, name):
    slots, event = asyncio.Semaphore(0), asyncio.Event()

    async def wake():
        event.set()

    @mesh.workflow(name)
    async def code(flow, is_woken):
        await (asyncio.gather(event.wait(), flow.step("wake", wake)) if is_woken else slots.acquire())

    async with mesh.serving():
        # The second run finds the semaphore bound to the loop of the first.
        for is_woken in False, False, True:
            with pytest.raises(quorate.WorkflowFailedError, match="shares with other code"):
                await run(mesh, name, is_woken)


async def test_a_bare_exception_is_named(mesh, name):
    errors = [TimeoutError(), KeyError("id")]

    @mesh.workflow(name)
    async def code(flow, at):
        raise errors[at]

    async with mesh.serving():
        for at, error in enumerate(errors):
            with pytest.raises(quorate.WorkflowFailedError) as failed:
                await run(mesh, name, at)
            assert repr(error) in str(failed.value)


async def test_a_blocked_event_loop_loses_nothing(start_node, name):
    node, begun, everyone = start_node("--load", Path(__file__).with_name("hasty.mjs")), [], asyncio.Barrier(3)
    async with node.connect() as admin:
        url = await admin.call("hasty-url")

    async def block(label):
        begun.append(label)
        if await everyone.wait() == 0:
            time.sleep(12)  # Leases last ten seconds.
        return label

    async with quorate.connect(url, token=node.token) as mesh:
        mesh.host(quorate.agent(name)(block))
        mesh.worker(name)(block)

        @mesh.workflow(name)
        async def code(flow):
            return await flow.step("block", block, "step")

        async with mesh.serving(), mesh.lock(name) as lock:
            task = mesh.tasks(name).result(await mesh.tasks(name).add("task"))
            results = await asyncio.gather(mesh.call(name, "call"), run(mesh, name), task)
            assert results == sorted(begun) == ["call", "step", "task"]
            assert lock.held
