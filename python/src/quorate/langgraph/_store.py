"""LangGraph's store. An `InMemoryStore` filters the rows that were read, so that both have the same rules."""

import math
import struct
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from itertools import takewhile
from typing import Any

from langgraph.store.base import (
    BaseStore,
    GetOp,
    IndexConfig,
    Item,
    ListNamespacesOp,
    Op,
    PutOp,
    Result,
    SearchItem,
    SearchOp,
    ensure_embeddings,
    get_text_at_path,
    validate_op_namespace,
)
from langgraph.store.memory import InMemoryStore

from .. import sync
from .._blocking import wait
from .._rows import Rows, digest, each
from ..errors import InvalidArgumentError
from ..mesh import Mesh

_Vectors = dict[str, list[float]]


def _path(namespace: Sequence[str]) -> str:
    """This only narrows a search, so it may be short."""
    return "".join(f"{digest(label)[:10]}/" for label in namespace[:16])


def _key(op: GetOp | PutOp) -> str:
    return f"i/{_path(op.namespace)}{digest(*op.namespace, op.key)}"


def _similarity(query: list[float], packed: bytes) -> float:
    if len(packed) != 4 * len(query):
        raise InvalidArgumentError("An item was indexed with vectors of another length. Put it again with this index.")
    vector = struct.unpack(f"<{len(query)}f", packed)
    norms = math.hypot(*query) * math.hypot(*vector)
    return float(sum(a * b for a, b in zip(query, vector, strict=True)) / norms) if norms else 0.0


class MeshStore(BaseStore):
    """Keeps memory across threads in the mesh: `builder.compile(store=…)`.

    It has the filters of `InMemoryStore`, and no `ttl`. A search reads all items below its namespace, so keep
    namespaces small.

    Args:
        name: The map that holds the items, and that a grant must name.
        index: As for `InMemoryStore`. With it, `search` ranks items by their similarity to its `query`.
    """

    def __init__(
        self, mesh: Mesh | sync.Mesh, *, name: str = "langgraph.python.store", index: IndexConfig | None = None
    ) -> None:
        self._rows = Rows(mesh, name)
        self.index_config = index
        self.embeddings = ensure_embeddings(index.get("embed")) if index else None

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        ops = list(ops)
        if not self.embeddings:
            return wait(self._run(ops, {}, {}))
        texts, queries = self._to_embed(ops)
        vectors = dict(zip(texts, self.embeddings.embed_documents(texts) if texts else [], strict=True))
        return wait(self._run(ops, vectors, {query: self.embeddings.embed_query(query) for query in queries}))

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        ops = list(ops)
        if not self.embeddings:
            return await self._run(ops, {}, {})
        texts, queries = self._to_embed(ops)
        vectors = dict(zip(texts, await self.embeddings.aembed_documents(texts) if texts else [], strict=True))
        return await self._run(ops, vectors, {query: await self.embeddings.aembed_query(query) for query in queries})

    def _to_embed(self, ops: list[Op]) -> tuple[list[str], set[str]]:
        texts = {text for op in ops if isinstance(op, PutOp) for text in self._texts(op)}
        return sorted(texts), {op.query for op in ops if isinstance(op, SearchOp) and op.query}

    def _texts(self, op: PutOp) -> list[str]:
        if not self.index_config or op.value is None or op.index is False:
            return []
        fields = (self.index_config.get("fields") or ["$"]) if op.index is None else op.index
        return [text for field in fields for text in get_text_at_path(dict(op.value), field)]

    async def _run(self, ops: list[Op], vectors: _Vectors, queries: _Vectors) -> list[Result]:
        for op in ops:
            validate_op_namespace(op)
        results = await each(lambda op: self._read(op, queries), ops)
        for put in {_key(op): op for op in ops if isinstance(op, PutOp)}.values():
            await self._put(put, [vectors[text] for text in self._texts(put)])
        return results

    async def _read(self, op: Op, queries: _Vectors) -> Result:
        if isinstance(op, GetOp):
            row = await self._rows.get(_key(op))
            return Item(**row["item"]) if row else None
        if isinstance(op, SearchOp):
            return await self._search(op, queries.get(op.query or ""))
        return await self._namespaces(op) if isinstance(op, ListNamespacesOp) else None

    async def _put(self, op: PutOp, vectors: list[list[float]]) -> None:
        if op.value is None:
            await self._rows.delete(_key(op))
            return
        now, namespace = datetime.now(UTC).isoformat(timespec="microseconds"), list(op.namespace)
        item = {"namespace": namespace, "key": op.key, "value": dict(op.value), "updated_at": now}
        packed = [struct.pack(f"<{len(vector)}f", *vector) for vector in vectors]
        # First, so that a crash leaves no item in a namespace that is not listed.
        listing = f"n/{_path(namespace)}{digest(*namespace)}"
        if not await self._rows.entry(listing):
            await self._rows.set(listing, namespace)
        await self._rows.update(
            _key(op),
            lambda old: {"item": {**item, "created_at": old["item"]["created_at"] if old else now}, "vectors": packed},
        )

    async def _search(self, op: SearchOp, query: list[float] | None) -> list[SearchItem]:
        stored = await self._rows.all(f"i/{_path(op.namespace_prefix)}")
        stored.sort(key=lambda row: (row.value["item"]["created_at"], row.version))
        rows: dict[str, Any] = {row.key: row.value for row in stored}
        memory = InMemoryStore()
        memory.batch([PutOp(tuple(row["item"]["namespace"]), key, row["item"]["value"]) for key, row in rows.items()])
        found = []
        for match in memory.search(tuple(op.namespace_prefix), filter=op.filter, limit=len(rows)):
            row = rows[match.key]
            scores = [] if query is None else [_similarity(query, vector) for vector in row["vectors"]]
            found.append(SearchItem(**row["item"], score=max(scores, default=None)))
        found.sort(key=lambda item: math.inf if item.score is None else -item.score)
        return found[op.offset : op.offset + op.limit]

    async def _namespaces(self, op: ListNamespacesOp) -> Result:
        prefix = next((one.path for one in op.match_conditions or () if one.match_type == "prefix"), ())
        rows = await self._rows.all(f"n/{_path(list(takewhile(lambda label: label != '*', prefix)))}")
        memory = InMemoryStore()
        memory.batch([PutOp(tuple(row.value), "", {}) for row in rows])
        return memory.batch([op])[0]
