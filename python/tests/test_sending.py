"""What is special to Python in durable messages. test_contract.py has the promises that hold in every language."""

import asyncio
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from datetime import date

import pytest
from pydantic import BaseModel, field_validator
from test_replay import across_deploy
from test_taking_part import run, until

import quorate


class Sale(BaseModel):
    item: str
    day: date = date(2030, 1, 2)


@dataclass
class Book:
    sales: list[Sale] = field(default_factory=list)


class SoldOut(Exception):
    pass


@pytest.fixture
def Ledger(mesh, name):
    @quorate.agent(name)
    class Ledger(quorate.Agent[Book]):
        @quorate.action
        def count(self, sale: Sale, times: int = 1) -> Book:
            if sale.item == "gold":
                raise SoldOut(sale.item)
            self.state.sales += [sale] * times
            return self.state

        @quorate.action
        async def send(self, sale: Sale) -> None:
            await quorate.send(Ledger, self.key).count(sale)

        @quorate.action
        def forget(self) -> None:
            self.state.sales.append(Sale(item="tea"))
            quorate.send(Ledger, "other").count(Sale(item="tea"))

        @quorate.action
        async def hang(self) -> None:
            await self.flow.event("never")

        @quorate.query
        def read(self) -> Book:
            return self.state

    mesh.host(Ledger)
    return Ledger


async def play(mesh, name, code):
    mesh.host(quorate.workflow(name)(code))
    async with mesh.serving():
        return await run(mesh, name)


async def test_messages_results_and_errors_keep_their_types_also_through_typescript(mesh, name, Ledger):
    tea = Sale(item="tea")

    async def code(flow):
        assert await flow.send(Ledger, "all").count(tea, times=2) is None
        await flow.call(Ledger, "all").send(tea)
        assert await flow.call(Ledger, id=f"{name}/all", delay=0.01).count(tea) == Book([tea] * 4)
        order = {"kind": name, "action": "count", "message": {"sale": tea}}
        assert await flow.call("ts-relay", name).relay(order, returns=Book) == Book([tea] * 5)
        assert await flow.call("ts-account", name).pay() == 1
        assert await flow.call("ts-relay", name).echo("large" * 50_000) == "large" * 50_000
        try:
            await flow.call(Ledger, "all").count(Sale(item="gold"))
        except SoldOut as error:
            return error.args[0]

    assert await play(mesh, name, code) == "gold"


async def test_cancelling_a_task_cancels_its_call(mesh, name, Ledger):
    async def code(flow):
        hanging = asyncio.create_task(flow.call(Ledger, "all").hang())
        await flow.call("ts-relay", name).echo()
        hanging.cancel()
        return len((await flow.call(Ledger, "all").count(Sale(item="tea"))).sales)

    assert await play(mesh, name, code) == 1


async def test_the_status_explains_a_delayed_call(mesh, name):
    @mesh.workflow(name)
    async def code(flow):
        await flow.call("ts-account", name, delay=3600).pay(5)

    async with mesh.serving():
        caller = await mesh.workflows.start(name)
        while not (found := (await caller.status()).delay) or found.until is None:
            await asyncio.sleep(0.01)
        assert found.kind == "sleep"


async def test_a_replay_sends_nothing_again_and_notices_another_order(node, mesh, name):
    def paying(*amounts):
        async def code(flow):
            totals = [await flow.call("ts-account", name).pay(amount) for amount in amounts]
            await flow.event("go")
            return totals

        return code

    assert await across_deploy(node, mesh, name, paying(10, 20), paying(10, 20)) == [10, 30]
    with pytest.raises(quorate.QuorateError, match="another item"):
        await across_deploy(node, mesh, name, paying(10, 20), paying(20, 10))
    assert await mesh.agents.get("ts-account", name).pay(0) == 60


def shelf(name, items, action):
    """Return a kind that takes only these items. Its offer does not show which those are."""

    class Stocked(Sale):
        @field_validator("item")
        @classmethod
        def check(cls, item):
            assert item in items, "not on this shelf"
            return item

    def take(self, sale: Stocked) -> str:
        return sale.item

    return quorate.agent(name)(type("Shelf", (quorate.Agent,), {action: quorate.action(take)}))


@pytest.mark.parametrize(("action", "why"), [("take", "not on this shelf"), ("other", "'take'")])
async def test_a_message_that_does_not_fit_waits_for_a_rolling_deploy(node, mesh, name, action, why):
    async def trouble():
        delay = (await caller.status()).delay
        return delay and delay.needs_repair and why in delay.message

    async with node.connect() as old, AsyncExitStack() as serving:
        old.host(shelf(name, ["tea"], action))
        await serving.enter_async_context(old.serving())
        with pytest.raises(quorate.QuorateError, match=why):
            await mesh.agents.get(name, "all").take({"item": "rum"})
        order = {"kind": name, "action": "take", "message": {"item": "rum"}}
        caller = await mesh.agents.get("ts-relay", name).relay.start(order)
        await until(trouble)
        assert await mesh.agents.get(name, "all")[action]({"item": "tea"}) == "tea"
        mesh.host(shelf(name, ["tea", "rum"], "take"))
        async with mesh.serving():
            await serving.aclose()
            assert await caller.result() == "rum"


