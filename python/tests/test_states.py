import copy
import json
import random
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Iterable
from dataclasses import dataclass, field, is_dataclass, make_dataclass, replace
from datetime import datetime
from decimal import Decimal
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated, Any
from uuid import UUID

import numpy as np
import pytest
from numpy.typing import NDArray
from pydantic import AfterValidator, BaseModel, ConfigDict, Field, RootModel, create_model, model_validator
from states import opened, saved, woken
from typing_extensions import TypedDict

import quorate
from quorate._signature import result_type
from quorate._storing import check_storable
from quorate._types import convert
from quorate._values import dumps, loads, strip_hints

if TYPE_CHECKING:
    from collections.abc import Sequence
    from fractions import Fraction

DTYPES = ["?", "i1", "i2", "i4", "i8", "u1", "u2", "u4", "u8", "f2", "f4", "f8"]


class Color(StrEnum):
    RED = "red"


class Patch(BaseModel):
    name: str | None = None
    age: int = 0


@dataclass(frozen=True, slots=True)
class Point:
    x: int = 0


class Entry(TypedDict):
    x: int


def holder(style, annotation):
    if style == "dataclass":
        return make_dataclass("Holder", [("it", annotation, None)])
    return create_model("Holder", __config__=ConfigDict(arbitrary_types_allowed=True), it=(annotation, None))


def holding(style, annotation, value):
    record = holder(style, annotation)()
    record.it = value
    return record


def observed(value):
    """Return all that code could notice, without the product's own comparison."""
    if isinstance(value, np.ndarray):
        return str(value.dtype), value.shape, repr(value.tolist()), value.flags.writeable
    if isinstance(value, BaseModel):
        return type(value), value.model_fields_set, observed(dict(value))
    if is_dataclass(value):
        return type(value), [observed(getattr(value, name)) for name in value.__dataclass_fields__]
    if isinstance(value, dict):
        return type(value), getattr(value, "default_factory", None), observed(list(value.items()))
    if isinstance(value, list | tuple | deque):
        return type(value), getattr(value, "maxlen", None), list(map(observed, value))
    return repr(value)


def any_array(rng):
    shape, dtype = [rng.randrange(4) for _ in range(rng.randrange(1, 4))], np.dtype(rng.choice(DTYPES))
    small = np.arange(np.prod(shape)).astype(dtype)
    flat = (
        small if dtype.kind == "b" or rng.random() < 0.3 else np.frombuffer(rng.randbytes(small.nbytes), dtype).copy()
    )
    return flat.reshape(shape).T


def any_typed(rng, vague, depth=3):
    """Return an annotation and a value. `vague` is the chance of `Any` at each level."""
    choices = [
        (int, 2 ** rng.randrange(70)),
        (str, "é"),
        (bytes, rng.randbytes(2)),
        (UUID, UUID(int=rng.getrandbits(128))),
        (Decimal, Decimal("1.10")),
        (datetime, datetime(2020, 1, 1, microsecond=rng.randrange(10**6))),
        (Color, Color.RED),
        (set[Point], {Point(1)}),
        (Entry, {"more": 2, "x": 1}),
        (Counter[str], Counter("aab")),
        (RootModel[list[Patch]], RootModel[list[Patch]]([Patch(age=0)])),
        *[(Patch, Patch(**dict(rng.sample([("name", None), ("age", 0)], rng.randrange(3)))))] * 3,
        *[(np.ndarray, any_array(rng))] * 3,
    ]
    if depth and rng.random() < 0.8:
        kind, part = any_typed(rng, vague, depth - 1)
        record = holding(rng.choice(["dataclass", "model"]), kind, part)
        choices = [
            (kind | None, part),
            (list[kind], [part]),
            (Iterable[kind], [part]),
            (tuple[int, kind], (1, part)),
            (dict[str, kind], {"2": part, "1": part}),
            (dict[UUID, kind], {UUID(int=1): part}),
            (OrderedDict[int, kind], OrderedDict({2: part, 1: part})),
            (defaultdict[str, list[kind]], defaultdict(list, a=[part])),
            (deque[kind], deque([part], rng.choice([None, 1, 5]))),
            (type(record), record),
        ]
    annotation, value = rng.choice(choices)
    return Any if rng.random() < vague else annotation, value


