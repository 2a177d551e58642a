"""A replay gives each step its own result, or stops before any effect."""

import asyncio
import random
import time
from asyncio import as_completed
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from decimal import Decimal
from functools import partial
from uuid import UUID, uuid4

import anyio
import pytest

import quorate


class Crash(Exception):
    pass


@asynccontextmanager
async def process(node, name, code, **options):
    """Serve a workflow during the block, and then vanish without a drain."""
    with suppress(Crash):
        async with node.connect() as worker:
            worker.workflow(name, **options)(code)
            async with worker.serving():
                yield
                raise Crash


async def waiting(run):
    async for status in run.watch():
        if status.waits_for:
            return
    await run.result()


async def across_deploy(node, mesh, name, old, new, input=None):
    async with process(node, name, old):
        run = await mesh.workflows.start(name, input)
        await waiting(run)
    async with process(node, name, new):
        await run.signal("go")
        return await run.result()


@dataclass(eq=False)
class Order:
    id: str
    address: int
    trace: UUID = field(default_factory=uuid4)

    def __hash__(self):
        return self.address


class Shop:
    """One process. It has its own hashes, and hangs in the charge after the first `lives`."""

    def __init__(self, rng, lives=None):
        self.rng, self.lives, self.hangs, self.keys = rng, lives, asyncio.Event(), {}
        salt = rng.random()
        self.text = type("Text", (str,), {"__hash__": lambda text: random.Random(f"{salt}{text}").getrandbits(30)})

    def strings(self, ids):
        return set(map(self.text, ids))

    def objects(self, ids):
        return {Order(id, self.rng.getrandbits(30)) for id in ids}

    async def charge(self, id):
        for _ in range(self.rng.randrange(4)):
            await asyncio.sleep(0)
        self.keys[id[-2:]] = quorate.current().key
        if self.lives is not None and len(self.keys) > self.lives:
            self.hangs.set()
            await asyncio.Future()
        return f"receipt {id[-2:]}"


async def pair(flow, shop, id, name="charge"):
    return f"{id}", await flow.step(name, lambda: shop.charge(id))


async def completed(flow, shop, ids):
    return [await one for one in as_completed([pair(flow, shop, id, f"charge {id}") for id in ids])]


async def waited(flow, shop, ids):
    done, _ = await asyncio.wait({asyncio.create_task(flow.step("quote", str, id)) for id in ids})
    return [await pair(flow, shop, task.result()) for task in done]


async def in_anyio(flow, shop, ids):
    pairs, limit = [], anyio.Semaphore(2)

    async def add(id):
        async with limit:
            pairs.append(await pair(flow, shop, id))

    async with anyio.create_task_group() as outer:
        outer.start_soon(anyio.sleep_forever)
        async with anyio.create_task_group() as group:
            for id in ids:
                group.start_soon(add, id)
        outer.cancel_scope.cancel()
    return pairs


async def gathered_set(flow, shop, ids):
    return await asyncio.gather(*(pair(flow, shop, id) for id in shop.strings(ids)))


async def looped_set(flow, shop, ids):
    return [(f"{id}", await flow.step("charge", shop.charge, f"/orders/{id}")) for id in shop.strings(ids)]


async def listed_objects(flow, shop, ids):
    pairs = []
    for _, order in enumerate(list(shop.objects(f"order {id}" for id in ids))):
        pairs.append((order.id[-2:], await flow.step("charge", lambda order=order: shop.charge(order.id))))
    return pairs


async def popped_set(flow, shop, ids):
    left, pairs = shop.strings(f"order {id}" for id in ids), []
    while left:
        id = left.pop()
        pairs.append((id[-2:], await flow.step("charge", partial(shop.charge, id=id))))
    return pairs


async def limited_set(flow, shop, ids):
    limit = asyncio.Semaphore(1)

    async def one(order):
        async with limit:
            return order.id[-2:], await flow.step("charge", shop.charge, f"/{order.id}")

    return await asyncio.gather(*map(one, shop.objects(f"order {id}" for id in ids)))


