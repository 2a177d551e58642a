"""Variables that learn, from a client and from a flow. `among` keeps luck out of the results."""

import asyncio
from dataclasses import dataclass
from enum import StrEnum

import pytest

import quorate


class Model(StrEnum):
    SMALL = "small"
    LARGE = "large"


@dataclass
class Writer:
    model: Model
    max_tokens: int
    cites: bool


def choice(mesh, name, learn=True):
    return mesh.variables.choice(name, choices=list(Model), default=Model.SMALL, learn=learn)


async def standing(variable, value, **options):
    return next(one for one in (await variable.explain(**options)).learnt.choices if one.value is value)


async def test_a_trial_is_pending_until_it_is_rated_and_the_latest_rating_counts(mesh, name):
    model = choice(mesh, name)
    rated, failed, _pending = [await model.trial(among=[Model.LARGE]) for _ in range(3)]
    assert rated.value is Model.LARGE
    assert await model.rate(rated.id, 0) == quorate.RatingResult(counted=True)
    await model.rate(failed.id, "failed")
    before = await standing(model, Model.LARGE)
    assert (before.pending, before.failed) == (1, 1)

    await mesh.variable(name).rate(rated.id, 1)
    after = await standing(model, Model.LARGE)
    assert after.trials == before.trials
    assert before.mean < after.mean
    assert after.interval[0] < after.mean < after.interval[1]

    await model.coordinate(Model.SMALL)
    assert await model.rate(rated.id, 1) == quorate.RatingResult(counted=False, reason="overruled")


async def test_each_context_learns_its_lowest_cost(mesh, name):
    model = choice(mesh, name, learn={"goal": "lowest", "unit": "ms"})
    fastest = {"de": Model.LARGE, "en": Model.SMALL}
    for jitter in range(15):
        for context, fast in fastest.items():
            for value in Model:
                await model.report((200 if value is fast else 900) + jitter, value=value, context=context)

    assert {context: await model.get(context=context) for context in fastest} == fastest
    learnt = (await model.explain(context="de")).learnt
    assert (learnt.goal, learnt.unit, learnt.contexts) == ("lowest", "ms", ("de", "en"))
    assert [one.value for one in learnt.choices] == [Model.LARGE, Model.SMALL]
    assert learnt.traffic[0].since <= learnt.traffic[-1].until


async def test_a_trial_without_a_rating_gets_the_score_for_unrated_ones(mesh, name):
    unrated = {"score": 0, "after": 0}
    model = mesh.variables.choice(name, choices=list(Model), default=Model.SMALL, learn=True, unrated=unrated)
    trials = [await model.trial(among=[Model.LARGE]) for _ in range(10)]
    await model.rate(trials[0].id, 1)

    large = await standing(model, Model.LARGE)
    assert (large.trials, large.pending) == (10, 0)
    assert large.mean < 0.3


@pytest.mark.parametrize("learn", [{"goal": "lowest", "failed_score": 30_000}, {"failed_score": -1}])
async def test_a_failure_gets_the_stated_score(mesh, name, learn):
    model = mesh.variables.choice(name, choices=list(Model), default=Model.SMALL, learn=learn)
    for rating in [1, "failed"] * 5:
        await model.rate((await model.trial(among=[Model.LARGE])).id, rating)

    assert (await standing(model, Model.LARGE)).mean == pytest.approx((1 + learn["failed_score"]) / 2, abs=0.01)


async def test_joint_settings_arrive_as_their_class(mesh, name):
    settings = {
        "model": {"choices": list(Model), "default": Model.SMALL},
        "max_tokens": {"min": 16, "max": 4096, "default": 256, "step": 1, "scale": "log"},
        "cites": {"default": False},
    }
    writer = mesh.variables.joint(name, Writer, settings=settings)
    assert await writer.get() == Writer(Model.SMALL, 256, False)
    assert await mesh.variable(name).get() == {"model": "small", "max_tokens": 256, "cites": False}

    trial = await writer.trial(among={"model": [Model.LARGE], "cites": [True]})
    assert (trial.value.model, trial.value.cites) == (Model.LARGE, True)
    await writer.rate(trial.id, 1)
    await writer.report(1, value=trial.value)
    assert trial.value in [one.value for one in (await writer.explain()).learnt.choices]
    await writer.coordinate(Writer(Model.LARGE, 100, False))
    assert await writer.get() == Writer(Model.LARGE, 100, False)


