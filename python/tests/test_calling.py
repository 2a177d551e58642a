import asyncio
from dataclasses import dataclass

import pytest

import quorate


@dataclass
class Point:
    x: int
    y: int


async def test_map(mesh, name):
    points = mesh.map(name, Point)
    assert await points.get("a") is None
    version = await points.set("a", Point(1, 2), if_version=0)
    assert [entry async for entry in points.entries()] == [quorate.Entry("a", Point(1, 2), version)]
    with pytest.raises(quorate.ConflictError):
        await points.set("a", Point(0, 0), if_version=0)
    changes = points.watch("a")
    assert (await anext(changes)).value == Point(1, 2)
    await points.set("ab", Point(0, 0))
    assert await asyncio.gather(points.delete("a"), points.delete("a")) == [True, False]
    assert (await anext(changes)).deleted
