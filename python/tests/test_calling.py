import asyncio
import inspect
import time
from dataclasses import dataclass

import pytest

import quorate


@dataclass
class Point:
    x: int
    y: int


async def test_map(mesh, name):
    points = mesh.map(name, Point)
    assert await points.get("a") is None
    version = await points.set("a", Point(1, 2), if_version=0)
    assert [entry async for entry in points.entries()] == [quorate.Entry("a", Point(1, 2), version)]
    with pytest.raises(quorate.ConflictError):
        await points.set("a", Point(0, 0), if_version=0)
    changes = points.watch("a")
    assert (await anext(changes)).value == Point(1, 2)
    await points.set("ab", Point(0, 0))
    assert await asyncio.gather(points.delete("a"), points.delete("a")) == [True, False]
    assert (await anext(changes)).deleted


async def test_agents_by_id_and_capability(mesh):
    assert await mesh.call("echo", Point(1, 2), returns=Point) == Point(1, 2)
    assert await mesh.agents.with_capability("echo")("hi") == "hi"
    assert [agent.id for agent in await mesh.agents.find("echo")] == ["echo"]
    assert [one async for one in mesh.agents.call_all("echo", 1)] == [quorate.Answer("echo", 1, None)]


async def test_agent_with_a_key(mesh, name):
    account = mesh.agents.get("ts-account", name)
    assert await account.pay() == 1
    run = await account.pay.start(5, idempotency_key="k")
    assert await run.result() == await account.pay(5, idempotency_key="k") == 6
    assert (await account.pay.attach("k")).id == run.id
    assert await anext(total async for total in mesh.agents.watch("ts-account", name) if total > 1) == 6
    # More than the node sends without credit.
    assert [n async for n in account.count.stream(600)] == list(range(600))
    with pytest.raises(quorate.HandlerFailedError) as raised:
        await account.fail()
    assert str(raised.value.__cause__) == "Error: overdrawn"


async def test_run(mesh):
    run = await mesh.workflows.start("ts-review", "ship?")
    [question] = await anext(status.waits_for async for status in run.watch() if status.waits_for)
    assert question.question == "ship?"
    delay = (await run.status()).delay
    assert delay is not None
    assert (delay.kind, delay.needs_repair) == ("approval", False)
    with pytest.raises(TimeoutError):
        await run.result(timeout=0.01)
    await run.signal("unheard")
    await run.approve(question, note="fine")
    assert await run.result() == "fine"
    assert await run.status() in await mesh.workflows.list("ts-review", state="done")
    other = await mesh.workflows.start("ts-review", "again?")
    await other.cancel()
    with pytest.raises(quorate.WorkflowFailedError):
        await other.result()


async def test_tasks(mesh, name):
    queue = mesh.tasks(name, returns=Point)
    first = await queue.add(Point(1, 2))
    second = await queue.add(after=[first], delay=600)
    assert (await queue.get(second)).state == "waiting"
    taken = await mesh.request("tasks/take", queue=name, lease_ms=60_000)
    await mesh.request("tasks/finish", lease=taken["lease"], result=taken["input"])
    assert await queue.result(first) == Point(1, 2)
    assert [await queue.cancel(second), await queue.cancel("none")] == [True, False]


async def test_appends_keep_their_order(mesh, name):
    stream = mesh.streams.get(name)
    offsets = await asyncio.gather(*map(stream.append, range(5)))
    assert [entry.value async for entry in stream.read(after=offsets[1], follow=False)] == [2, 3, 4]
    assert [entry async for entry in stream.read(since="now", follow=False)] == []


async def test_variable(mesh):
    temperature = mesh.variable("ts-temperature", float)
    values = temperature.watch()
    assert await anext(values) == 1
    await temperature.set(0.5)
    assert await anext(values) == await temperature.get() == 0.5
    with pytest.raises(quorate.OutOfRangeError):
        await temperature.set(3)


async def test_rate_limit(mesh, node, name):
    await mesh.rate_limit(name, per_second=0.001, burst=2).acquire(2)
    with pytest.raises(quorate.ConflictError):
        await mesh.rate_limit(name, per_second=5).acquire()
    async with node.connect(token=await mesh.call("ts-grant", {"subject": name, "rateLimits": [name]})) as user:
        with pytest.raises(quorate.RateLimitedError) as raised:
            await user.rate_limit(name).acquire(timeout=0)
        assert raised.value.retry_after.total_seconds() > 60
        with pytest.raises(quorate.NotPermittedError):
            await user.rate_limit(name, per_second=5).acquire()


async def test_paused_rate_limit(mesh, name):
    limit = mesh.rate_limit(name, per_second=1000)
    await limit.pause(600)
    with pytest.raises(quorate.RateLimitedError, match="paused"):
        await limit.acquire()


async def test_lock_outlasts_a_blocked_loop(mesh, name):
    async with mesh.lock(name, lease=4) as first:
        time.sleep(4.5)
        with pytest.raises(quorate.TimedOutError):
            await mesh.lock(name, timeout=0).__aenter__()
    async with mesh.lock(name, timeout=0) as second:
        assert second.token > first.token
        assert (first.held, second.held) == (False, True)


async def test_blocking_client_inside_a_running_loop(node, name):
    with quorate.sync.connect(node.url, token=node.token) as mesh, mesh.lock(name) as lock:
        account = mesh.agents.get("ts-account", name)
        assert account.pay.start(2).result() == 2
        assert list(account.count.stream(3)) == [0, 1, 2]
        mesh.streams.get(name).append(lock.token)
        assert next(iter(mesh.streams.get(name))) == lock.token
        with pytest.raises(quorate.HandlerFailedError):
            list(account.fail.stream())
        with pytest.raises(quorate.TimedOutError):
            mesh.tasks(name).result(mesh.tasks(name).add(), timeout=0.01)
    with pytest.raises(quorate.StoppedError):
        mesh.map(name).get("a")


def test_blocking_client_has_every_method():
    for name, blocking in inspect.getmembers(quorate.sync, inspect.isclass):
        if blocking.__module__ == "quorate.sync":
            assert {method for method in vars(getattr(quorate, name)) if method[0] != "_"} <= set(dir(blocking))


async def test_several_arguments_are_explained(mesh):
    agent = mesh.agents.get("echo")
    for call in agent, agent.two, agent.two.start, agent.two.stream:
        with pytest.raises(TypeError, match=r'in a dict: {"a": \.\.\., "b"'):
            call(a=1, b=2)
        with pytest.raises(TypeError, match="takes one message"):
            call(1, 2)


async def test_entries_come_in_pages(mesh, name, monkeypatch):
    monkeypatch.setattr("quorate.maps._PAGE", 2)
    letters = mesh.map(name)
    await asyncio.gather(*(letters.set(key, 1) for key in "abcde"))
    assert [one.key async for one in letters.entries()] == list("abcde")
    assert [one.key async for one in letters.entries(after="a", limit=3)] == list("bcd")
