"""Python agents, TypeScript agents and people in the same votes, auctions, barriers and locks."""

import asyncio
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

import quorate
from quorate import Subject

EVERYWHERE = {resource: [{"prefix": ""}] for resource in ("votes", "auctions", "barriers")}


@dataclass
class Reviewer:
    team: str = ""
    credits: int = 900


@dataclass
class Plan:
    pages: int


async def until(read):
    """For what no event announces."""
    while not (found := await read()):
        await asyncio.sleep(0.01)
    return found


async def run(mesh, workflow, input=None):
    return await (await mesh.workflows.start(workflow, input)).result()


async def token_of(mesh, subject):
    return await mesh.call("ts-grant", {"subject": subject, **EVERYWHERE})


async def test_a_sleeping_python_agent_a_typescript_agent_and_a_person_vote_and_bid(mesh, node, name):
    @quorate.agent(name, capabilities=["review"], metadata=["team"], idle=0.05)
    class Python(quorate.Agent[Reviewer]):
        @quorate.action
        async def join(self, team: str):
            self.state.team = team

        @quorate.voter
        async def judge(self, flow, plan: Plan):
            verdict = await flow.step("judge", lambda: plan.pages < 10)
            return quorate.Ballot(verdict, reason=f"one of {len(flow.invitation.participants)}")

        @quorate.bidder
        async def value(self, flow, lot: dict):
            return min(self.state.credits, lot["worth"])

    mesh.host(Python)

    async def is_asleep():
        return [one.is_awake async for one in mesh.agents.search(prefix=f"{name}/", custom={"team": name})] == [False]

    @mesh.workflow(name)
    async def plan(flow):
        team = await flow.find("review", custom={"team": name})
        invited = [*team, Subject(name)]
        await flow.step("let it sleep", until, is_asleep)
        decision = await flow.propose("plan", Plan(3), participants=invited, rule="unanimous", returns=Plan)
        await flow.step("let it sleep", until, is_asleep)
        sale = await flow.auction("gpu", {"worth": 1000}, bidders=invited, bid_time=5, certificate=False)
        assert sale.certificate is None
        reasons = {vote.agent: vote.reason for vote in decision.votes}
        return decision.value.pages, bool(decision.certificate), reasons, sale.winner, sale.price, sale.bids

    python, typescript, person = f"{name}/a", f"ts-reviewer/{name}", f"subject:{name}"
    async with mesh.serving(), node.connect(token=await token_of(mesh, name)) as ada:
        await asyncio.gather(mesh.agents.get(python).join(name), mesh.agents.get(typescript).join(name))
        planning = await mesh.workflows.start(name)

        [proposal] = await until(lambda: ada.open_proposals(Plan))
        assert proposal.proposal == Plan(3)
        with pytest.raises(quorate.NotPermittedError, match="speaks only for its subject"):
            await ada.vote(proposal.id, False, as_=python)
        await ada.vote(proposal.id, quorate.Ballot(True, reason="short"))
        assert (await ada.decision(proposal.id, Plan)).value == Plan(3)

        [open_auction] = await until(ada.open_auctions)
        auction = ada.join_auction(open_auction.id)
        await auction.bid(700)
        assert (await auction.status()).resource == {"worth": 1000}
        assert (await auction.result()).winner == python

        reasons = {python: "one of 3", typescript: None, person: "short"}
        assert await planning.result() == (3, True, reasons, python, 700, {python: 900, person: 700, typescript: 600})


async def test_a_run_holds_its_lock_across_a_kill(mesh, node, name, request):
    tokens, trained = asyncio.Queue(), asyncio.Event()

    @quorate.agent(f"{name}-witness")
    async def witness(token: int):
        tokens.put_nowait(token)
        await trained.wait()

    mesh.host(witness)

    def start():
        process = subprocess.Popen([sys.executable, Path(__file__).with_name("lock_holder.py"), name], env=node.env)
        request.addfinalizer(process.wait)
        request.addfinalizer(process.kill)
        return process

    async with mesh.serving():
        first, training = start(), await mesh.workflows.start(name)
        token = await tokens.get()
        first.kill()
        await asyncio.to_thread(first.wait)
        async for status in training.watch():
            if status.state == "waiting":
                break
        with pytest.raises(quorate.TimedOutError):
            await mesh.lock(name, timeout=0).__aenter__()

        start()
        assert await tokens.get() == token
        trained.set()
        async with mesh.lock(name) as ours:
            assert ours.token > token
        await training.signal("done")
        assert await training.result() == token


