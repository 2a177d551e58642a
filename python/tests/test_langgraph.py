import asyncio
import itertools
import os
import pickle
import random
from datetime import UTC, datetime, timedelta
from typing import Annotated, TypedDict

import pytest
from langgraph.channels import DeltaChannel
from langgraph.checkpoint.conformance import checkpointer_test, validate
from langgraph.checkpoint.conformance.capabilities import Capability
from langgraph.checkpoint.conformance.test_utils import generate_checkpoint
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.store.base import GetOp, PutOp
from langgraph.store.memory import InMemoryStore
from langgraph.types import Command, interrupt

import quorate
import quorate.sync
from quorate._values import dumps
from quorate.langgraph import MeshSaver, MeshStore
from quorate.langgraph._delta import assemble, difference

pytestmark = pytest.mark.slow
os.environ["LANGSMITH_TRACING_V2"] = "false"

THREAD = {"configurable": {"thread_id": "t"}}
LONG = random.Random(0).randbytes(4000)


def graph_of(*nodes, state=MessagesState, **options):
    steps = [(f"n{i}", node) for i, node in enumerate(nodes)]
    return StateGraph(state).add_sequence(steps).add_edge(START, "n0").compile(**options)


async def put(saver, config, **values):
    versions = dict.fromkeys(values, 1)
    return await saver.aput(config, generate_checkpoint(channel_values=values, channel_versions=versions), {}, versions)


async def latest(mesh, name, config=THREAD):
    """With a new saver, which has cached nothing."""
    return (await MeshSaver(mesh, name=name).aget(config))["channel_values"]


async def stored_bytes(mesh, name):
    return sum([len(dumps(entry.value)) async for entry in mesh.map(name).entries()])


def before_write(saver, number, action):
    write, count = saver._rows.set, itertools.count()

    async def hooked(*args, **options):
        if next(count) == number:
            await action()
        return await write(*args, **options)

    saver._rows.set = hooked


@pytest.mark.parametrize("capability", [one.value for one in Capability])
async def test_conformance(mesh, name, capability):
    @checkpointer_test(name=name)
    async def saver():
        yield MeshSaver(mesh, name=name)

    result = (await validate(saver, capabilities={capability})).results[capability]
    assert result.failures == []
    assert result.tests_passed > 0


async def test_a_blocking_client_resumes_the_interrupt_of_another(node, mesh, name):
    drafts = []

    def draft(state, *, store):
        drafts.append(1)
        store.put(("notes",), "last", {"text": "noted"})
        return {"messages": [LONG.hex()]}

    def ask(state, *, store):
        return {"messages": [interrupt("Send?"), store.get(("notes",), "last").value["text"]]}

    def graph(on):
        return graph_of(draft, graph_of(ask), checkpointer=MeshSaver(on, name=name), store=MeshStore(on, name=name))

    assert (await graph(mesh).ainvoke({"messages": ["hi"]}, THREAD))["__interrupt__"][0].value == "Send?"
    with quorate.sync.connect(node.url, token=node.token) as other:
        resumed = graph(other)
        resumed.checkpointer.prune(["t"])
        resumed.checkpointer.copy_thread("t", "copy")
        for thread in ("t", "copy"):
            config = {"configurable": {"thread_id": thread}}
            result = resumed.invoke(Command(resume=thread), config)
            assert [message.content for message in result["messages"]] == ["hi", LONG.hex(), thread, "noted"]
            assert len(list(resumed.get_state_history(config))) == 2
            resumed.checkpointer.delete_thread(thread)
    assert drafts == [1]


@pytest.mark.parametrize("nested", [False, True])
async def test_a_turn_stores_what_it_adds(mesh, name, nested):
    def answer(state):
        return {"messages": ["answer"]}

    saver = MeshSaver(mesh, name=name)
    graph = graph_of(graph_of(answer) if nested else answer, checkpointer=saver)
    await graph.ainvoke({"messages": [random.Random(1).randbytes(100_000).hex()]}, THREAD)
    before = await stored_bytes(mesh, name)
    for turn in range(4):
        result = await graph.ainvoke({"messages": [f"turn {turn}"]}, THREAD)
    assert await stored_bytes(mesh, name) - before < 100_000
    assert (await latest(mesh, name))["messages"] == result["messages"]
    await saver.adelete_thread("t")
    assert await stored_bytes(mesh, name) == 0


