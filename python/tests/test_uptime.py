"""What callers notice of a node that hangs, and of a process that drains or is lost."""

import asyncio
import json
from contextlib import suppress
from itertools import count

import pytest
from websockets.asyncio.server import serve
from websockets.exceptions import ConnectionClosed

import quorate

TERMS = {"gateway": "a", "pulseMs": 40, "heartbeatMs": 1e6, "keepKeysMs": 1e6, "maxBytes": 1e6, "after": True}
READY = json.dumps({"type": "ready", **TERMS})


def url_of(server):
    return f"ws://127.0.0.1:{server.sockets[0].getsockname()[1]}"


@pytest.mark.parametrize("end", ["answer", "loss", "fail_fast"])
async def test_a_node_that_was_left_may_still_answer(node, end):
    connections, left, closed = count(), asyncio.Event(), asyncio.Event()

    async def answer_late(socket):
        if next(connections) > 0:
            return
        await socket.send(READY)
        frames = [json.loads(await socket.recv()) for _ in range(4)]
        await left.wait()
        if end == "answer":
            ids = {frame.get("op"): frame.get("id") for frame in frames}
            await socket.send(json.dumps({"type": "item", "id": ids["agents/stream"], "value": "line"}))
            await socket.send(json.dumps({"type": "end", "id": ids["agents/stream"]}))
            await socket.send(json.dumps({"type": "end", "id": ids["agents/call"], "value": {"result": "late"}}))
        if end != "loss":
            await socket.wait_closed()
        closed.set()

    async def lines():
        return [line async for line in mesh.subscribe("agents/stream", agent="echo")]

    async with (
        serve(answer_late, "127.0.0.1", 0) as late,
        quorate.connect([url_of(late), node.url], token=node.token, fail_fast=end == "fail_fast") as mesh,
    ):
        calls = asyncio.gather(mesh.call("echo", 1), lines(), return_exceptions=True)
        assert len(await mesh.agents.find("echo")) == 1
        left.set()
        outcomes = [getattr(outcome, "code", outcome) for outcome in await calls]
        assert outcomes == (["late", ["line"]] if end == "answer" else ["UNKNOWN_OUTCOME"] * 2)
        await closed.wait()


@pytest.mark.parametrize("keeps", ["attribute", "nothing"])
async def test_a_host_is_anchored_by_what_a_move_would_lose(mesh, name, keeps):
    is_anchored = mesh._requests.connection._is_anchored

    @quorate.agent(name, rebalance=True)
    class Browser(quorate.Agent):
        @quorate.query
        async def visit(self):
            if keeps == "attribute":
                self.session = "signed in"
            return is_anchored()

    mesh.host(Browser)
    async with mesh.serving():
        assert await mesh.call(f"{name}/a", method="visit")
        assert is_anchored() == (keeps == "attribute")
    assert not is_anchored()


async def test_leaves_a_hung_node_once_it_is_not_anchored(node):
    connections, beats = count(), count()

    async def hang(socket):
        if next(connections) == 0:
            await socket.send(READY)
        await socket.wait_closed()

    async with serve(hang, "127.0.0.1", 0) as hung, quorate.connect([url_of(hung), node.url], token=node.token) as mesh:
        mesh._requests.connection.anchors.add(lambda: next(beats) < 50)
        assert len(await mesh.agents.find("echo")) == 1
        assert next(beats) > 50


async def test_leaves_a_node_that_is_cut_off(node):
    async def beat(socket):
        with suppress(ConnectionClosed):
            await socket.send(json.dumps({**json.loads(READY), "cutOff": True}))
            while True:
                await socket.send(json.dumps({"type": "heartbeat", "cutOff": True}))
                await asyncio.sleep(0.01)

    async with serve(beat, "127.0.0.1", 0) as cut, quorate.connect([url_of(cut), node.url], token=node.token) as mesh:
        assert len(await mesh.agents.find("echo")) == 1


@pytest.mark.parametrize("greets", [False, True], ids=["busy node", "slow link"])
async def test_waits_for_its_only_node(greets):
    connections, scouted = count(), asyncio.Event()

    async def answer_late(socket):
        number = next(connections)
        if number == 0 or greets:
            await socket.send(READY)
        if number == 5:
            scouted.set()
        if number == 0:
            assert json.loads(await socket.recv()) == {"type": "pulse"}
            request = json.loads(await socket.recv())
            await scouted.wait()
            await socket.send(json.dumps({"type": "end", "id": request["id"], "value": {"result": 1}}))
        await socket.wait_closed()

    async with serve(answer_late, "127.0.0.1", 0) as late, quorate.connect(url_of(late), token="token") as mesh:
        assert await mesh.call("echo", 1) == 1


async def test_a_draining_process_answers_queries(node, mesh, name):
    begun, answered = asyncio.Event(), asyncio.Event()

    @quorate.agent(name)
    class Job(quorate.Agent):
        @quorate.action
        async def work(self):
            async def think():
                begun.set()
                await answered.wait()

            await self.flow.step("think", think)

        @quorate.query
        async def read(self):
            return 1

    async def ask():
        try:
            return [await mesh.call(f"{name}/a", method="read", timeout=10) for _ in range(20)]
        finally:
            answered.set()

    async with node.connect() as host:
        host.host(Job)
        async with host.serving():
            await mesh.call(f"{name}/a", method="work.start")
            await begun.wait()
            asking = asyncio.create_task(ask())
    assert await asking == [1] * 20


async def test_a_query_outlives_its_process(node, mesh, name):
    first, tries, begun = await node.connect(), count(1), asyncio.Event()

    @quorate.agent(name)
    class Job(quorate.Agent):
        @quorate.query
        async def read(self):
            if (number := next(tries)) == 1:
                begun.set()
                await asyncio.Event().wait()
            return number

    first.host(Job)
    mesh.host(Job)
    async with first.serving():
        asking = asyncio.ensure_future(mesh.call(f"{name}/a", method="read"))
        await begun.wait()
        await first.close()
    async with mesh.serving():
        assert await asking == 2


@pytest.mark.parametrize("wanted", ["read", ["work"], 1])
def test_retry_queries_takes_only_queries(wanted):
    class Job(quorate.Agent):
        @quorate.action
        async def work(self):
            pass

    with pytest.raises(TypeError, match="retry_queries"):
        quorate.agent("job", retry_queries=wanted)(Job)
