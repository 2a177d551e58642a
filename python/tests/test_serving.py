"""Served code on a real node. Closing a connection stands for the loss of a process."""

import asyncio
import threading
from collections import Counter
from contextlib import aclosing
from dataclasses import dataclass

import pytest

import quorate


@dataclass
class Total:
    total: int = 0


async def call(mesh, agent, method=None, message=None):
    return (await mesh.request("agents/call", agent=agent, method=method, message=message)).get("result")


async def start(mesh, workflow, input=None):
    return (await mesh.request("workflows/start", workflow=workflow, input=input))["id"]


async def result(mesh, id):
    return (await mesh.request("workflows/result", id=id)).get("result")


async def test_a_process_serves_hundreds_of_workflows(mesh, name):
    async def echo(flow, input):
        return input

    for number in range(300):
        mesh.workflow(f"{name}-{number}")(echo)
    async with mesh.serving():
        for number in (299, 0):
            assert await result(mesh, await start(mesh, f"{name}-{number}", number)) == number


async def test_a_function_has_a_schema_and_a_thread_and_tells_its_errors(mesh, name, caplog):
    @quorate.agent(name, capabilities=[name])
    def divide(a: int, b: int = 1):
        """Divides."""
        assert threading.current_thread() is not threading.main_thread()
        return a // b

    mesh.host(divide)

    async with mesh.serving():
        [record] = await mesh.request("agents/list", where={"capabilities": name})
        assert (record["description"], record["inputSchema"]["required"]) == ("Divides.", ["a"])
        assert await call(mesh, name, None, {"a": 6, "b": 2}) == 3
        for message, text in [({"a": 1, "b": 0}, "ZeroDivisionError"), ({"a": "x"}, "must be int"), (1, "fields a")]:
            with pytest.raises(quorate.HandlerFailedError) as failed:
                await call(mesh, name, None, message)
            assert text in str(failed.value.__cause__)
    assert "return a // b" in caplog.text
    assert await mesh.request("agents/list", where={"id": name}) == []


async def test_generators_stream_and_end_with_their_reader(mesh, name):
    closed = asyncio.Event()

    @quorate.agent(name)
    class Words:
        @quorate.query
        def split(self, text: str):
            yield from text.split()

        @quorate.query
        async def endless(self):
            try:
                while True:
                    yield 1
            finally:
                closed.set()

    mesh.host(Words)

    async with mesh.serving():
        assert [x async for x in mesh.subscribe("agents/stream", agent=name, method="split", message="a b")] == [
            "a",
            "b",
        ]
        async with aclosing(mesh.subscribe("agents/stream", agent=name, method="endless")) as items:
            await anext(items)
        await closed.wait()


async def test_an_agent_keeps_state_lists_alarms_and_streams(mesh, name):
    @quorate.agent(name, publish=["total"])
    class Account(quorate.Agent[Total]):
        @quorate.action
        async def add(self, amount: int):
            self.state.total += amount
            await self.lists.get("log").append(amount)
            assert amount > 0

        @quorate.action
        async def later(self):
            await self.alarms.set("ring", delay=0.01)

        @quorate.action
        async def ring(self):
            await self.flow.step("tell", self.tell)

        async def tell(self):
            async with self.streams.get("out").open() as out:
                await out.write([self.key, self.state.total, [x async for x in self.lists.get("log")]])

    mesh.host(Account)

    ada = f"{name}/ada"
    async with mesh.serving():
        await call(mesh, ada, "add", 2)
        with pytest.raises(quorate.HandlerFailedError):
            await call(mesh, ada, "add", -1)
        await call(mesh, ada, "add", 3)
    async with mesh.serving(), aclosing(mesh.subscribe("agents/watch", agent=ada)) as views:
        assert await anext(views) == {"state": {"total": 5}}
        await call(mesh, ada, "later")
        entries = mesh.subscribe("streams/read", name=f"{ada}/out", follow=True)
        assert [x["value"] async for x in entries] == [["ada", 5, [2, 3]]]


