"""LangGraph's checkpointer. `_threads` has the layout of its rows."""

import asyncio
import copy
import re
from collections.abc import AsyncIterator, Iterator, Sequence
from datetime import datetime
from time import time
from typing import Any, Literal, Self

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import (
    WRITES_IDX_MAP,
    BaseCheckpointSaver,
    ChannelVersions,
    Checkpoint,
    CheckpointMetadata,
    CheckpointTuple,
    get_checkpoint_id,
    get_checkpoint_metadata,
    writes_sort_key,
)
from langgraph.checkpoint.serde.base import SerializerProtocol

from .. import sync
from .._blocking import wait
from .._rows import Row, Rows, check_home, digest, each, rows_in_home
from ..errors import ConflictError, InvalidArgumentError, NotFoundError
from ..mesh import Mesh
from ._chains import Ref
from ._threads import Threads, checkpoint_key, namespace_key, thread_key, writes_key

_TIME_BASED = re.compile(r"[\da-f]{8}-[\da-f]{4}-6[\da-f]{3}-")
_MAX_CLOCK_WAIT = 5


def _place(config: RunnableConfig) -> tuple[str, str]:
    fields = config.get("configurable", {})
    if fields.get("thread_id") is None:
        raise InvalidArgumentError("The config names no thread. Pass {'configurable': {'thread_id': ...}}.")
    return thread_key(fields["thread_id"]), fields.get("checkpoint_ns") or ""


def _config(thread_id: object, namespace: str, checkpoint_id: str) -> RunnableConfig:
    return {"configurable": {"thread_id": thread_id, "checkpoint_ns": namespace, "checkpoint_id": checkpoint_id}}


def _thread_in(config: RunnableConfig | None) -> object:
    return config.get("configurable", {}).get("thread_id") if config else None


def _ids(ids: Sequence[str]) -> set[str]:
    if isinstance(ids, str):
        raise InvalidArgumentError(f"Each letter of this text would count as an id. Pass [{ids!r}].")
    return set(map(str, ids))