REPLAYED = [completed, waited, in_anyio, gathered_set]


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(1, 6))])
@pytest.mark.parametrize("shape", [*REPLAYED, looped_set, listed_objects, popped_set, limited_set])
async def test_no_crash_swaps_results(node, mesh, name, shape, seed):
    ids = [f"o{n}" for n in range(4 + seed)]

    def code_of(shop):
        async def bill(flow, ids):
            pairs = await shape(flow, shop, ids)
            shop.hangs.set()
            await flow.event("go")
            return pairs

        return bill

    async def crash_after(lives):
        first, second = Shop(random.Random(f"{seed} {lives}"), lives), Shop(random.Random(f"{seed} {lives} again"))
        async with process(node, f"{name}-{lives}", code_of(first)):
            run = await mesh.workflows.start(f"{name}-{lives}", ids)
            await first.hangs.wait()
        async with process(node, f"{name}-{lives}", code_of(second)):
            await run.signal("go")
            try:
                pairs = await run.result()
            except quorate.QuorateError as error:
                assert "has worked on another item" in str(error)
                assert second.keys == {}
                return "stopped"
        assert sorted(map(tuple, pairs)) == [(id, f"receipt {id}") for id in ids]
        if shape in REPLAYED:
            assert first.keys | second.keys == second.keys | first.keys
        return "done"

    ends = await asyncio.gather(*map(crash_after, range(len(ids) + 1)))
    assert ("stopped" in ends) == (shape not in REPLAYED)


async def test_a_deploy_may_change_what_steps_are_given(node, mesh, name):
    def code_with(prompt, limit, *preface):
        log, count = [], 0

        def ask(id, *_):
            nonlocal count
            count += 1
            log.append(id)
            return f"{prompt} {id}"

        async def code(flow, ids):
            def step(id):
                return flow.step("ask", ask, id, f"{prompt} {id}", limit, [*preface, "a", "b"], time.time(), uuid4())

            answers = [await step(id) for id in ids] + await asyncio.gather(*map(step, ids))
            await flow.event("go")
            return [*answers, await step(9)]

        return code

    answers = await across_deploy(node, mesh, name, code_with("old", 1), code_with("new", 2, "hi"), [0, 1, 2])
    assert answers == ["old 0", "old 1", "old 2"] * 2 + ["new 9"]


@pytest.mark.parametrize("way", ["child", "rerun", "undo"])
async def test_another_order_is_also_noticed_by(node, mesh, name, way):
    undone = []

    def code_with(order):
        async def code(flow, ids):
            for id in order(ids):
                undo = partial(lambda *both: undone.append(both), id)
                await (flow.child(f"{name}-child", id) if way == "child" else flow.step("take", str, id, undo=undo))
            await flow.event("go")

        return code

    async def child(flow, id):
        return id

    async with process(node, f"{name}-child", child), process(node, name, code_with(list)):
        run = await mesh.workflows.start(name, ["a", "b"])
        await waiting(run)
        if way == "rerun":
            await run.signal("go")
            await run.result()
    if way == "undo":
        await run.cancel()
    async with process(node, name, code_with(reversed)):
        if way == "rerun":
            run = mesh.workflows.get((await mesh.request("workflows/rerun", id=run.id, **{"from": 3}))["id"])
        with pytest.raises(quorate.QuorateError, match="cancelled" if way == "undo" else "another item"):
            await run.result(timeout=20)
    assert undone == []


async def test_a_patch_applies_unless_the_run_has_passed_it(node, mesh, name):
    async def old(flow):
        await asyncio.gather(flow.step("a", int), flow.step("b", int))
        await flow.event("go")

    async def new(flow):
        async def second():
            return await flow.step("c" if flow.patched("early") else "b", int)

        await asyncio.gather(flow.step("a", int), second())
        await flow.event("go")
        await flow.step("d", int)
        return [flow.patched("early"), flow.patched("late")]

    assert await across_deploy(node, mesh, name, old, new) == [False, True]
    assert await across_deploy(node, mesh, f"{name}-new", new, new) == [True, True]
    async with process(node, name, new):
        run = await mesh.workflows.start(name)
        await waiting(run)
    async with process(node, name, old):
        await anext(status async for status in run.watch() if status.state == "stuck")
    async with process(node, name, new):
        await run.signal("go")
        await anext(status async for status in run.watch() if status.state == "done")


@pytest.mark.parametrize(
    ("first", "second", "why"),
    [
        ("retired", "old", "has taken the patch"),
        ("old", "retired", "needs the old path"),
        ("old", "unlisted", "Add it"),
    ],
)
async def test_a_patch_stops_a_run_although_its_steps_match(node, mesh, name, first, second, why):
    def release(stage):
        async def code(flow):
            unit = 100 if stage != "old" and flow.patched("cents", retired=stage == "retired") else 1
            price = await flow.step("price", lambda: 12 * unit)
            await flow.event("go")
            return price / unit

        return process(node, name, code, patches=[] if stage in ("old", "unlisted") else ["cents"])

    async with release(first):
        run = await mesh.workflows.start(name)
        await waiting(run)
    async with release(second):
        await run.signal("go")
        status = await anext(status async for status in run.watch() if status.state in ("stuck", "done"))
        assert why in status.reason
    async with release("guarded"):
        assert await run.result() == 12