async def test_the_latest_checkpoint_is_read_alone(mesh, name, monkeypatch):
    saver, config, listed, ask = MeshSaver(mesh, name=name), THREAD, [], mesh._requests.ask
    for step in range(12):
        config = await put(saver, config, step=step)
    assert [one.checkpoint["channel_values"]["step"] async for one in saver.alist(None)] == list(range(12))[::-1]

    async def recorded(*args):
        listed.extend(rows := await ask(*args))
        return rows

    monkeypatch.setattr(mesh._requests, "ask", recorded)
    assert await latest(mesh, name) == {"step": 11}
    assert len(listed) == 1


@pytest.mark.parametrize("durability", ["async", "exit"])
async def test_pruning_keeps_what_a_delta_channel_needs(mesh, name, durability):
    class State(TypedDict):
        log: Annotated[list, DeltaChannel(lambda log, writes: sum(writes, log), snapshot_frequency=5)]

    saver = MeshSaver(mesh, name=name)
    graph = graph_of(lambda _: {"log": ["b"]}, state=State, checkpointer=saver)
    for turn in range(1, 7):
        assert await graph.ainvoke({"log": ["a"]}, THREAD, durability=durability) == {"log": ["a", "b"] * turn}
        await saver.aprune(["t"])
    assert len([one async for one in saver.alist(THREAD)]) < 6