class MeshSaver(BaseCheckpointSaver[int]):
    """Keeps a graph's threads in the mesh, for `invoke` and `ainvoke`: `builder.compile(checkpointer=…)`.

    It takes the asynchronous or the blocking client, and passes `langgraph-checkpoint-conformance`. A checkpoint
    appears whole or not at all. Of a long value it stores only the changed bytes, unless `serde` encrypts them. Delta
    channels work, but the beta transcript channels do not. A host whose clock is up to 5 s behind the last checkpoint
    waits. Beyond that, its turn raises `ConflictError`.

    `prune` keeps the newest checkpoint of the graph and of each subgraph call, and those that delta channels need.
    Graphs may run meanwhile. Pruning, deleting and copying are not atomic, so repeat them after a crash.
    `delete_for_runs` reads all threads, and also deletes writes that a delta channel needs.

    To confine a client to its own threads, let it `read` and `write` one map, `name`. `MeshStore` and `MeshSession`
    can share the map. Each value must fit into a map entry and into the grant's `maxBytes`, where a checkpoint's bytes
    count a third more.

    Args:
        name: The map that holds the threads, and that a grant must name.
        home: With `"byKey"`, each thread is kept in the home that begins its id, as in `shop-7/ada`, and goes on there
            while that is cut off. Its map is `zone/HOME/NAME`. Listing needs a thread then, and `delete_for_runs` is
            refused. Threads that were stored without this option stay with a checkpointer that lacks it.
        serde: Default: LangGraph's serializer, without pickle.
    """

    def __init__(
        self,
        mesh: Mesh | sync.Mesh,
        *,
        name: str = "langgraph.python.checkpoints",
        home: Literal["byKey"] | None = None,
        serde: SerializerProtocol | None = None,
    ) -> None:
        super().__init__(serde=serde)
        self._rows = Rows(mesh, name)
        self._threads = Threads(self._rows)
        check_home(home)
        self._mesh = mesh
        self._homes: dict[str, tuple[Rows, Threads]] | None = {} if home else None

    def _of(self, thread_id: object) -> Self:
        """Return a checkpointer that has only the map of this thread."""
        if self._homes is None:
            return self
        if thread_id is None:
            raise InvalidArgumentError(
                "A checkpointer with a home cannot read all threads. Name a thread, or use one for a single home, "
                "with name='zone/HOME/NAME'."
            )
        rows = rows_in_home(self._mesh, self._rows.name, str(thread_id))
        # A new copy each time, since LangGraph may replace `serde`.
        one = copy.copy(self)
        one._homes = None
        one._rows, one._threads = self._homes.setdefault(rows.name, (rows, Threads(rows)))
        return one

    async def aget_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        place, wanted = _place(config), get_checkpoint_id(config)
        one = self._of(_thread_in(config))
        key = checkpoint_key(*place, wanted) if wanted else namespace_key(*place)
        while row := await (one._rows.entry(key) if wanted else one._rows.first(key)):
            if found := await one._load(row):
                # The next id comes from this host's clock, and must be greater.
                ahead = datetime.fromisoformat(found.checkpoint["ts"]).timestamp() - time()
                if 0 < ahead <= _MAX_CLOCK_WAIT:
                    await asyncio.sleep(ahead + 0.002)
                return found
        return None

    async def alist(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> AsyncIterator[CheckpointTuple]:
        one = self._of(_thread_in(config))
        for row in await one._find(config, filter, before, limit):
            if found := await one._load(row):
                yield found

    async def aput(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        (thread, namespace), own, parent_id = _place(config), checkpoint["id"], get_checkpoint_id(config)
        if parent_id and own < parent_id and _TIME_BASED.match(own) and _TIME_BASED.match(parent_id):
            raise ConflictError(
                f"The checkpoint {own} was not stored: it is dated before its parent {parent_id}, so the thread would "
                "lose it. Set the clocks of your hosts right, and invoke the graph again."
            )
        thread_id, values = config["configurable"]["thread_id"], checkpoint["channel_values"]
        channels = [*values]
        # Before the first wait, since the graph's next step may change these objects.
        changed = {name: self._encode(values[name]) for name in channels if name in new_versions}
        row = {
            "thread": str(thread_id),
            "namespace": namespace,
            "id": own,
            "parent": parent_id,
            "checkpoint": self._encode({**checkpoint, "channel_values": {}}),
            "metadata": self._encode(get_checkpoint_metadata(config, metadata)),
        }
        one = self._of(thread_id)
        parent = await one._rows.entry(checkpoint_key(thread, namespace, parent_id)) if parent_id else None
        versions = self._decode(parent, "checkpoint")["channel_versions"] if parent else {}
        same = frozenset(name for name, _ in versions.items() & checkpoint["channel_versions"].items())

        def encode(index: int) -> Ref:
            return changed.get(channels[index]) or self._encode(values[channels[index]])

        async def write(refs: Sequence[Ref]) -> None:
            pairs = [[name, ref] for name, ref in zip(channels, refs, strict=True)]
            await one._rows.set(checkpoint_key(thread, namespace, own), {**row, "values": pairs})

        await one._threads.commit(thread, parent, channels, encode, write, same.difference(changed))
        return _config(thread_id, namespace, own)

    async def aput_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        thread, namespace = _place(config)
        key = writes_key(checkpoint_key(thread, namespace, config["configurable"]["checkpoint_id"])) + digest(task_id)
        channels, values = [name for name, _ in writes], [self._encode(value) for _, value in writes]
        written: set[str] = set()
        one = self._of(_thread_in(config))

        async def write(refs: Sequence[Ref]) -> None:
            def merge(present: Any) -> Any:
                slots = {slot: (name, ref) for slot, name, ref in present["values"]} if present else {}
                for index, name in enumerate(channels):
                    slot = WRITES_IDX_MAP.get(name, index)
                    # The first result of a task stays, but the latest error, interrupt or answer.
                    if slot < 0 or slot not in slots or slots[slot][1].get("key") in written:
                        slots[slot] = name, refs[index]
                return {"task": task_id, "path": task_path, "values": [[slot, *slots[slot]] for slot in sorted(slots)]}

            await one._rows.update(key, merge)
            written.update(ref["key"] for ref in refs if "key" in ref)

        await one._threads.commit(thread, None, channels, values.__getitem__, write)

    async def adelete_thread(self, thread_id: str) -> None:
        thread, one = thread_key(thread_id), self._of(thread_id)
        # Also those whose checkpoint was never stored.
        await each(one._rows.delete, await one._rows.keys(f"w/{thread}"))
        await one._threads.delete(thread, await one._rows.keys(f"c/{thread}"))

    async def adelete_for_runs(self, run_ids: Sequence[str]) -> None:
        if not (runs := _ids(run_ids)):
            return
        doomed: dict[str, list[str]] = {}
        async for row in self._of(None)._rows.scan("c/"):
            if (run := self._decode(row, "metadata").get("run_id")) and str(run) in runs:
                doomed.setdefault(thread_key(row.value["thread"]), []).append(row.key)
        for thread, keys in doomed.items():
            await self._threads.delete(thread, keys)

    async def acopy_thread(self, source_thread_id: str, target_thread_id: str) -> None:
        source = self._of(source_thread_id)
        for row in reversed(await source._find({"configurable": {"thread_id": source_thread_id}})):
            if found := await source._load(row):
                parent = _config(target_thread_id, row.value["namespace"], row.value["parent"])
                made = await self.aput(parent, found.checkpoint, found.metadata, found.checkpoint["channel_versions"])
                for task in await source._tasks(row):
                    # Regular writes first, since their position is their slot.
                    slots = sorted(task["values"], key=lambda one: one[0] < 0)
                    writes = [(name, await source._value(ref)) for _, name, ref in slots]
                    await self.aput_writes(made, writes, task["task"], task["path"])

    async def aprune(self, thread_ids: Sequence[str], *, strategy: str = "keep_latest") -> None:
        if strategy not in ("keep_latest", "delete"):
            raise InvalidArgumentError(f"There is no strategy {strategy!r}. Use 'keep_latest' or 'delete'.")
        for thread_id in _ids(thread_ids):
            one = self._of(thread_id)
            await (self.adelete_thread(thread_id) if strategy == "delete" else one._keep_latest(thread_key(thread_id)))

    async def _keep_latest(self, thread: str) -> None:
        doomed = {(row.value["namespace"], row.value["id"]): row for row in await self._rows.all(f"c/{thread}")}
        for namespace, kept in dict(reversed(doomed)).items():
            # A delta channel is rebuilt from the writes since its last snapshot.
            unseeded = set(self._decode(doomed[namespace, kept], "metadata").get("counters_since_delta_snapshot") or ())
            while row := doomed.pop((namespace, kept), None):
                unseeded -= {name for name, _ in row.value["values"]}
                kept = row.value["parent"] if unseeded else None
        await self._threads.delete(thread, [row.key for row in doomed.values()])

    async def _find(
        self,
        config: RunnableConfig | None,
        filter: dict[str, Any] | None = None,
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> Sequence[Row]:
        if limit is not None and limit <= 0:
            return []
        fields = config.get("configurable", {}) if config else {}
        thread = "" if fields.get("thread_id") is None else thread_key(fields["thread_id"])
        namespace, wanted = fields.get("checkpoint_ns"), fields.get("checkpoint_id")
        end = get_checkpoint_id(before) if before else None
        prefix, after, enough = f"c/{thread}", None, None
        if thread and namespace is not None:  # Only then are the rows in the order of their ids.
            prefix = checkpoint_key(thread, namespace, wanted) if wanted else namespace_key(thread, namespace)
            after, enough = checkpoint_key(thread, namespace, end) if end and not wanted else None, limit
        found = []
        async for row in self._rows.scan(prefix, after=after, page=8):
            own = row.value["id"]
            if namespace not in (None, row.value["namespace"]) or (wanted and own != wanted) or (end and own >= end):
                continue
            metadata = self._decode(row, "metadata")
            if all(metadata.get(name) == value for name, value in (filter or {}).items()):
                found.append(row)
                if len(found) == enough:
                    break
        return sorted(found, key=lambda row: row.value["id"], reverse=True)[:limit]

    async def _load(self, row: Row) -> CheckpointTuple | None:
        """Return None if the checkpoint has been deleted meanwhile."""
        saved, tasks = row.value, await self._tasks(row)
        try:
            values = {name: await self._value(ref) for name, ref in saved["values"]}
            writes = [(task["task"], name, await self._value(ref)) for task in tasks for _, name, ref in task["values"]]
        except NotFoundError:
            present = await self._rows.entry(row.key)
            if present == row and await self._tasks(row) == tasks:
                raise
            return await self._load(present) if present else None
        return CheckpointTuple(
            _config(saved["thread"], saved["namespace"], saved["id"]),
            self._decode(row, "checkpoint") | {"channel_values": values},
            self._decode(row, "metadata"),
            _config(saved["thread"], saved["namespace"], saved["parent"]) if saved["parent"] else None,
            writes,
        )

    async def _tasks(self, checkpoint: Row) -> Sequence[Any]:
        tasks = [row.value async for row in self._rows.scan(writes_key(checkpoint.key))]
        return sorted(tasks, key=lambda task: writes_sort_key(task["path"], task["task"]))

    async def _value(self, ref: Ref) -> Any:
        return self.serde.loads_typed(await self._threads.chains.load(ref))

    def _encode(self, value: object) -> Ref:
        kind, data = self.serde.dumps_typed(value)
        return {"type": kind, "data": bytes(data)}

    def _decode(self, row: Row, field: str) -> Any:
        return self.serde.loads_typed((row.value[field]["type"], row.value[field]["data"]))

    def get_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        return wait(self.aget_tuple(config))

    def list(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> Iterator[CheckpointTuple]:
        one = self._of(_thread_in(config))
        for row in wait(one._find(config, filter, before, limit)):
            if found := wait(one._load(row)):
                yield found

    def put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        return wait(self.aput(config, checkpoint, metadata, new_versions))

    def put_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        wait(self.aput_writes(config, writes, task_id, task_path))

    def delete_thread(self, thread_id: str) -> None:
        wait(self.adelete_thread(thread_id))

    def delete_for_runs(self, run_ids: Sequence[str]) -> None:
        wait(self.adelete_for_runs(run_ids))

    def copy_thread(self, source_thread_id: str, target_thread_id: str) -> None:
        wait(self.acopy_thread(source_thread_id, target_thread_id))

    def prune(self, thread_ids: Sequence[str], *, strategy: str = "keep_latest") -> None:
        wait(self.aprune(thread_ids, strategy=strategy))