def test_a_user_keeps_a_choice_in_the_blocking_client(node, name):
    with quorate.sync.connect(node.url, token=node.token) as mesh:
        model = choice(mesh, name)
        assert len({model.trial(user="ada").value for _ in range(20)}) == 1
        first = model.trial(user="bob", previous="", among=["large"])
        assert {model.trial(user=f"user {at}", previous=first.id).value for at in range(20)} == {"large"}


async def test_a_user_rates_only_her_own_trial(node, mesh, name):
    model = choice(mesh, name)
    own, other = [await model.trial(subject=subject) for subject in (name, "bob")]
    token = await mesh.access.grant(name, variables=[{"name": name, "can": ["rate"]}])
    async with node.connect(token=token) as page:
        assert (await page.variable(name).rate(own.id, 1)).counted
        with pytest.raises(quorate.NotPermittedError):
            await page.variable(name).rate(other.id, 0)
    assert (await model.rate(own.id, 0, subject=name)).counted
    with pytest.raises(quorate.NotPermittedError):
        await model.rate(other.id, 0, subject=name)


async def test_a_host_without_manage_rates_no_trial_of_another_subject(node, mesh, name):
    other = await choice(mesh, name).trial(subject="bob")

    @quorate.workflow(name)
    async def rate(flow: quorate.Flow) -> bool:
        model = flow.variable(name)
        with pytest.raises(quorate.HandlerFailedError, match="NOT_PERMITTED"):
            await model.rate(other.id, 0)
        with pytest.raises(quorate.NotPermittedError):
            await model.rate(other.id, 0, subject="bob")
        with pytest.raises(quorate.NotPermittedError):
            await model.trial(subject="bob")
        return (await model.rate((await model.trial()).id, 1)).counted

    token = await mesh.access.grant(
        name, workflows=[{"name": name, "can": ["serve"]}], variables=[{"name": name, "can": ["read", "report"]}]
    )
    host = node.connect(token=token)
    host.host(rate)
    async with host, host.serving():
        assert await (await mesh.workflows.start(rate)).result() is True


async def test_a_limit_on_a_measure_excludes_a_choice_and_a_host_needs_manage_to_measure(node, mesh, name):
    measures = {"unit_cost": {"unit": "cents", "max": 2}}
    model = mesh.variables.choice(name, choices=list(Model), default=Model.LARGE, learn=True, measures=measures)
    for _ in range(20):
        await model.rate((await model.trial(among=[Model.LARGE])).id, {"score": 1, "unit_cost": 5})
    assert await model.get() is Model.SMALL

    @quorate.workflow(name=name)
    async def measure(flow: quorate.Flow) -> bool:
        variable = flow.variable(name)
        trial = await variable.trial(among=["small"])
        try:
            await variable.rate(trial.id, {"unit_cost": 1})
        except quorate.NotPermittedError:
            with pytest.raises(quorate.NotPermittedError):
                await variable.report({"unit_cost": 99}, value="small")
            return False
        await variable.report({"unit_cost": 2}, value="small")
        return True

    for verb in ("report", "manage"):
        can = {"workflows": [{"name": name, "can": ["serve"]}], "variables": [{"name": name, "can": [verb]}]}
        host = node.connect(token=await mesh.access.grant(name, **can))
        host.host(measure)
        async with host, host.serving():
            assert await (await mesh.workflows.start(measure)).result() is (verb == "manage")
    [cost] = (await model.explain()).measures
    assert (cost.name, cost.unit, cost.max) == ("unit_cost", "cents", 2)
    assert [(one.value, one.mean, one.breaks) for one in cost.choices] == [("small", 1.5, None), ("large", 5, "max")]


