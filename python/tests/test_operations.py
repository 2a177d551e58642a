"""Python has decided on each operation that a node serves: a typed method uses it in a test here, or it is left out."""

import asyncio
import json
import re
from collections import Counter
from contextlib import aclosing
from datetime import UTC, datetime, timedelta
from functools import wraps
from unittest.mock import patch
from urllib.request import ProxyHandler, Request, build_opener

import pytest

import quorate
from quorate._line import Line

LEFT_OUT = {
    "They run the mesh, which the command does.": """
        status members members/end homes/close homes/open homes/forget homes/unset
        channels/list channels/acknowledge channels/discard links/invite links/list links/grant links/key
        links/doctor
        links/define-grant links/grants links/delete-grant
        enrolment/create enrolment/keys enrolment/revoke enrolment/pending
        enrolment/approve enrolment/reject enrolment/confirm-restore
        crews/list crews/set crews/add crews/remove crews/delete
        watch storage monitors limits/resume export agents/export import
        agents/pause agents/unpause agents/call-each agents/delete-each
        workflows/cancel-each workflows/rerun-each workflows/pause-each workflows/resume-each workflows/delete-each
        workflows/approve-each tasks/retry-each tasks/cancel-each tasks/delete-each tasks/answer-each
        schedules/pause-each schedules/resume-each schedules/delete-each
        validators/list validators/add validators/remove validators/replace
        tasks/pause tasks/resume tasks/groups tasks/limit""",
    "They show an operator what goes on.": """
        agents/select agents/count workflows/select workflows/count workflows/tree workflows/progress
        tasks/select tasks/count schedules/select schedules/count
        agents/paused log
        agents/kinds agents/saved agents/inspect breakers/list limits/list lock/show lock/list streams/list
        streams/subscriptions tasks/list tasks/questions workflows/show workflows/steps workflows/input""",
    "They are the operator's forms of votes/ and barriers/.": "barrier propose vote proposals",
    "A worker gets its tasks through serving/open.": "tasks/take tasks/progress tasks/finish tasks/fail",
    "Supervised agents run in a member.": "agents/start agents/stop agents/move agents/resume place rebalance",
    "They need Yjs.": "documents/watch documents/edit documents/present",
    "They are for coding agents.": "claims claims/acquire",
    "An agent's state or a map counts as well.": "counter counters/delete",
}
USED = []


def uses(routes):
    """Claim routes. The test fails unless the node answers each without an error, and it has only typed methods."""
    USED.extend(routes.split())

    def decorate(test):
        @wraps(test)
        async def watched(**fixtures):
            answered, send = set(), Line.open

            def spy(line, id, frame, receiver, **options):
                route = re.search(rb'"op":"(.+?)"', frame)[1].decode()

                def receive(reply):
                    if reply and not reply.startswith('{"type":"error"'):
                        answered.add(route)
                    receiver(reply)

                return send(line, id, frame, receive, **options)

            with patch.object(Line, "open", spy), patch.multiple(quorate.Mesh, request=None, subscribe=None):
                await test(**fixtures)
            assert {*routes.split()} - answered == set(), "claimed, but not used"

        return watched

    return decorate


def test_each_operation_is_used_or_left_out(node):
    request = Request(
        f"{node.url.partition('/v1')[0]}/v1/openapi.json", None, {"Authorization": f"Bearer {node.token}"}
    )
    with build_opener(ProxyHandler({})).open(request) as reply:
        served = [path.removeprefix("/v1/") for path in json.load(reply)["paths"]]
    assert Counter([*USED, *" ".join(LEFT_OUT.values()).split()]) == Counter(served)


async def first(items):
    async with aclosing(items):
        return await anext(items)


async def every(items):
    return [one async for one in items]


@uses("access/grant access/revoke access/usage access/ban access/unban access/banned access/export access/erase")
async def test_users(mesh, node, name):
    own = f"notes/{name}"
    token = await mesh.access.grant(
        name,
        streams=[{"name": own, "can": ["write"]}],
        maps=[{"name": "wall", "can": ["write"]}],
        tasks=[name],
        limits={"open_work": 1},
    )
    async with node.connect(token=token) as user:
        await user.streams.get(own).append({"my_text": "hi"})
        await user.map("wall").set("main", 1)
        await user.tasks(name).add()
        with pytest.raises(quorate.LimitExceededError):
            await user.tasks(name).add()
        with pytest.raises(quorate.NotPermittedError):
            await user.access.grant("root")
    [usage] = await mesh.access.usage(name)
    assert (usage.subject, usage.open_work) == (name, 1) and usage.stored_bytes > 0
    assert "my_text" in str([one.value for one in await every(mesh.access.export(name)) if one.name == own])

    await mesh.access.revoke(token=token)
    with pytest.raises(quorate.NotPermittedError):
        await node.connect(token=token)
    await mesh.access.ban(name)
    assert {ban.subject: ban.banned_at for ban in await mesh.access.banned()}[name].tzinfo is UTC
    with pytest.raises(quorate.NotPermittedError):
        await mesh.access.grant(name)
    await mesh.access.unban(name)
    assert await mesh.access.grant(name, rate_limits=[{"prefix": "", "can": ["use"]}], expires_in=timedelta(days=1))

    erasure = await mesh.access.erase(name)
    assert [(one.name, one.key, one.reason) for one in erasure.kept] == [("wall", "main", "shared")]
    assert await mesh.streams.get(own).info() is None


