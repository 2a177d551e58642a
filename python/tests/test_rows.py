"""A database's row in a field of the type `Any`, whose annotation restores nothing."""

import asyncio
from dataclasses import dataclass, make_dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any, NamedTuple
from uuid import UUID

import pytest
from pydantic import BaseModel
from states import opened, saved

import quorate
from quorate._values import dumps, loads

ID = UUID(int=7)
ROW = {
    "id": ID,
    "text": str(ID),
    "price": Decimal("9.90"),
    "times": (date(2030, 1, 2), time(3, 4), timedelta(days=-1), datetime(2030, 1, 2, 3, 4, 5, 6, UTC)),
    "files": {ID: Path("a")},
    "tags": {ID, "new"},
    "weight": 2.0,
}


class Model(BaseModel):
    id: UUID = ID
    row: Any = None


@dataclass
class Plain:
    id: UUID = ID
    row: Any = None


@pytest.mark.parametrize("kind", [Model, Plain])
@pytest.mark.parametrize("row", [ROW, ID, {ID: 1}])
def test_a_state_keeps_it_through_a_replay_and_a_rollback(kind, row):
    state = opened(kind)
    state.value.row = row
    assert saved(state) == {"id": str(ID), "row": row}
    older = opened(make_dataclass("Older", [("id", UUID)]), saved(state))
    state = opened(kind, saved(older))
    state.load_journaled(loads(dumps(state.to_journal())))
    assert (state.value.row, state.has_changed()) == (row, False)


@pytest.mark.parametrize("kind", [Model, Plain])
def test_a_published_field_stays_plain_for_pages(kind):
    state = opened(kind)
    state._published = ["row"]
    state.value.row = ROW
    with pytest.raises(quorate.InvalidArgumentError, match=r"state\.row\.id is of the type UUID"):
        saved(state)


async def test_lists_and_states_keep_it_and_a_map_has_its_text(node, mesh, name):
    @quorate.agent(name)
    class Shop(quorate.Agent[Model]):
        @quorate.action
        async def add(self):
            self.state.row = await self.flow.step("read", lambda: ROW)
            await self.lists.get("rows", Plain).append(Plain(row=ROW))

        @quorate.query
        async def has_it(self):
            return [one.row == ROW for one in [self.state, *await self.lists.get("rows", Plain).slice()]]

    for method in "add", "has_it":
        async with node.connect() as host:
            host.host(Shop)
            async with host.serving():
                found = await getattr(host.agents.get(Shop, "main"), method)()
    assert found == [True, True]
    await mesh.map(name, Plain).set("k", Plain(row=ROW))
    assert (await mesh.map(name, Plain).get("k")).row["id"] == str(ID)


class Cells(NamedTuple):
    id: UUID
    state: Any


@pytest.mark.slow
async def test_the_template_remembers_what_a_tool_has_returned(mesh, name, monkeypatch):
    from pydantic_ai import Agent
    from pydantic_ai.messages import ToolReturnPart

    monkeypatch.syspath_prepend(Path(__file__).parents[2] / "templates/python")
    monkeypatch.setattr("sys.dont_write_bytecode", True)
    import chat

    row = ROW | {"tags": [ID]}
    rows = [row, Model(row=row), Plain(row=row), Cells(ID, Enum("State", "PAID").PAID), IPv4Address(1), b"ab"]
    assistant, seen = Agent("test"), []
    assistant.tool_plain(name="orders")(lambda: rows)
    monkeypatch.setattr(chat, "assistant", lambda: assistant)

    @assistant.instructions
    def note_history(context):
        if context.prompt == "second":
            seen.extend(part for one in context.messages for part in one.parts if part.part_kind == "tool-return")

    async def converse(key):
        for text in "first", "second":
            await mesh.agents.get(chat.Chat, key).ask(chat.Question(id=text, text=text))
        return len(await mesh.agents.get(chat.Chat, key).turns())

    mesh.host(chat.Chat)
    async with mesh.serving():
        assert await asyncio.gather(*(converse(f"{name}-{n}") for n in range(10))) == [2] * 10
    assert [part.content[0] for part in seen] == [row] * 10
    assert seen[0].model_response_str() == ToolReturnPart("orders", rows).model_response_str()
