"""Long values are rows that never change: one with all bytes, and a chain of differences under the same prefix."""

import secrets
import threading
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, TypeAlias

from .._rows import Rows, digest
from ..errors import NotFoundError
from ._delta import Piece, assemble, difference, weight

# The serializer's `type`, and either the `data`, or its `size` and the `key` of its row.
Ref: TypeAlias = dict[str, Any]
_Links: TypeAlias = dict[str, Any]

_CACHED_BYTES = 32 * 2**20


def chain_of(key: str) -> str:
    return key[: key.rindex("/") + 1]


def anchor_of(key: str) -> str:
    """Return the digest of the checkpoint on which the row's writer has relied."""
    return key.rpartition(".")[2]


class Chains:
    def __init__(self, rows: Rows) -> None:
        self._rows = rows
        self._cache: dict[str, tuple[_Links, int]] = {}
        self._cached_bytes = 0
        self._lock = threading.Lock()

    async def load(self, ref: Ref) -> tuple[str, bytes]:
        if "key" not in ref:
            return ref["type"], ref["data"]
        return ref["type"], assemble(ref["size"], _pieces(await self._links(ref["key"]), ref["key"]))

    async def save(self, thread: str, anchor: str, value: Ref, base: Ref | None) -> Ref:
        data = value["data"]
        chain = f"v/{thread}{secrets.token_urlsafe(12)}/"
        links: _Links = {}
        link: dict[str, Any] = {"pieces": [data], "base": None, "weight": weight([data])}
        if base:
            with suppress(NotFoundError):  # The base was just deleted, so the value is stored whole.
                known = await self._links(base["key"])
                old = assemble(base["size"], _pieces(known, base["key"]))
                if old == data:
                    return {**base, "type": value["type"]}
                pieces = difference(old, data)
                total = known[base["key"]]["weight"] + weight(pieces)
                # A reader loads the whole chain, so that must stay in proportion to the value.
                if weight(pieces) < len(data) and total < 3 * len(data):
                    chain, links = chain_of(base["key"]), known
                    link = {"pieces": pieces, "base": base["key"], "weight": total}
        key = f"{chain}{secrets.token_urlsafe(9)}.{digest(anchor)}"
        await self._rows.set(key, link)
        self._remember(chain, {**links, key: link})
        return {"type": value["type"], "size": len(data), "key": key}

    async def _links(self, key: str) -> _Links:
        chain = chain_of(key)
        with suppress(NotFoundError):  # Another process has added to the chain.
            links, _ = self._cache.get(chain, ({}, 0))
            list(_pieces(links, key))
            return links
        links = {row.key: row.value async for row in self._rows.scan(chain)}
        self._remember(chain, links)
        return links

    def _remember(self, chain: str, links: _Links) -> None:
        size = 200 + sum(weight(link["pieces"]) for link in links.values())
        with self._lock:
            self._cached_bytes += size - self._cache.pop(chain, ({}, 0))[1]
            self._cache[chain] = links, size
            while self._cached_bytes > _CACHED_BYTES and len(self._cache) > 1:
                self._cached_bytes -= self._cache.pop(next(iter(self._cache)))[1]


def _pieces(links: _Links, key: str) -> Iterator[list[Piece]]:
    for _ in links:  # Bounded, since a client may have written a circle.
        if key not in links:
            break
        yield links[key]["pieces"]
        if not (key := links[key]["base"]):
            return
    raise NotFoundError("A value of this checkpoint has been deleted. Read the thread again, or delete it.")
