"""A user's program. A type checker must object to exactly the lines that end with `# wrong`."""

from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import assert_type

import quorate


@dataclass
class Credits:
    count: int = 0


@quorate.agent("typed-account", clients=["balance"], server_only=["expire"])
class Account(quorate.Agent[Credits]):
    @quorate.action
    async def top_up(self, amount: int, timeout: int = 0) -> Credits:
        self.state.count += await self.flow.step("charge", lambda: amount + timeout)
        return Credits(await self.balance())

    @quorate.action
    def expire(self) -> None:
        self.state.count = 0

    @quorate.query
    def balance(self) -> int:
        return self.state.count

    @quorate.query
    async def history(self, *, last: int) -> AsyncIterator[Credits]:
        for count in range(last):
            yield Credits(count)


@quorate.agent("typed-greeter")
def greet(name: str) -> str:
    return f"Hello, {name}"


@quorate.workflow("typed-report")
async def report(flow: quorate.Flow, month: int) -> Credits:
    await flow.send(Account, "reports").expire()
    return assert_type(await flow.call(Account, "reports", timeout=60).top_up(month), Credits)


@quorate.worker("typed-double")
async def double(credits: Credits) -> Credits:
    return Credits(credits.count * 2)


async def right(mesh: quorate.Mesh) -> None:
    mesh.host(Account, greet, report, double)
    async with mesh, mesh.serving():
        ada = mesh.agents.get(Account, "ada")
        await ada.expire()
        assert assert_type(await ada.top_up(20, timeout=1), Credits) == Credits(21)
        run = await ada.top_up.options(idempotency_key="once").start(amount=1)
        assert assert_type(await run.result(), Credits) == Credits(22)
        assert await (await ada.top_up.attach("once")).result() == Credits(22)
        assert assert_type(await ada.balance(), int) == 22
        assert [assert_type(one, Credits) async for one in ada.history(last=2)] == [Credits(0), Credits(1)]
        assert assert_type(await mesh.agents.get(greet)(name="Ada"), str) == greet("Ada")
        assert assert_type(await (await mesh.workflows.start(report, 3)).result(), Credits) == Credits(3)
        queue = mesh.tasks(double)
        assert assert_type(await queue.result(await queue.add(Credits(2))), Credits) == Credits(4)


async def mistaken_messages(flow: quorate.Flow, texts: list[str]) -> None:
    assert_type(await flow.call("stock", "tea").take(2, returns=Credits), Credits)
    await quorate.send(Account, "ada", delay=60).top_up(amount=20)
    await flow.call(Account, "ada").top_off(20)  # wrong
    await flow.call(Account, "ada").top_up("20")  # wrong
    texts.append(await flow.call(Account, "ada").top_up(20))  # wrong
    await flow.send(Account, "ada").top_up()  # wrong
    await quorate.send(Account, "ada").top_up("20")  # wrong
    quorate.send(Account, "ada").top_up(20)  # wrong


async def mistaken_rounds(flow: quorate.Flow, texts: list[str]) -> None:
    round = await flow.ask("price", participants=texts, returns=Credits, until=quorate.plurality(field="left"))
    assert_type([one.value for one in round.answers if one.state == "answered"], list[Credits])
    assert_type(await round.decide(quorate.schulze(quorum="50%")), quorate.RuleOutcome)
    sale = await flow.allocate("jobs", texts, bidders=texts, goal="lowestCost", returns=Credits)
    assert_type((sale.awards[0].lot, sale.awards[0].result), tuple[str, Credits])
    print(round.answers[0].value)  # wrong
    quorate.majority_vote(tie_break="none")  # wrong
    await flow.allocate("jobs", texts, bidders=texts, goal="cheapest")  # wrong


async def mistakes(mesh: quorate.Mesh, texts: list[str]) -> None:
    ada = mesh.agents.get(Account, "ada")
    await ada.top_off(20)  # wrong
    await ada.top_up("20")  # wrong
    await ada.top_up.start()  # wrong
    await ada.balance.start()  # wrong
    texts.append(await ada.balance())  # wrong
    texts.append(await anext(ada.history(last=1)))  # wrong
    await mesh.agents.get(greet)(7)  # wrong
    run = await mesh.workflows.start(report, 3)
    await run.outcome()  # wrong
    await mesh.workflows.start(report, "March")  # wrong
    await mesh.workflows.start(report, {"month": 3})  # wrong
    await mesh.workflows.start(report)  # wrong
    texts.append(await run.result())  # wrong
    await mesh.tasks(double).push(Credits())  # wrong
    await mesh.tasks(double).add(2)  # wrong
    texts.append(await mesh.tasks(double).result("key"))  # wrong
    quorate.agent("name", idel=3)  # wrong
