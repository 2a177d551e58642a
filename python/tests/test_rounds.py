"""Python agents, TypeScript agents and people in the same rounds and allocations."""

import asyncio
import sys
from dataclasses import dataclass

import pytest
from pydantic import BaseModel, field_validator
from test_taking_part import run, until

import quorate
from quorate import Subject


class Verdict(BaseModel):
    ranking: list[str]

    @field_validator("ranking")
    @classmethod
    def distinct(cls, ranking):
        if len(set(ranking)) < len(ranking):
            raise ValueError("names a draft twice")
        return [one.lower() for one in ranking]


@dataclass
class Job:
    pages: int


@dataclass
class Purse:
    credits: float = 100


@dataclass
class Turnout:
    reason: str


def turnout(answers):
    return Turnout(f"{sum(one.state == 'answered' for one in answers)} have answered.")


def overloaded():
    raise RuntimeError("429 Too Many Requests")


async def test_a_jury_of_both_languages_and_a_person(mesh, node, name):
    @quorate.agent(name)
    class Judge(quorate.Agent[Purse]):
        @quorate.answers("best draft")
        async def rank(self, job: Job):
            assert (job, self.flow.round.name) == (Job(3), "best draft")
            if self.key == "overloaded":
                await self.flow.step("model", overloaded)
            if self.key == "greedy":
                self.state.credits += 1
            return {"fair": Verdict(ranking=["a", "b"]), "sloppy": {"ranking": ["a", "a"]}}.get(self.key)

    judges = [f"{name}/{key}" for key in ("fair", "silent", "overloaded", "greedy", "sloppy")]

    @quorate.workflow(name)
    async def choose(flow) -> tuple[quorate.Round[Verdict], quorate.RuleOutcome, Turnout]:
        jury = [*judges, f"ts-reviewer/{name}", Subject(name)]
        round = await flow.ask("best draft", Job(3), participants=jury, weights={Subject(name): 0.5}, returns=Verdict)
        return round, await round.decide(quorate.borda(field="ranking")), await round.decide(turnout)

    mesh.host(Judge, choose)
    async with mesh.serving(), node.connect(token=await mesh.access.grant(name, rounds=[{"prefix": ""}])) as ada:
        choosing = await mesh.workflows.start(choose)
        [waiting] = await until(ada.rounds.list)
        status = await ada.rounds.get(waiting.id, Job)
        assert (status.question, status.answers) == (Job(3), None)
        with pytest.raises(quorate.InvalidArgumentError, match="ranking"):
            await ada.rounds.answer(waiting.id, {"ranking": "b"})
        await ada.rounds.answer(waiting.id, Verdict(ranking=["b", "a"]))
        round, outcome, own = await choosing.result()
        for hidden in ("rank", "$answers.best draft"):
            with pytest.raises(quorate.RejectedError):
                await mesh.agents.get(judges[0])[hidden](Job(3))

    fair, silent, failed, greedy, sloppy, _, person = round.answers
    assert (fair.value, silent.state, person.subject) == (Verdict(ranking=["a", "b"]), "abstained", name)
    assert (failed.state, failed.cause) == ("failed", "429 Too Many Requests")
    assert "only reads its state" in greedy.cause
    assert "names a draft twice" in sloppy.cause
    assert sloppy.refused == {"ranking": ["a", "a"]}
    # The node has counted TypeScript's answer as the validator has changed it.
    assert [(one.candidate, one.score) for one in outcome.scores] == [("b", 1.5), ("a", 1)]
    noted = {one.rule: one.outcome["reason"] for one in (await mesh.rounds.get(round.id)).decisions}
    assert noted == {"borda": outcome.reason, "turnout": own.reason}