async def test_a_forgotten_await_fails_the_action(mesh, Ledger):
    async with mesh.serving():
        with pytest.raises(quorate.HandlerFailedError, match="count was never awaited"):
            await mesh.agents.get(Ledger, "all").forget()
        assert await mesh.agents.get(Ledger, "all").read() == Book()


async def error_of(attempt):
    try:
        await attempt()
    except Exception as error:
        return error


async def test_a_mistake_says_what_to_write(mesh, name, Ledger):
    async def code(flow):
        mistakes = {
            "For a query, use mesh.agents.get": lambda: flow.call(Ledger, "all").read(),
            "Options go beside the key": lambda: flow.call(Ledger, "all").hang(timeout=1),
            "no 'options'": lambda: flow.call(Ledger, "all").hang.options(timeout=1)(),
            "no option 'timeout'": lambda: flow.send(Ledger, "all", timeout=1).hang(),
            "Name one agent": lambda: flow.call(Ledger, id="other/all").hang(),
            "several in a dict": lambda: flow.call(name, "all").count(sale="tea"),
            "has flow.send": lambda: quorate.send(Ledger, "all").hang(),
            "inside of a step": lambda: flow.step("glue", lambda: flow.call(Ledger, "all").hang()),
            "cannot be called": lambda: flow.call(name, "all")["$vote"](),
            "the mesh's own": lambda: flow.send("quorate", "all").hang(),
        }
        return {advice: str(await error_of(mistake)) for advice, mistake in mistakes.items()}

    for advice, said in (await play(mesh, name, code)).items():
        assert advice in said


async def test_a_host_reaches_only_the_actions_that_its_grant_names(node, mesh, name):
    async def code(flow):
        assert await flow.call("ts-relay", name).echo(7) == 7
        failure = await error_of(flow.call("ts-relay", name).refuse)
        assert "failed on the server" in str(failure) and "overdrawn" not in repr(failure.__cause__)
        closed = [
            flow.call("ts-relay", "other").echo,
            flow.send("ts-relay", name).unnamed,
            flow.send("ts-relay", name).relay,
            flow.send("unhosted", name).anything,
        ]
        return [(await error_of(attempt)).reason for attempt in closed]

    agents = [{"name": f"ts-relay/{name}", "methods": ["echo", "refuse", "relay"]}, f"unhosted/{name}"]
    token = await mesh.access.grant(name, agents=agents, workflows=[{"name": name, "can": ["serve", "start", "read"]}])
    async with node.connect(token=token) as host:
        assert await play(host, name, code) == ["not-granted"] * 4


async def test_an_agent_gets_typed_items_of_the_topics_that_its_host_may_read(node, mesh, name):
    @quorate.agent(name)
    class Kitchen(quorate.Agent[Book]):
        @quorate.action
        async def subscribe(self, topic: str, action: str | None = None) -> None:
            await quorate.subscribe(topic, action or self.cook, since="start")

        @quorate.action
        def cook(self, sale: Sale) -> None:
            self.state.sales.append(sale)

        @quorate.query
        def cooked(self) -> list[Sale]:
            return self.state.sales

    await mesh.streams.get(name).append(Sale(item="tea"))
    kitchen = mesh.agents.get(Kitchen, "all")
    token = await mesh.access.grant(name, agents=[{"prefix": f"{name}/", "can": ["serve"]}], streams=[name])
    async with node.connect(token=token) as host:
        host.host(Kitchen)
        async with host.serving():
            with pytest.raises(quorate.HandlerFailedError, match="does not allow 'read' on 'wages'"):
                await kitchen.subscribe("wages")
            with pytest.raises(quorate.HandlerFailedError, match="It has cook, subscribe"):
                await kitchen.subscribe(name, "cooked")
            await kitchen.subscribe(name)
            assert await until(kitchen.cooked) == [Sale(item="tea")]


async def test_a_failed_message_is_tried_again_without_its_finished_steps(mesh, name):
    steps, done = [], asyncio.Event()

    @quorate.agent(name, retry_messages={"retries": 2, "backoff": 0.01})
    class Mailer(quorate.Agent):
        @quorate.action
        async def post(self) -> None:
            await quorate.send(Mailer, "other").deliver()

        @quorate.action
        async def deliver(self) -> None:
            await self.flow.step("render", lambda: steps.append("render"))
            await self.flow.step("mail", mail)

    async def mail():
        steps.append("mail")
        if len(steps) < 4:
            raise ConnectionError("down")
        done.set()

    mesh.host(Mailer)
    async with mesh.serving():
        await mesh.agents.get(Mailer, "ada").post()
        await done.wait()
    assert steps == ["render", "mail", "mail", "mail"]
