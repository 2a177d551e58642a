import asyncio
import random

import pytest
from agents import Agent, Runner, SQLiteSession, function_tool, set_tracing_disabled
from agents.memory import Session, SessionSettings
from agents.testing import ScriptedModel, assistant_message, function_call

from quorate.openai_agents import MeshSession

pytestmark = pytest.mark.slow
set_tracing_disabled(True)


def said(*texts):
    return [{"role": "user", "content": str(text)} for text in texts]


async def test_another_client_continues_a_conversation(node, mesh, name):
    @function_tool
    def weather() -> str:
        return "rain"

    steps = [[function_call("weather", {}, call_id="1")], [assistant_message("Rain.")], [assistant_message("A coat.")]]
    model = ScriptedModel(steps)
    agent = Agent(name="Assistant", model=model, tools=[weather])
    first = await Runner.run(agent, "Weather?", session=MeshSession(mesh, name))
    async with node.connect() as other:
        session = MeshSession(other, name)
        assert isinstance(session, Session)
        assert (await Runner.run(agent, "What do I wear?", session=session)).final_output == "A coat."
    assert model.calls[-1].input == first.to_input_list() + said("What do I wear?")


async def test_it_answers_like_the_sdks_session(mesh, name):
    rng, settings = random.Random(1), SessionSettings(limit=4)
    ours = MeshSession(mesh, "\ud83d/\0" * 200, name=name, session_settings=settings)
    theirs = SQLiteSession("s", session_settings=settings)
    for step in range(80):
        items = said(step, "\ud83d", "x" * 100_000)[: rng.randrange(4)]
        [(method, *args)] = rng.choices([("add_items", items), ("pop_item",), ("clear_session",)], [12, 8, 1])
        assert await getattr(ours, method)(*args) == await getattr(theirs, method)(*args)
        limit = rng.choice([None, 0, 1, 30, -1])
        assert await ours.get_items(limit) == await theirs.get_items(limit)
    theirs.close()


async def test_concurrent_writers_lose_and_repeat_nothing(mesh, name):
    await asyncio.gather(*(MeshSession(mesh, name).add_items(said(n, n)) for n in range(5)))
    items = await MeshSession(mesh, name).get_items()
    assert items[::2] == items[1::2]
    popped = await asyncio.gather(*(MeshSession(mesh, name).pop_item() for _ in range(11)))
    assert sorted(item["content"] for item in popped if item) == list("0011223344")


async def test_a_crash_while_clearing_leaves_no_half_history(mesh, name):
    session, crashing = MeshSession(mesh, "s", name=name), MeshSession(mesh, "s", name=name)
    await session.add_items(said("old"))
    crashing._rows.delete = lambda *_, **__: 1 / 0
    with pytest.raises(ZeroDivisionError):
        await crashing.clear_session()
    assert await session.pop_item() is None
    await asyncio.gather(*(session.add_items(said(n)) for n in range(3)))
    assert await session.get_items() == said(0, 1, 2)
    await session.clear_session()
    assert [entry async for entry in mesh.map(name).entries()] == []