@uses(
    "agents/call agents/attach agents/watch agents/stream agents/search agents/find agents/delete homes/of homes/list"
)
async def test_keyed_agents(mesh, name):
    id = f"ts-account/{name}"
    account = mesh.agents.get(id)
    await account.pay(5, idempotency_key="k")
    assert await (await account.pay.attach("k")).result() == await first(mesh.agents.watch("ts-account", name)) == 5
    assert await every(account.count.stream(2)) == [0, 1]
    assert [one.id for one in await every(mesh.agents.search(kind="ts-account", prefix=id, home=""))] == [id]
    assert [(one.id, one.key) for one in await every(mesh.agents.all("ts-account", prefix=name))] == [(id, name)]
    [root] = await mesh.homes.list()
    assert (root.name, root.answers) == (await mesh.homes.of(id), True) and root.storage.used_bytes > 0
    assert [await mesh.agents.delete("ts-account", name), await mesh.agents.delete(id)] == [True, False]
    assert await account.pay(1) == 1


@uses("serving/open serving/send agents/list agents/call-all breakers/define breakers/trip breakers/reset")
async def test_agents_behind_a_breaker(mesh, name):
    @quorate.agent(name, capabilities=[name])
    def divide(by: int) -> float:
        return 6 / by

    mesh.host(divide, quorate.agent(f"spare-{name}")(lambda _: -1))
    async with mesh.serving():
        assert [one.id for one in await mesh.agents.find(name)] == [name]
        assert await every(mesh.agents.call_all(name, 2)) == [quorate.Answer(name, 3, None)]
        breaker = mesh.breaker(capability=name, failure_threshold=1, fallback_agents=[f"spare-{name}"])
        with pytest.raises(quorate.HandlerFailedError):
            await mesh.call(name, 0)
        assert await mesh.call(name, 2) == -1
        await breaker.reset(name)
        assert await mesh.call(name, 2) == 3
        await breaker.trip(name, duration=60)
        assert await mesh.call(name, 2) == -1


@uses("breakers/begin breakers/end breakers/status")
async def test_own_work_behind_a_breaker(mesh, name):
    breaker = mesh.breaker(name, failure_threshold=2, window=600, recovery_time=600)
    async with breaker.call():
        pass
    assert await breaker.status() == quorate.BreakerStatus("closed", 0, 1, None)
    for error in (KeyError, asyncio.CancelledError, OSError, OSError):
        with pytest.raises(error):
            async with breaker.call(ignore=KeyError):
                raise error
    with pytest.raises(quorate.RejectedError) as refused:
        async with breaker.call():
            pytest.fail("It has passed.")
    status = await breaker.status()
    assert (refused.value.reason, status.state) == ("circuit-open", "open")
    assert status.retry_after > timedelta(seconds=300)


@uses("variables/add variables/retire variables/content variables/forget")
async def test_choices(mesh, name):
    prompt = mesh.variables.choice(name, choices=["plain"], default="plain", learn=True, extensible=True)
    status = await prompt.add("v2", content="Be kind.", cap=0.1, floor=0.1)
    assert (status.choices, status.floors) == (("plain", "v2"), (quorate.Floor("v2", 0.1),))
    assert (await prompt.trial(among=["v2"])).content == "Be kind."
    assert [await prompt.content("v2"), await prompt.content("plain")] == ["Be kind.", None]
    assert (await prompt.retire("v2", reason="lost")).retired == (await prompt.explain()).retired == ("v2",)
    with pytest.raises(quorate.ConflictError):
        await mesh.variables.forget(name)
    assert not await mesh.variables.forget(f"{name}-unused")


@uses("variables/verdict variables/floor")
async def test_verdict(mesh, name):
    model = mesh.variables.choice(name, choices=["a", "b", "c"], default="a", learn=True)
    assert (await model.floor("b", 0.1)).floors == (quorate.Floor("b", 0.1),)
    for value in "ab" * 40:
        await model.report(float(value == "b"), value=value)
    verdict = await model.verdict(among=["a", "b"], margin=0.1)
    assert (verdict.is_, verdict.value, verdict.margin) == ("better", "b", 0.1)
    assert [(rival.value, rival.is_beaten, rival.lead) for rival in verdict.rivals] == [("a", True, 1)]
    explanation = await model.explain()
    assert (explanation.verdict.is_, len(explanation.floors)) == ("unknown", 1)