async def test_only_the_end_of_a_durable_call_changes_the_state(mesh, name):
    @quorate.agent(name)
    class Account(quorate.Agent[Total]):
        @quorate.action
        async def pay(self, amount: int):
            self.state.total += await self.flow.step("charge", lambda: asyncio.sleep(0, amount))
            await self.lists.get("log").append(amount)
            assert amount > 0, "negative"

        @quorate.action
        async def in_step(self):
            await self.flow.step("change", self.change)

        @quorate.action
        async def no_step(self):
            await call(mesh, "echo")

        @quorate.action
        async def nested(self):
            await self.flow.step("outer", lambda: self.flow.sleep(1))

        def change(self):
            self.state.total += 1

        @quorate.query
        def plain(self):
            self.change()

        @quorate.query
        async def read(self):
            return [self.state.total, await self.lists.get("log").slice()]

    mesh.host(Account)

    mistakes = {
        "pay": "negative",
        "in_step": "A step cannot",
        "plain": "only reads",
        "no_step": "outside of a step",
        "nested": "inside of a step",
    }
    async with mesh.serving():
        await asyncio.gather(*(call(mesh, f"{name}/a", "pay", 2) for _ in range(3)))
        for method, text in mistakes.items():
            with pytest.raises(quorate.HandlerFailedError, match=text):
                await call(mesh, f"{name}/a", method, -1)
        assert await call(mesh, f"{name}/a", "read") == [6, [2, 2, 2]]


async def test_steps_are_retried_typed_and_undone(mesh, name):
    undone = []

    def flaky() -> Total:
        assert quorate.current().attempt == 2
        return Total(7)

    class FinalError(quorate.NonRetryableError):
        pass

    def fail():
        raise FinalError(f"attempt {quorate.current().attempt}!")

    @mesh.workflow(name)
    async def code(flow):
        await flow.step("flaky", flaky, retries=1, backoff=0.001, undo=undone.append)
        await flow.step("fail", fail, retries=5)

    async with mesh.serving():
        with pytest.raises(quorate.WorkflowFailedError, match="FinalError: attempt 1!"):
            await result(mesh, await start(mesh, name))
    assert undone == [Total(7)]


async def test_optimistic_steps(mesh, name):
    @mesh.workflow(name, optimistic=True)
    async def code(flow):
        ones = [await flow.step("one", lambda: 1) for _ in range(40)]
        return sum(ones) + sum(await asyncio.gather(flow.step("two", lambda: 2), flow.step("three", lambda: 3)))

    async with mesh.serving():
        assert await result(mesh, await start(mesh, name)) == 45


async def test_waits_and_children(mesh, name):
    @mesh.workflow(f"{name}-child")
    async def child(flow, count: int):
        return count if count == 3 else await flow.continue_as_new(count + 1)

    @mesh.workflow(name)
    async def code(flow):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(flow.event("go"), 0.01)
        approval = await flow.approve("ok")
        return [approval.by, await flow.child(f"{name}-child", await flow.event("go"))]

    async with mesh.serving():
        id = await start(mesh, name)
        async for status in mesh.subscribe("workflows/watch", id=id):
            if [wait["name"] for wait in status["waitsFor"]] == ["ok"]:
                break
        await mesh.request("workflows/signal", id=id, event="go", value=1)
        await mesh.request("workflows/approve", id=id, name="ok", by="ada")
        assert await result(mesh, id) == ["ada", 3]