async def test_the_askers_validators_judge_a_person_and_rules_take_their_options(mesh, name):
    class Grades(BaseModel):
        scores: dict[str, int]

        @field_validator("scores", mode="before")
        @classmethod
        def both(cls, scores):
            if len(scores) != 2:
                raise ValueError("must grade both drafts")
            return dict(scores)

    grades = {"ada": [["A", 8], ["**B**", 10]], "bo": {"a": 8, "b": 8}, "cy": {"a.": 2, "B": 8}}

    @quorate.workflow(name)
    async def choose(flow) -> list[str]:
        round = await flow.ask("grade", None, participants=[Subject(one) for one in grades], returns=Grades)
        rule = quorate.median_score(field="scores", candidates=["a", "b"], match="loose", tie_break="majorityJudgment")
        return [(await round.decide(one)).reason for one in (rule, quorate.median_score(field="scores"))]

    mesh.host(choose)
    async with mesh.serving():
        choosing = await mesh.workflows.start(choose)
        [waiting] = await until(lambda: mesh.rounds.list(run=choosing.id))
        with pytest.raises(quorate.InvalidArgumentError, match="must grade both drafts"):
            await mesh.rounds.answer(waiting.id, {"scores": {"a": 1}}, as_=Subject("ada"))
        for person, scores in grades.items():
            await mesh.rounds.answer(waiting.id, {"scores": scores}, as_=Subject(person))
        loose, exact = await choosing.result()

    assert loose.endswith("'b' wins by majority judgment.")
    assert "differ only in case" in exact


async def test_a_round_ends_early_at_its_deadline_or_with_its_task(mesh, name):
    @quorate.agent(name)
    class Voter(quorate.Agent):
        @quorate.answers
        def go(self, pages: int):
            return pages < 10

    mesh.host(Voter)

    absent = Subject(name)

    @mesh.workflow(name)
    async def impatient(flow):
        voters = [f"{name}/a", f"{name}/b"]
        round = await flow.ask("go", 3, participants=[*voters, absent], returns=bool, until=quorate.majority_vote())
        assert (await round.decide(quorate.majority_vote())).winner is True
        assert "pages must be int" in (await flow.ask("go", "three", participants=voters)).answers[0].cause
        assert (await flow.ask("go", participants=[absent], deadline=0.01)).answers[0].state == "late"
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.05):
                await flow.ask("go", participants=[absent])
        return await flow.step("look", until, lambda: ends_of(flow.id))

    async def ends_of(run):
        ends = [one.end for one in await mesh.rounds.list(run=run)]
        return all(ends) and sorted(ends)

    async with mesh.serving():
        assert await run(mesh, name) == ["complete", "deadline", "settled", "withdrawn"]


async def test_mistakes_are_named(mesh, name):
    def borda(answers):
        return turnout(answers)

    @mesh.workflow(name)
    async def mistaken(flow):
        round = await flow.ask("go", participants=[])
        for said, call in {
            "Call it": lambda: round.decide(quorate.schulze),
            "reason": lambda: round.decide(len),
            "Rename your rule": lambda: round.decide(borda),
            "quorum": lambda: round.decide(quorate.schulze(quorum="most")),
            "no rule 'dice'": lambda: round.decide(quorate.RoundRule("dice", {})),
            "has not asked": lambda: quorate.Round("other", "go", "complete", []).decide(turnout),
            "built-in rule": lambda: flow.ask("go", participants=[], until=turnout),
            "weight": lambda: flow.ask("go", participants=["a/b"], weights={"a/b": 0}),
            "into a list": lambda: flow.ask("go", participants="a/b"),
            "goal": lambda: flow.allocate("go", [1], bidders=[], goal="cheapest"),
            "no option 'budget'": lambda: flow.allocate("go", [1], bidders=[], goal="lowestCost", budget=1),
        }.items():
            with pytest.raises((TypeError, quorate.InvalidArgumentError), match=said):
                await call()

    async with mesh.serving():
        await run(mesh, name)
    with pytest.raises(TypeError, match="two methods"):
        quorate.answers(quorate.action(lambda self: 1))
    with pytest.raises(TypeError, match="two methods"):
        quorate.agent(name)(type("Both", (quorate.Agent,), {"go": quorate.action(quorate.answers(lambda self: 1))}))


async def test_simultaneous_sales_stay_within_budgets(mesh, name):
    @quorate.agent(name)
    class Buyer(quorate.Agent[Purse]):
        @quorate.answers
        def gpu(self):
            return quorate.Bid(price=40.5 if self.key == "a" else 30, budget=self.state.credits)

        @quorate.action
        def pay(self, award: quorate.Award[str]):
            if award.price > self.state.credits:
                return False
            self.state.credits -= award.price

    @quorate.workflow(name)
    async def sell(flow) -> quorate.Allocation:
        return await flow.allocate("gpu", units=2, bidders=[f"{name}/a", f"{name}/b"], goal="highestBid", award="pay")

    mesh.host(Buyer, sell)
    async with mesh.serving():
        sales = await asyncio.gather(*(run(mesh, sell) for _ in range(10)))
    assert sorted(award.price for sale in sales for award in sale.awards) == [30, 30, 30, 40.5, 40.5]
    assert [one.lot for sale in sales for one in sale.unawarded] == ["gpu"] * 15


