import json
import random
import struct
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from quorate._values import Exact, Foreign, dumps, loads
from quorate.errors import QuorateError

VECTORS = json.loads(Path(__file__).with_name("vectors.json").read_bytes())


def typed(value):
    """Return a form that is equal only if the types are the same too."""
    if isinstance(value, dict):
        return dict, frozenset(map(typed, value.items()))
    if isinstance(value, set | frozenset):
        return type(value), frozenset(map(typed, value))
    if isinstance(value, list | tuple):
        return type(value), tuple(map(typed, value))
    return repr(value)


def any_value(rng, depth=3, hashable=False):
    def some(hashable):
        return [any_value(rng, depth - 1, hashable) for _ in range(rng.randrange(4))]

    def text():
        return rng.choice(["", "7", "$date", "$object", "__proto__", "\\\ud83d", '"é😀\n'])

    zone = rng.choice([None, UTC, timezone(timedelta(seconds=-3723)), ZoneInfo("Europe/Berlin")])
    makers = [
        text,
        lambda: rng.choice([None, True, False, 0.0 if hashable else -0.0, float("inf")]),
        lambda: rng.choice([int, float])(2 ** rng.randrange(80) - rng.randrange(4)),
        lambda: struct.unpack("d", rng.randbytes(8))[0],
        lambda: rng.randbytes(rng.randrange(5)),
        lambda: datetime(2, 1, 1, tzinfo=zone) + timedelta(microseconds=rng.randrange(2**58)),
    ]
    if depth:
        makers += [lambda: tuple(some(hashable)), lambda: frozenset(some(True))]
    if depth and not hashable:
        makers += [
            lambda: some(False),
            lambda: set(some(True)),
            lambda: {text(): part for part in some(False)},
            lambda: dict(zip(some(True), some(False), strict=False)),
        ]
    return rng.choice(makers)()


@pytest.mark.parametrize("vector", VECTORS, ids=lambda vector: vector["python"])
def test_vector(vector):
    value = eval(vector["python"])
    assert dumps(value) == vector["sent"]
    assert typed(loads(vector.get("returned", vector["sent"]))) == typed(value)


def test_any_value_comes_back():
    for seed in range(2000):
        value = any_value(random.Random(seed))
        assert typed(loads(dumps(value))) == typed(value), seed
    assert loads(dumps(10**9999)) == 10**9999


def test_exact_needs_no_annotation():
    for value in 1.0, [UUID(int=1), Decimal("1.10"), date.max, -timedelta(0, 1, 1), Path("a")]:
        assert typed(loads(dumps(Exact(value)))) == typed(value)


def test_refusals_say_where_and_why():
    cycle = []
    cycle.append(cycle)
    for value, said in [
        ({"steps": [{"body": 1j}]}, r"steps\[0\].body is of the type complex"),
        ({-0.0: 1}, "key -0.0"),
        (cycle, "contains itself"),
        (10**10_000, "digits"),
        (chr(0xD83D) + chr(0xDE00), "two surrogates"),
        ({"quorate.note": {"floats": ["a"]}}, "reserved"),
        ({"quorate.note": {"type": "set"}, "quorate.value": []}, "reserved"),
        ({"quorate.note": 1, "a": 1.0}, "reserved"),
    ]:
        with pytest.raises(QuorateError, match=said) as raised:
            dumps(value)
        assert raised.value.code == "UNSUPPORTED_VALUE"


@pytest.mark.parametrize(
    ("text", "kind"),
    [
        ('{"$date":null}', Foreign),
        ('{"$map":[[{},1]]}', Foreign),
        ('{"$map":[[true,1],[1,2]]}', Foreign),
        ('{"$error":{"name":"TypeError","message":"no"}}', Exception),
    ],
)
def test_what_python_lacks_is_passed_on(text, kind):
    assert isinstance(loads(text), kind)
    assert dumps(loads(text)) == text


def test_a_change_by_typescript_beats_the_note():
    assert loads(dumps({1, 2}).replace("2", "1")) == [1, 1]
    changed = dumps(datetime(2020, 1, 1)).replace("2020", "2021", 1)
    assert loads(changed) == datetime(2021, 1, 1, tzinfo=UTC)


async def test_values_pass_through_typescript_and_storage(mesh, name):
    values = [eval(vector["python"]) for vector in VECTORS]
    for value in [*values, [any_value(random.Random(seed)) for seed in range(1000)]]:
        assert typed(await mesh.call("echo", value)) == typed(value)
        await mesh.map(name).set("key", value)
        assert typed(await mesh.map(name).get("key")) == typed(value)


@pytest.mark.slow
async def test_64_mib(mesh, name):
    value = random.Random(1).randbytes(64 * 2**20 - 5)  # Its length takes five bytes.
    await mesh.map(name).set("key", value)
    assert hash(await mesh.map(name).get("key")) == hash(value)
    assert hash(await mesh.call("echo", value)) == hash(value)
    await mesh.map(name).delete("key")