@uses("variables/disable variables/cap variables/pin variables/release")
async def test_brakes(mesh, name):
    writer = mesh.variables.joint(name, settings={"chat_model": {"choices": ["a", "b"], "default": "a"}})
    status = await writer.disable({"chat_model": "a"}, reason="leaks")
    assert status == quorate.BrakeStatus((quorate.Brake("disabled", "a", 0, "chat_model"),), ())
    trial = await writer.trial()
    assert (trial.value, trial.probability) == ({"chat_model": "b"}, 1)
    with pytest.raises(quorate.OutOfRangeError):
        await writer.cap({"chat_model": "c"}, 0.05)
    await writer.cap({"chat_model": "c"}, 0.05, upcoming=True)
    await writer.pin({"chat_model": "a"})
    assert await writer.get() == {"chat_model": "a"}
    await writer.release({"chat_model": "a"})
    assert (await writer.explain()).brakes == (quorate.Brake("capped", "c", 0.05, "chat_model"),)


@uses("""variables/define variables/list variables/get variables/watch variables/set variables/coordinate
    variables/suggest variables/report variables/trial variables/rate variables/withdraw variables/mirror""")
async def test_variables(mesh, name):
    size = mesh.variables.integer(name, min=0, max=9, default=1, out_of_range="reject")
    await size.set(4, weight=0.5)
    assert await first(size.watch()) == 4
    with pytest.raises(quorate.OutOfRangeError):
        await size.set(10)
    await size.withdraw()
    assert await size.mirror() is None
    assert quorate.VariableInfo(name, "integer", 1) in await mesh.variables.list()
    await size.coordinate(7, if_version=0)
    with pytest.raises(quorate.ConflictError):
        await size.coordinate(8, if_version=0)
    await size.coordinate(8, if_version=(await size.explain()).agreed_version)
    assert await size.get() == 8

    prompt = mesh.variables.choice(f"{name}/prompt", choices=['{"topic": TOPIC}', "1"], default="1", learn=True)
    assert await prompt.suggest() == "1"
    await prompt.report(1, value='{"topic": TOPIC}')
    assert (await prompt.explain()).learnt.trials == 1
    assert (await prompt.rate((await prompt.trial()).id, 0)).counted


@uses("schedules/set schedules/show schedules/list schedules/pause schedules/resume schedules/trigger schedules/delete")
async def test_schedules(mesh, name):
    @quorate.workflow(name)
    async def double(flow, number: int = 4) -> int:
        return 2 * number

    schedules, then = mesh.schedules, datetime(2099, 1, 1, tzinfo=UTC)
    assert (await schedules.set(name, at=then, workflow=double)).next == [then]
    await schedules.set(f"{name}/daily", {"my_key": 1}, every=timedelta(days=1), queue=name)
    daily = await schedules.get(f"{name}/daily")
    assert (daily.input, daily.definition.every) == ({"my_key": 1}, timedelta(days=1))
    with pytest.raises(quorate.InvalidArgumentError, match="time zone"):
        await schedules.set(name, at=datetime(2099, 1, 1), workflow=double)
    await schedules.pause(name)
    assert [one.state for one in await schedules.list(prefix=name)] == ["paused", "active"]
    await schedules.resume(name)
    mesh.host(double)
    async with mesh.serving():
        id = await schedules.trigger(name)
        assert await mesh.workflows.get(id).result() == 8
    assert [(tick.id, tick.state) for tick in (await schedules.get(name)).recent] == [(id, "done")]
    assert [await schedules.delete(name), await schedules.delete(name), await schedules.get(name)] == [
        True,
        False,
        None,
    ]
    assert await schedules.delete_all(name) == 1


@uses("""workflows/start workflows/list workflows/status workflows/watch workflows/result workflows/pause
    workflows/resume workflows/cancel workflows/rerun workflows/delete workflows/signal workflows/approve""")
async def test_runs(mesh, name):
    async def asking(run):
        await first(status async for status in run.watch() if status.waits_for)
        return run

    run = await asking(await mesh.workflows.start("ts-review", "text"))
    await run.pause()
    assert (await run.status()).state == "paused"
    await run.resume()
    await run.signal("news")
    await run.approve("go", note="fine")
    assert await run.result() == "fine"
    again = await asking(await run.rerun(from_step=1, id=name))
    await again.approve("go", note="better")
    assert (again.id, await again.result()) == (name, "better")
    await run.delete()
    assert run.id not in [one.id for one in await mesh.workflows.list("ts-review")]

    unserved = await mesh.workflows.start(name)
    await unserved.cancel()
    with pytest.raises(quorate.WorkflowFailedError):
        await unserved.result()
    assert await mesh.workflows.delete_ended(name) == 1