@pytest.mark.parametrize("write", range(3))
@pytest.mark.parametrize("event", ["crash", "keep_latest", "delete"])
async def test_a_checkpoint_is_whole_whatever_happens_between_its_rows(mesh, name, write, event):
    saver, other = MeshSaver(mesh, name=name), MeshSaver(mesh, name=name)
    config = await put(saver, await put(saver, THREAD), a=LONG)
    values = {"a": LONG + b"more", "b": LONG[::-1]}
    if event == "crash":
        before_write(saver, write, lambda: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            await put(saver, config, **values)
    else:
        before_write(saver, write, lambda: other.aprune(["t"], strategy=event))
        await put(saver, config, **values)
    assert await latest(mesh, name) == ({"a": LONG} if event == "crash" else values)
    await other.adelete_thread("t")
    assert await stored_bytes(mesh, name) == 0


async def test_concurrent_forks_and_writes_are_all_kept(mesh, name):
    one, two = MeshSaver(mesh, name=name), MeshSaver(mesh, name=name)
    config = await put(one, await put(one, THREAD), a=LONG)
    forks = await asyncio.gather(put(one, config, a=LONG + b"1"), put(two, config, a=LONG + b"2"))
    assert [await latest(mesh, name, fork) for fork in forks] == [{"a": LONG + b"1"}, {"a": LONG + b"2"}]
    await asyncio.gather(one.aput_writes(config, [("a", LONG)], "x"), two.aput_writes(config, [("__resume__", 1)], "x"))
    assert (await one.aget_tuple(config)).pending_writes == [("x", "__resume__", 1), ("x", "a", LONG)]


async def test_any_text_is_an_id_and_values_may_be_large(mesh, name):
    saver, large = MeshSaver(mesh, name=name), LONG * 500
    texts = ["", "a", "a/", "\0", "\ud83d", "\ud83e", "é" * 1000, "__proto__"]
    configs = [{"configurable": {"thread_id": text, "checkpoint_ns": text}} for text in texts]
    for index, config in enumerate(configs):
        await put(saver, config, index=index)
    assert [(await latest(mesh, name, config))["index"] for config in configs] == list(range(len(texts)))
    await put(saver, await put(saver, THREAD), large=large)
    assert await latest(mesh, name) == {"large": large}


async def test_a_clock_that_is_behind_loses_no_turn(mesh, name):
    saver, soon = MeshSaver(mesh, name=name), datetime.now(UTC) + timedelta(seconds=0.3)
    ahead = {**generate_checkpoint(checkpoint_id="ffffffff-0000-6000-8000-000000000000"), "ts": soon.isoformat()}
    config = await saver.aput(THREAD, ahead, {}, {})
    await saver.aget(THREAD)
    assert datetime.now(UTC) > soon
    with pytest.raises(quorate.ConflictError, match="clocks"):
        await put(saver, config)


async def test_a_stored_pickle_is_refused(mesh, name):
    await put(MeshSaver(mesh, name=name), THREAD)
    [row] = [entry async for entry in mesh.map(name).entries()]
    await mesh.map(name).set(row.key, {**row.value, "values": [["a", {"type": "pickle", "data": pickle.dumps(1)}]]})
    with pytest.raises(NotImplementedError, match="pickle"):
        await latest(mesh, name)


async def test_a_grant_confines_a_client_to_its_map(node, mesh, name):
    grant = {"subject": name, "maps": [{"name": name, "can": ["read", "write"]}]}
    async with node.connect(token=await mesh.call("ts-grant", grant)) as mesh:
        await put(MeshSaver(mesh, name=name), THREAD, a=LONG)
        assert await latest(mesh, name) == {"a": LONG}
        await MeshSaver(mesh, name=name).adelete_thread("t")
        with pytest.raises(quorate.NotPermittedError):
            await latest(mesh, f"{name}-other")


def test_differences_give_the_bytes_back():
    for seed in range(200):
        rng = random.Random(seed)
        data = rng.randbytes(rng.randrange(2000)) * rng.randrange(1, 5)
        chain = [[data]]
        for _ in range(6):
            new = (
                data[: rng.randint(0, len(data))] + rng.randbytes(rng.randrange(99)) + data[rng.randint(0, len(data)) :]
            )
            chain.insert(0, difference(data, new))
            assert assemble(len(new), chain) == new, seed
            data = new


async def test_the_store_answers_like_the_one_in_memory(mesh, name):
    def embed(texts):
        return [[random.Random(f"{text}{i}").randrange(-99, 99) for i in range(4)] for text in texts]

    def plain(items):
        return [(one.namespace, one.key, one.value, one.score and round(one.score, 6)) for one in items]

    async def answers(store):
        spaces = [("a",), ("a", "b"), ("ab",), ("a/b", "é" * 300), ("a",) * 20, ("a",) * 19 + ("b",)]
        for n, (key, space) in enumerate(itertools.product(["z", "", "\ud83d" * 300], spaces)):
            value = {"n": n, "text": f"text {n}", "more": {"odd": n % 2, "none": None}}
            await store.aput(space, key, value, index=False if n == 3 else None)
        store.put(("a",), "z", {"n": 99, "text": "again"})
        store.delete(("ab",), "")
        found = [store.batch([PutOp(("a",), "new", {"n": 1}), GetOp(("a",), "new")])]
        found += [store.get(("a",), "z").value, await store.aget(("ab",), "")]
        for prefix, options in itertools.product(
            [(), ("a",), ("a",) * 20, ("none",)],
            [
                {},
                {"offset": 2, "limit": 3},
                {"filter": {"n": {"$gt": 4, "$ne": 7}}},
                {"filter": {"more": {"odd": 1}}},
                {"query": "again", "limit": 50},
            ],
        ):
            found += [plain(await store.asearch(prefix, **options)), plain(store.search(prefix, **options))]
        for options in [{}, {"prefix": ("a", "*")}, {"suffix": ("b",)}, {"max_depth": 1, "offset": 1}]:
            found.append(await store.alist_namespaces(**options))
        return found

    index = {"dims": 4, "embed": embed, "fields": ["text"]}
    assert await answers(MeshStore(mesh, name=name, index=index)) == await answers(InMemoryStore(index=index))


async def test_a_graph_runs_while_another_client_prunes(mesh, name):
    graph = graph_of(lambda _: {"messages": [LONG.hex()]}, checkpointer=MeshSaver(mesh, name=name))
    for turn in range(1, 7):
        running = asyncio.create_task(graph.ainvoke({"messages": ["hi"]}, THREAD))
        while not running.done():
            await MeshSaver(mesh, name=name).aprune(["t"])
        assert len(running.result()["messages"]) == 2 * turn
        assert await latest(mesh, name) == running.result()