@pytest.mark.parametrize("style", ["dataclass", "model"])
def test_an_annotated_state_wakes_as_it_was(style):
    for seed in range(200):
        state = holding(style, *any_typed(random.Random(seed), 0))
        assert observed(state) == observed(woken(state)), seed


@pytest.mark.parametrize("style", ["dataclass", "model", "dict"])
def test_any_state_wakes_as_it_was_or_its_field_is_named(style):
    refused = 0
    for seed in range(200):
        annotation, value = any_typed(random.Random(seed), 0.4)
        state = {"it": value} if style == "dict" else holding(style, annotation, value)
        try:
            assert observed(state) == observed(woken(state)), seed
        except quorate.InvalidArgumentError as error:
            assert str(error).startswith("state.it"), seed
            refused += 1
    assert 20 < refused < 160


class Login(BaseModel):
    secret: str = Field("", exclude=True)


@pytest.mark.parametrize(
    ("annotation", "value", "said"),
    [
        (dict, {"v": [Patch()]}, "state.it.v[0] is of the type Patch, but would be read as dict"),
        (Login, Login(secret="s"), "state.it.secret would be read as another value"),
        (NDArray[np.float32], np.ones(1), "state.it.dtype"),
        (defaultdict[str, int], defaultdict(lambda: 5), "state.it.default_factory"),
        (Annotated[int, AfterValidator(lambda n: n * 2)], 1, "state.it would be read as another value"),
    ],
)
def test_a_refusal_names_the_field(annotation, value, said):
    with pytest.raises(quorate.InvalidArgumentError) as raised:
        woken(holding("dataclass", annotation, value))
    assert said in str(raised.value)


def test_an_attribute_that_is_no_field_is_refused():
    state = holding("dataclass", int, 1)
    state.typo = 2
    with pytest.raises(quorate.InvalidArgumentError, match=r"state\.typo would be missing"):
        woken(state)


@pytest.mark.parametrize("style", ["dataclass", "model"])
@pytest.mark.parametrize("item", [Point, Entry, create_model("Item", x=(int, 0))])
def test_unknown_fields_follow_their_records(style, item):
    items = [{"x": n, "new": {n}} for n in range(3)]
    state = opened(holder(style, list[item]), {"it": copy.deepcopy(items), "credits": 100})
    old, state.value = state.value.it, type(state.value)()
    state.value.it = [old[2], old[0], item(x=7)]
    assert saved(state) == {"it": [items[2], items[0], {"x": 7}], "credits": 100}
    assert "credits" not in dumps(state.value)


def test_a_copy_keeps_unknown_fields_or_is_refused():
    state = opened(holder("model", Patch | Point), {"it": {"name": "a", "age": 1, "new": 2}})
    state.value.it = state.value.it.model_copy(update={"age": 5})
    assert state.value.it == Patch(name="a", age=5)
    assert saved(state) == {"it": {"name": "a", "age": 5, "new": 2}}
    state = opened(holder("dataclass", Point), {"it": {"x": 1, "new": 2}})
    state.value.it = replace(state.value.it, x=5)
    with pytest.raises(quorate.InvalidArgumentError, match=r"state\.it was replaced.*: new\."):
        saved(state)


def test_a_field_that_a_validator_renames_is_not_kept():
    class Renamed(BaseModel):
        title: str = ""

        @model_validator(mode="before")
        @classmethod
        def rename(cls, data):
            return {"title": data["name"]} if "name" in data else data

    state = opened(Renamed, {"name": "old"})
    state.value.title = "new"
    assert saved(state) == {"title": "new"}


def test_saving_does_not_use_up_an_iterable():
    state = holder("model", Iterable[Patch])(it=[Patch(age=1)])
    assert woken(state).it == state.it == [Patch(age=1)]


@pytest.mark.parametrize(
    "hint", ["defaultdict eval", "os.system", "array O 2", "array U99999 2", "array bool 2", "deque -1"]
)
def test_a_hint_that_does_not_fit_is_ignored(hint):
    for value in [1, 2], {"a": 1}:
        stored = loads(json.dumps({"it": {"quorate.hint": hint, "quorate.value": value}}))
        assert observed(opened(dict, stored).value) == observed({"it": value})