async def test_rounds_and_awards_go_on_in_another_session(mesh, name):
    done = []

    @quorate.agent(name)
    class Worker(quorate.Agent):
        @quorate.answers
        async def jobs(self, jobs: list[Job]):
            await self.flow.step("bid", done.append, "bid")
            return quorate.Bid([job.pages if job.pages < 5 else None for job in jobs])

        @quorate.action
        async def award(self, award: quorate.Award[Job]):
            await self.flow.step("work", done.append, "work")
            await self.flow.event("finished")
            return award.lot

    @quorate.workflow(name)
    async def manage(flow):
        bidders, jobs = [f"{name}/a", f"ts-reviewer/{name}"], [Job(1), Job(7)]

        async def choose():
            round = await flow.ask("best draft", participants=bidders[1:], returns=Verdict)
            outcome = await round.decide(quorate.schulze(field="ranking"))
            return await flow.step("announce", lambda: outcome.winner)

        allocating = flow.allocate("jobs", jobs, bidders=bidders, goal="lowestCost", returns=Job)
        allocation, winner = await asyncio.gather(allocating, choose())
        assert [one.agent for one in allocation.awards] == bidders
        assert [one.lot for one in allocation.awards] == [one.result for one in allocation.awards] == jobs
        return allocation.total, winner

    async def waiting_awards():
        return [one for one in await mesh.workflows.list(agent=f"{name}/a") if one.waits_for]

    mesh.host(Worker, manage)
    async with mesh.serving():
        managing = await mesh.workflows.start(manage)
        [working] = await until(waiting_awards)
    await mesh.workflows.get(working.id).signal("finished")
    async with mesh.serving():
        assert await managing.result() == (10.5, "b")
    assert done == ["bid", "work"]


DIES_IN_THE_CHECK = """
import asyncio, dataclasses, os, sys, quorate

@dataclasses.dataclass
class Fatal:
    ranking: list[str]

    def __post_init__(self):
        os._exit(7)

async def main():
    async with quorate.connect() as mesh:
        @mesh.workflow(sys.argv[1])
        async def choose(flow, jury):
            await flow.ask("best draft", participants=jury, returns=Fatal)

        await mesh.serve()

asyncio.run(main())
"""


async def test_an_answer_does_not_fail_because_its_asker_dies_while_checking_it(mesh, node, name):
    @mesh.workflow(name)
    async def choose(flow, jury):
        return (await flow.ask("best draft", participants=jury, returns=Verdict)).answers[0].value.ranking

    first = await asyncio.create_subprocess_exec(sys.executable, "-c", DIES_IN_THE_CHECK, name, env=node.env)
    choosing = await mesh.workflows.start(name, [f"ts-reviewer/{name}"])
    assert await first.wait() == 7
    async with mesh.serving():
        assert await choosing.result() == ["b", "a"]


async def test_a_host_asks_and_awards_only_within_its_grant(mesh, node, name):
    stranger, invited, hired = (f"ts-reviewer/{name}-{key}" for key in "abc")
    agents = [{"name": invited, "can": ["invite"]}, {"name": hired, "can": ["invite", "call"], "methods": ["award"]}]

    @quorate.workflow(name)
    async def manage(flow):
        with pytest.raises(quorate.NotPermittedError, match="invite"):
            await flow.ask("jobs", participants=[invited, stranger])
        for bidder, action in [(stranger, "award"), (invited, "award"), (hired, "join")]:
            with pytest.raises(quorate.NotPermittedError):
                await flow.allocate("jobs", [1], bidders=[bidder], goal="lowestCost", award=action)
        round = await flow.ask("jobs", participants=[invited])
        return round.answers[0].state, (await flow.allocate("jobs", [1], bidders=[hired], goal="lowestCost")).total

    token = await mesh.access.grant(name, workflows=[{"name": name, "can": ["serve"]}], agents=agents)
    async with node.connect(token=token) as host:
        host.host(manage)
        async with host.serving():
            assert await run(mesh, name) == ("answered", 9.5)