@pytest.mark.parametrize("durable", [False, True])
async def test_a_replay_sees_concurrent_steps_in_the_same_order(node, mesh, name, durable):
    ran, orders, reached, cancelled = Counter(), [], asyncio.Event(), asyncio.Event()

    async def work(label):
        ran[label] += 1
        await asyncio.sleep(hash(label) % 10 / 1000)
        return label

    async def last():
        if not reached.is_set():
            reached.set()
            try:
                await asyncio.Future()
            finally:
                cancelled.set()
        return quorate.current().attempt

    async def code(flow):
        order, slots = [], asyncio.Semaphore(5)

        async def branch(number):
            async with slots:
                for part in "ab":
                    order.extend(await asyncio.gather(flow.step(f"{number}{part}", work, f"{number}{part}")))

        await asyncio.gather(*map(branch, range(8)))
        orders.append(order)
        return await flow.step("last", last)

    @quorate.agent(name)
    class Kind(quorate.Agent):
        @quorate.action
        async def go(self):
            return await code(self.flow)

    first = await node.connect()
    for one in (first, mesh):
        one.host(Kind)
        one.workflow(name)(code)
    async with first.serving():
        id = await (call(mesh, f"{name}/a", "go.start") if durable else start(mesh, name))
        await reached.wait()
        await first.close()
    await cancelled.wait()
    async with mesh.serving():
        assert await result(mesh, id) == 1
    assert orders[0] == orders[1]
    assert list(ran.values()) == [1] * 16


async def test_a_lost_task_has_not_failed_and_a_drained_one_ends(node, mesh, name):
    first, begun = await node.connect(), asyncio.Event()

    @first.worker(name)
    async def lost():
        await quorate.current().progress("half")
        await first.close()

    @mesh.worker(name)
    async def work(input: Total):
        begun.set()
        await asyncio.sleep(0.05)
        return [input.total, quorate.current().note, quorate.current().attempt]

    key = await mesh.request("tasks/add", queue=name, input=Total(1), attempts=1)
    await first.serve()
    async with mesh.serving():
        await begun.wait()
    assert await mesh.request("tasks/result", queue=name, key=key) == {"result": [1, "half", 1]}


async def test_a_result_that_cannot_travel_fails_only_its_call(mesh, name):
    deep = []
    for _ in range(68):
        deep = [deep]
    mesh.host(quorate.agent(name)(lambda at: [object(), deep, "fine"][at]))
    async with mesh.serving():
        replies = await asyncio.gather(*(call(mesh, name, None, at) for at in range(3)), return_exceptions=True)
    assert [type(one) for one in replies] == [quorate.HandlerFailedError, quorate.HandlerFailedError, str]


async def test_the_nodes_own_agent_cannot_be_replaced(mesh):
    mesh.host(quorate.agent("echo")(lambda: None))
    with pytest.raises(quorate.QuorateError, match="echo"):
        await mesh.serve()


async def test_a_request_outside_of_a_step_is_refused_before_it_is_sent(mesh, name):
    @mesh.workflow(name)
    async def careless(flow):
        await mesh.map(name).set("key", 1)

    async with mesh.serving():
        with pytest.raises(quorate.WorkflowFailedError, match="outside of a step"):
            await (await mesh.workflows.start(name)).result()
    assert await mesh.map(name).get("key") is None


async def test_runs_have_the_release_of_their_worker_and_one_error_takes_few_lines(mesh, name, caplog, monkeypatch):
    @mesh.workflow(name)
    async def bill(flow, order):
        raise ValueError(f"503 for order {order}")

    with pytest.raises(quorate.InvalidArgumentError, match="release"):
        await mesh.serve(release="two words")
    monkeypatch.setenv("QUORATE_RELEASE", "py-7")
    async with mesh.serving():
        for order in range(6):
            with pytest.raises(quorate.WorkflowFailedError):
                await result(mesh, await start(mesh, name, order))
    counted = await mesh.request("workflows/count", where=f"workflow={name}", by=["release", "error"])
    [group] = counted["groups"]
    assert (group["values"], group["count"]) == ({"release": "py-7", "error": "ValueError: 503 for order #"}, 6)
    assert caplog.text.count("has failed") == 3