@uses("tasks/add tasks/get tasks/result tasks/retry tasks/answer tasks/cancel tasks/delete")
async def test_tasks(mesh, name):
    faults = [OSError()]

    @quorate.worker(name)
    async def ask(question: str) -> str:
        if faults:
            raise faults.pop()
        return await quorate.current().ask_human(question)

    queue = mesh.tasks(ask)
    assert await queue.cancel(await queue.add("never"))
    mesh.host(ask)
    async with mesh.serving():
        key = await queue.add("why?", attempts=1)
        with pytest.raises(quorate.HandlerFailedError):
            await queue.result(key)
        await queue.retry(key)
        while (task := await queue.get(key)).state != "asking":
            await asyncio.sleep(0.02)
        await queue.answer(key, "so", question=task.question_id)
        assert await queue.result(key) == "so"
    assert [await queue.delete(key), await queue.delete(key)] == [True, False]
    assert [await queue.delete_ended("done"), await queue.delete_ended()] == [0, 1]


@uses("""map/set map/get map/list map/watch map/delete map/mirror
    streams/append streams/read streams/info streams/delete""")
async def test_data(mesh, name):
    map, stream = mesh.map(name), mesh.streams.get(name)
    await map.set("k", 1)
    assert await map.get("k") == (await first(map.entries())).value == (await first(map.watch())).value == 1
    assert await map.mirror() is None
    assert await map.delete("k")
    await stream.append("a")
    assert (await first(stream.values()), (await stream.info()).items) == ("a", 1)
    assert [await stream.delete(), await stream.delete()] == [True, False]
    await mesh.streams.get(f"{name}/more").append("b")
    assert await mesh.streams.delete_all(name) == 1


@uses("lock/acquire leases/renew leases/release limits/acquire limits/pause")
async def test_locks_and_limits(mesh, name):
    async def token():
        async with mesh.lock(name, lease=4) as lock:
            await asyncio.sleep(0.5)  # A wait of a tenth of its lease makes the next holder renew.
            return lock.token

    assert len({*await asyncio.gather(token(), token())}) == 2
    limit = mesh.rate_limit(name, per_second=100)
    await limit.acquire()
    await limit.pause(60)
    with pytest.raises(quorate.RateLimitedError):
        await limit.acquire(timeout=0)


@uses("""votes/propose votes/list votes/cast votes/result barriers/open barriers/arrive barriers/status
    auction/open auction/list auction/show auction/watch auction/bid auction/result""")
async def test_taking_part(mesh, name):
    me = quorate.Subject(name)
    proposed = asyncio.create_task(mesh.propose("plan", id=name, participants=[me]))
    while not await mesh.open_proposals(as_=me):
        await asyncio.sleep(0.02)
    await mesh.vote(name, True, as_=me)
    assert (await proposed).value == (await mesh.decision(name)).value == "plan"

    auction = await mesh.auction("seat", bidders=[me], mechanism="dutch", start_price=9, step_by=1, step_time=600)
    assert auction.id in [one.id for one in await mesh.open_auctions(as_=me)]
    assert await auction.status() == await first(auction.watch())
    assert await auction.bid(12, as_=me) == (await auction.result()).price == 9
    assert (await (await mesh.barrier(name, participants=[me])).arrive(as_=me)).generation == 1


@uses("rounds/list rounds/show rounds/answer rounds/abstain rounds/export")
async def test_rounds(mesh, name):
    ada, bo = quorate.Subject(f"{name}-ada"), quorate.Subject(f"{name}-bo")

    @mesh.workflow(name)
    async def poll(flow):
        await (await flow.ask("lunch", participants=[ada, bo])).decide(quorate.plurality())

    async with mesh.serving():
        polling = await mesh.workflows.start(name)
        while not (waiting := await mesh.rounds.list(as_=ada)):
            await asyncio.sleep(0.02)
        [round] = waiting
        assert (round.name, round.run, round.awaited, round.end) == ("lunch", polling.id, 2, None)
        await mesh.rounds.answer(round.id, "soup", as_=ada)
        await mesh.rounds.abstain(round.id, as_=bo)
        await polling.result()
    status = await mesh.rounds.get(round.id)
    assert [one.state for one in status.answers] == ["answered", "abstained"]
    assert [(one.rule, one.outcome["winner"]) for one in status.decisions] == [("plurality", "soup")]
    assert "soup" in await mesh.rounds.export(round.id)
