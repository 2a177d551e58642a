"""Keys and ranged reads for the maps in which agent frameworks keep their data."""

import asyncio
import base64
import hashlib
import json
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Any, TypeVar

from . import sync
from .errors import ConflictError, InvalidArgumentError
from .maps import Entry, Map
from .mesh import Mesh

R = TypeVar("R")
Row = Entry[Any]

_AT_ONCE = 32


def digest(*texts: str) -> str:
    """Stand in a key for any texts, whatever their length and characters."""
    return base64.urlsafe_b64encode(hashlib.sha256(json.dumps(texts).encode()).digest())[:22].decode()


async def each[A, R](work: Callable[[A], Awaitable[R]], items: Sequence[A]) -> list[R]:
    """Like `gather`, within a grant's limit of open requests."""
    results: list[R] = []
    for start in range(0, len(items), _AT_ONCE):
        results += await asyncio.gather(*map(work, items[start : start + _AT_ONCE]))
    return results


class Rows(Map[Any]):
    def __init__(self, mesh: Mesh | sync.Mesh, name: str) -> None:
        if isinstance(mesh, sync.Mesh):
            mesh = mesh._inner
        if not isinstance(mesh, Mesh):
            raise InvalidArgumentError(f"A {type(mesh).__name__} is not a mesh. Pass what quorate.connect() returns.")
        super().__init__(mesh._requests, name, None)

    listed = Map[Any]._listed

    async def scan(self, prefix: str, *, after: str | None = None, page: int = 512) -> AsyncIterator[Row]:
        async for one in self.listed(prefix, after=after, page=page):
            if not one.get("omittedBytes"):
                yield Entry(one["key"], one["value"], one["version"])
            elif row := await self.entry(one["key"]):
                yield row

    async def all(self, prefix: str) -> list[Row]:
        return [row async for row in self.scan(prefix)]

    async def keys(self, prefix: str) -> list[str]:
        return [one["key"] async for one in self.listed(prefix)]

    async def first(self, prefix: str) -> Row | None:
        return await anext(self.scan(prefix, page=1), None)

    async def update(self, key: str, change: Callable[[Any], Any]) -> None:
        """Store what `change` makes of the value or of None, and try again if another writer came first."""
        while True:
            row = await self.entry(key)
            with suppress(ConflictError):
                await self.set(key, change(row.value if row else None), if_version=row.version if row else 0)
                return


def check_home(home: object) -> None:
    if home not in (None, "byKey"):
        raise InvalidArgumentError(f"home cannot be {home!r}. Pass 'byKey', and name the home in each id.")


def rows_in_home(mesh: Mesh | sync.Mesh, name: str, id: str) -> Rows:
    """Return the map `zone/HOME/NAME` for the id `HOME/…`. Its requests fail if there is no such home."""
    rows = Rows(mesh, f"zone/{id.partition('/')[0]}/{name}")
    rows._where["inHome"] = True
    return rows