async def test_a_flow_changes_the_choices_and_sees_contents_only_with_read(mesh, node, name):
    await mesh.variables.choice(name, choices=["plain"], default="plain", learn=True, extensible=True).get()

    @quorate.workflow(name)
    async def improve(flow: quorate.Flow) -> list[str | None]:
        prompt = flow.variable(name)
        await prompt.add("v2", content="Be kind.")
        assert (await prompt.retire("plain", reason="lost")).choices == ("v2",)
        return [(await prompt.trial()).content, await prompt.content("v2")]

    @quorate.workflow(f"{name}-try")
    async def attempt(flow: quorate.Flow) -> list[str | None]:
        trial = await flow.variable(name).trial()
        return [trial.value, trial.content]

    mesh.host(improve)
    async with mesh.serving():
        assert await (await mesh.workflows.start(improve)).result() == ["Be kind.", "Be kind."]
    serves = [{"name": f"{name}-try", "can": ["serve"]}]
    host = node.connect(
        token=await mesh.access.grant(name, workflows=serves, variables=[{"name": name, "can": ["try"]}])
    )
    host.host(attempt)
    async with host, host.serving():
        assert await (await mesh.workflows.start(attempt)).result() == ["v2", None]
    with pytest.raises(TypeError, match="plain strings"):
        mesh.variables.choice(name, choices=list(Model), default=Model.SMALL, learn=True, extensible=True)


async def test_a_flow_asks_for_a_verdict(mesh, name):
    model = choice(mesh, name)
    for value in [Model.SMALL, Model.LARGE] * 40:
        await model.report(float(value is Model.LARGE), value=value)

    @quorate.workflow(name)
    async def judge(flow: quorate.Flow) -> bool:
        verdict = await flow.variable(name, Model).verdict(among=[Model.SMALL, Model.LARGE], margin=0.1)
        return verdict.is_ == "better" and verdict.value is Model.LARGE and verdict.margin == 0.1

    mesh.host(judge)
    async with mesh.serving():
        assert await (await mesh.workflows.start(judge)).result() is True


async def test_mistakes_are_refused(mesh, name):
    model = choice(mesh, name)
    with pytest.raises(quorate.OutOfRangeError, match="huge"):
        await model.trial(among=["huge"])
    for among in ([], "small"):
        with pytest.raises(quorate.InvalidArgumentError, match="among"):
            await model.trial(among=among)
    trial = await model.trial()
    for ticket, rating in [("nonsense", 1), (trial, 1), (trial.id, 5), (trial.id, "good"), (trial.id, float("nan"))]:
        with pytest.raises(quorate.InvalidArgumentError):
            await model.rate(ticket, rating)
    with pytest.raises(quorate.InvalidArgumentError, match="log"):
        await mesh.variables.float(f"{name}/rate", min=0, max=1, default=1, scale="log", learn=True).get()


async def test_a_flow_keeps_its_trial_on_another_host(node, mesh, name):
    model = choice(mesh, name)
    await model.get()
    tried = asyncio.Queue()

    @quorate.workflow(name)
    async def write(flow: quorate.Flow, context: str) -> bool:
        variable = flow.variable(name, Model)
        trial = await variable.trial(context=context, among=[Model.LARGE], user="ada", previous="")
        tried.put_nowait(trial)
        await flow.event("graded")
        await variable.report(1, value=await variable.get(context=context), context=context)
        return (await variable.rate(trial.id, "failed")).counted

    first = node.connect()
    first.host(write)
    async with first, first.serving(drain_timeout=0):
        run = await mesh.workflows.start(write, "de")
        trial = await tried.get()
    mesh.host(write)
    async with mesh.serving():
        await run.signal("graded")
        assert await run.result() is True
    assert tried.get_nowait() == trial
    large = await standing(model, Model.LARGE, context="de")
    assert (large.pending, large.failed) == (0, 1)
    assert (await standing(model, Model.SMALL, context="de")).trials == 1