async def test_a_wait_for_a_lock_that_is_cancelled_takes_nothing(mesh, name):
    @mesh.workflow(name)
    async def impatient(flow):
        with pytest.raises(quorate.TimedOutError):
            await flow.lock(name, timeout=0).__aenter__()
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.01), flow.lock(name):
                pass
        async with flow.semaphore(f"{name}-seats", permits=3, count=2):
            return await flow.step("look", lambda: mesh.request("lock/list"))

    async with mesh.serving(), mesh.lock(name):
        locks = {one["name"]: (one["free"], one["waiting"]) for one in await run(mesh, name)}
    assert (locks[name], locks[f"{name}-seats"]) == ((0, 0), (1, 0))


async def test_a_voter_only_reads_and_a_bidder_may_pass(mesh, name):
    @quorate.agent(name)
    class Greedy(quorate.Agent[Reviewer]):
        @quorate.voter
        async def vote(self, flow, _: object):
            self.state.credits += 1
            return True

        @quorate.bidder
        async def bid(self, flow, _: object):
            return None if self.key == "b" else flow.invitation.minimum + 10

        @quorate.query
        def credits(self):
            return self.state.credits

    mesh.host(Greedy)

    agents = [f"{name}/a", f"{name}/b"]
    async with mesh.serving():
        decision = await mesh.propose("more", participants=agents, weights={agents[0]: 2}, rule={"weighted": 1})
        assert (decision.outcome, await mesh.agents.get(agents[0]).credits()) == ("rejected", 900)
        assert all("only reads its state" in vote.reason for vote in decision.votes)
        auction = await mesh.auction("gpu", bidders=agents, mechanism="english", reserve=5, bid_time=600)
        assert (await auction.result()).bids == {agents[0]: 5}
        for hidden in ("vote", "$vote"):
            with pytest.raises(quorate.QuorateError):
                await mesh.agents.get(agents[0])[hidden]("more")
    with pytest.raises(TypeError, match="no option 'deadline_ms'"):
        await mesh.propose("more", participants=agents, deadline_ms=1)


async def test_an_agent_and_a_person_meet_at_a_barrier(mesh, node, name):
    everyone = [f"{name}/a", Subject(name)]

    @quorate.agent(name)
    class Walker(quorate.Agent[Reviewer]):
        @quorate.action
        async def walk(self):
            return (await self.flow.arrive(name, participants=everyone)).token

    mesh.host(Walker)

    def as_a_person(token):
        with quorate.sync.connect(node.url, token=token) as ada:
            door = ada.join_barrier(name)
            with pytest.raises(quorate.TimedOutError):
                door.arrive(timeout=0.01)
            return door.status()

    door = await mesh.barrier(name, participants=everyone)
    async with mesh.serving():
        assert (await asyncio.to_thread(as_a_person, await token_of(mesh, name))).missing == [f"{name}/a"]
        assert await mesh.agents.get(name, "a").walk() > 0
    assert (await door.status()).generation == 2


async def test_runs_and_clients_teach_a_variable(mesh, name):
    @mesh.workflow(name)
    async def trial(flow):
        boldness = flow.variable("ts-boldness", float)
        value = await boldness.suggest()
        await boldness.report(value, value=value)
        return await boldness.get()

    boldness = mesh.variable("ts-boldness", float)
    await boldness.report(0.5, value=await boldness.suggest(), key=name)
    async with mesh.serving():
        assert await run(mesh, name) == await boldness.get()
    assert (await mesh.request("variables/get", name="ts-boldness"))["variable"]["contributions"] == 2


async def test_a_proposer_and_its_voter_go_on_in_another_session(mesh, name):
    judged = []

    @quorate.agent(name)
    class Slow(quorate.Agent[Reviewer]):
        @quorate.voter
        async def vote(self, flow, plan: str):
            await flow.step("judge", judged.append, plan)
            return plan == "first" or await flow.event("verdict")

    mesh.host(Slow)

    @mesh.workflow(name)
    async def plan(flow):
        async def decide(plan):
            decision = await flow.propose(plan, plan, participants=[f"{name}/a"])
            return await flow.step(f"announce {plan}", lambda: (plan, decision.outcome))

        return await asyncio.gather(decide("first"), decide("second"))

    async def waiting_voters():
        return [one for one in await mesh.workflows.list(agent=f"{name}/a") if one.waits_for]

    async with mesh.serving():
        planning = await mesh.workflows.start(name)
        [voting] = await until(waiting_voters)
    await mesh.workflows.get(voting.id).signal("verdict", False)
    async with mesh.serving():
        assert await planning.result() == [("first", "accepted"), ("second", "rejected")]
    assert sorted(judged) == ["first", "second"]
