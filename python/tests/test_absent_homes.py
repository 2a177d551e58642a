"""A search never passes for whole while a home does not answer."""

import pytest

import quorate
from quorate.agents import Agents


class TwoPages:
    """A node whose home 'west' is cut off."""

    async def ask(self, route, fields):
        key, more = ("2", {}) if "after" in fields else ("1", {"next": "till/east/1"})
        agent = {"id": f"till/east/{key}", "capabilities": [], "zone": "east", "custom": {}}
        return {"agents": [agent], "indexing": [], "absent": ["west"], **more}


async def test_a_search_names_an_absent_home_once():
    agents = Agents(TwoPages())
    with pytest.raises(quorate.QuorateError) as raised:
        await anext(agents.search())
    assert (raised.value.code, raised.value.data) == ("NO_QUORUM", {"absent": ["west"]})
    absent = []
    assert [one.id async for one in agents.search(on_absent=absent.append)] == ["till/east/1", "till/east/2"]
    assert absent == ["west"]