@pytest.mark.parametrize("options", [{}, {"concurrency": 2}])
async def test_a_fix_that_starts_before_the_broken_code_ends_resumes_its_run(node, mesh, name, options):
    def release(step):
        async def code(flow):
            await flow.step(step, int)
            await flow.event("go")

        return process(node, name, code, **options)

    async with release("price"):
        run = await mesh.workflows.start(name)
        await waiting(run)
    async with AsyncExitStack() as fixed:
        async with release("renamed"):
            await run.signal("go")
            await anext(status async for status in run.watch() if status.state == "stuck")
            await fixed.enter_async_context(release("price"))
        await anext(status async for status in run.watch() if status.state == "done")


class Declined(LookupError):
    def __init__(self, api_key, amount, *, reason):
        super().__init__(f"{amount} is too much")
        self.api_key, self.amount, self.reason, self.socket = api_key, amount, reason, object()


@dataclass(frozen=True)
class Frozen(Exception):
    name: str


async def test_own_exceptions_are_caught_alike_live_and_in_a_replay(node, mesh, name):
    class Local(quorate.NonRetryableError):
        pass

    def fail(error):
        raise error

    async def child(flow):
        await flow.step("fail", fail, Frozen("ada"))

    async def code(flow):
        with pytest.raises(Declined) as declined:
            await flow.step("fail", fail, Declined("sk-1", Decimal("1.50"), reason="limit"))
        error = declined.value
        assert (error.args, error.amount, error.reason) == (("1.50 is too much",), Decimal("1.50"), "limit")
        assert error.api_key == "…"
        assert isinstance(error, quorate.HandlerFailedError)
        assert (error.code, error.data["step"], error.__cause__.name) == ("HANDLER_FAILED", "fail", "Declined")
        with pytest.raises(Local):
            await flow.step("fail", fail, Local(), retries=100)
        with pytest.raises(Frozen) as frozen:
            await flow.child(f"{name}-child")
        await flow.event("go")
        return frozen.value.name

    async with process(node, f"{name}-child", child):
        assert await across_deploy(node, mesh, name, code, code) == "ada"


async def test_standard_exceptions_keep_their_class_except_under_mesh_workflow(node, name):
    async def code(flow):
        caught = []
        for failing in (partial(open, "/no/such/file"), b"\xff".decode):
            try:
                await flow.step("fail", failing)
            except FileNotFoundError as error:
                caught.append(error.errno)
            except ValueError:
                caught.append("value")
            except quorate.HandlerFailedError:
                caught.append("handler")
        return caught

    async with node.connect() as worker:
        worker.workflow(f"{name}-old")(code)
        worker.host(quorate.workflow(name)(code))
        async with worker.serving():
            assert await (await worker.workflows.start(name)).result() == [2, "value"]
            assert await (await worker.workflows.start(f"{name}-old")).result() == ["handler", "handler"]


async def test_steps_and_undos_see_the_context_of_their_call(node, mesh, name):
    tenant, seen = ContextVar("tenant"), []

    def look(_=None):
        seen.append(tenant.get())
        tenant.set("leaked")

    async def code(flow):
        tenant.set("a")
        await flow.step("first", look, undo=look)
        tenant.set("b")
        await flow.step("eager", look)
        raise SystemExit(tenant.get())

    async with process(node, name, code):
        with pytest.raises(quorate.WorkflowFailedError, match=r"failed: b$"):
            await (await mesh.workflows.start(name)).result()
    assert seen == ["a", "b", "a"]


@pytest.mark.slow
async def test_a_run_of_pydantic_ai_is_replayed(node, mesh, name):
    from pydantic_ai import Agent, ModelResponse, ModelRetry, TextPart, ToolCallPart
    from pydantic_ai.models.function import FunctionModel

    effects = []

    def answer(messages) -> ModelResponse:
        effects.append("model")
        if len(messages) == 1:
            return ModelResponse([ToolCallPart("weather", {"city": city}) for city in ("Oslo", "Rome", "Mu")])
        return ModelResponse([TextPart(", ".join(part.content for part in messages[-1].parts))])

    def look_up(city):
        effects.append(city)
        if city == "Mu":
            raise ModelRetry("no Mu")
        return f"sun in {city}"

    async def code(flow):
        async def model(messages, _):
            return await flow.step("model", answer, messages)

        async def weather(city: str) -> str:
            return await flow.step("weather", look_up, city)

        result = await Agent(FunctionModel(model), tools=[weather]).run("Weather?")
        await flow.event("go")
        return result.output

    assert await across_deploy(node, mesh, name, code, code) == "sun in Oslo, sun in Rome, no Mu"
    assert sorted(effects) == ["Mu", "Oslo", "Rome", "model", "model"]
