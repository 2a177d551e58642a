"""Agents, threads and sessions with a home, on a root and on a site that joins it."""

import pytest

import quorate

pytestmark = pytest.mark.slow


@pytest.fixture
async def chain(start_node):
    office = start_node()
    shop = start_node("--hybrid", "--zone", "shop")
    async with office.connect() as at_office, shop.connect() as at_shop:
        yield office, at_office, at_shop


async def test_a_site_keeps_its_agents_threads_and_sessions_without_the_root(chain):
    # The quick checks collect this file without the frameworks.
    from langgraph.graph import START, MessagesState, StateGraph

    from quorate.langgraph import MeshSaver
    from quorate.openai_agents import MeshSession

    office, at_office, at_shop = chain

    @quorate.agent("till", home="byKey", initial_state={"sold": 0})
    class Till(quorate.Agent):
        @quorate.action
        async def sell(self):
            self.state["sold"] += 1
            return self.state["sold"]

    at_shop.host(Till)

    async def chat(mesh, thread):
        builder = StateGraph(MessagesState).add_node("echo", lambda _: {"messages": ["yes"]}).add_edge(START, "echo")
        graph = builder.compile(checkpointer=MeshSaver(mesh, home="byKey"))
        return len((await graph.ainvoke({"messages": ["hi"]}, {"configurable": {"thread_id": thread}}))["messages"])

    item = {"role": "user", "content": "hi"}
    assert await chat(at_shop, "shop/ada") == 2
    assert await chat(at_office, "shop/ada") == 4
    await MeshSession(at_office, "shop/ada", home="byKey").add_items([item])
    with pytest.raises(quorate.QuorateError, match="no home 'shopp'"):
        await chat(at_office, "shopp/ada")
    with pytest.raises(quorate.InvalidArgumentError, match="cannot read all threads"):
        await anext(MeshSaver(at_office, home="byKey").alist(None))

    office.kill()
    assert await chat(at_shop, "shop/ada") == 6
    assert await MeshSession(at_shop, "shop/ada", home="byKey").get_items() == [item]
    async with at_shop.serving():
        assert await at_shop.request("agents/call", agent="till/shop/1", method="sell") == {"result": 1}