def test_without_an_annotation_or_a_new_node_values_are_plain():
    value = [np.ones((1, 2), "f4"), Patch(), deque([1], 2)]
    released = [[[1.0, 1.0]], {"name": None, "age": 0}, [1]]
    assert observed(convert(loads(dumps(value)), Any)) == observed(released)
    assert strip_hints(dumps(value)) == dumps(released)


def test_results_whose_types_only_a_checker_sees():
    def points() -> Sequence[Point]: ...
    def hidden() -> Fraction: ...

    assert convert([{"x": 1}], result_type(points)) == [Point(1)]
    check_storable({"a": [1]}, result_type(hidden), "step")
    with pytest.raises(quorate.InvalidArgumentError, match="TYPE_CHECKING"):
        check_storable(Point(), result_type(hidden), "step")


async def test_hints_pass_through_typescript_and_storage(mesh, name):
    arrays = [any_array(random.Random(seed)) for seed in range(300)]
    value, kind = (arrays, Patch(age=0), deque([1.0], 3)), tuple[list[np.ndarray], Patch, deque[float]]
    assert observed(await mesh.call("echo", value, returns=kind)) == observed(value)
    assert observed(await mesh.call("echo", arrays)) == observed([one.tolist() for one in arrays])
    await mesh.map(name, kind).set("key", value)
    assert observed(await mesh.map(name, kind).get("key")) == observed(value)


async def test_an_input_that_was_stored_without_hints_is_the_same(mesh, name):
    for given in Patch().model_dump(), Patch():
        await mesh.tasks(name).add(given, key="once")
        await mesh.workflows.start(name, given, id=name)
    with pytest.raises(quorate.AlreadyExistsError):
        await mesh.tasks(name).add(Patch(age=1), key="once")


async def test_a_handler_that_finds_a_duplicate_runs_once(mesh, name):
    calls = []

    @quorate.agent(name)
    async def handle(patch: Patch):
        calls.append(patch.model_fields_set)
        raise quorate.AlreadyExistsError("It is there.")

    mesh.host(handle)

    async with mesh.serving():
        with pytest.raises(quorate.QuorateError):
            await mesh.call(name, Patch(name=None))
    assert calls == [{"name"}]


async def deployed(node, name, annotation, change, **options):
    @quorate.agent(name, **options)
    class Account(quorate.Agent[annotation]):
        @quorate.action
        def change(self):
            return change(self.state)

    async with node.connect() as mesh:
        mesh.host(Account)
        async with mesh.serving():
            return await mesh.agents.get(Account, "ada").change()


async def test_a_rollback_keeps_new_fields(node, name):
    class Newer(Patch, arbitrary_types_allowed=True):
        pixels: np.ndarray | None = None

    await deployed(node, name, Newer, lambda state: setattr(state, "pixels", np.ones(2, "u1")))
    await deployed(node, name, Patch, lambda state: setattr(state, "age", 0))
    found = await deployed(node, name, Newer, lambda state: (state.pixels.tobytes(), state.model_fields_set))
    assert found == (b"\1\1", {"age", "pixels"})


async def test_a_state_is_migrated_and_then_refused_by_older_code(node, name):
    @dataclass
    class Names:
        names: list[str] = field(default_factory=list)

    def migrate(state, version):
        return {"names": [*state["name"].split(), f"from {version}"]}

    newer = {"state_version": 3, "migrate": migrate}
    await deployed(node, name, Patch, lambda state: setattr(state, "name", "Ada King"))
    with pytest.raises(quorate.HandlerFailedError, match="Return the new state"):
        await deployed(node, name, Names, str, state_version=2, migrate=lambda *_: None)
    await deployed(node, name, Names, lambda state: state.names.append("!"), **newer)
    with pytest.raises(quorate.QuorateError, match="version 3"):
        await deployed(node, name, Patch, str, timeout=3)
    assert await deployed(node, name, Names, lambda state: state.names, **newer) == ["Ada", "King", "from 1", "!"]
