"""Bids in Decimal, sizes, and a limit on the units of one bidder."""

from dataclasses import dataclass
from decimal import Decimal

from test_taking_part import run

import quorate


@dataclass
class Account:
    credits: Decimal = Decimal("0.30")


async def test_decimal_bids_spend_a_budget_exactly(mesh, name):
    @quorate.agent(name)
    class Buyer(quorate.Agent[Account]):
        @quorate.answers
        def ads(self):
            return quorate.Bid([Decimal("0.10"), Decimal("0.20"), None], budget=self.state.credits)

        @quorate.action
        def award(self, award: quorate.Award[str]):
            self.state.credits -= award.decimal_price
            return self.state.credits

    @quorate.workflow(name)
    async def sell(flow):
        terms = {"bidders": [f"{name}/a"], "goal": "highestBid", "reserve": Decimal("0.10")}
        sale = await flow.allocate("ads", ["a", "b", "c"], returns=Decimal, **terms)
        assert sorted(one.result for one in sale.awards) == [0, Decimal("0.1")]
        asked = await flow.ask("ads", participants=terms["bidders"])
        return sorted(asked.answers[0].value)

    mesh.host(Buyer, sell)
    async with mesh.serving():
        assert await run(mesh, sell) == ["budget", "capacity", "price", "prices", "sizes"]


async def test_sizes_and_units_per_bidder(mesh, name):
    @quorate.agent(name)
    class Reviewer(quorate.Agent):
        @quorate.answers
        def papers(self):
            return quorate.Bid(price=Decimal(1), sizes=[Decimal("0.5"), 2], capacity=Decimal(self.key))

        @quorate.action
        def award(self, award: quorate.Award[str]): ...

    @quorate.workflow(name)
    async def assign(flow) -> quorate.Allocation:
        team = [f"{name}/1.5", f"{name}/9"]
        lots = ["short", "long"]
        return await flow.allocate("papers", lots, bidders=team, goal="lowestCost", units=2, units_per_bidder=1)

    mesh.host(Reviewer, assign)
    async with mesh.serving():
        result = await run(mesh, assign)
    won = sorted((one.lot, one.agent.split("/")[1]) for one in result.awards)
    assert won == [("long", "9"), ("short", "1.5"), ("short", "9")]
    assert result.round.answers[0].value == quorate.Bid(price=1, sizes=[0.5, 2], capacity=1.5)
