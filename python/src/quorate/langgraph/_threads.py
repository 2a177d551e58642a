"""The rows of threads, and how writers and deleters keep out of each other's way without a lock.

    c/THREAD/NAMESPACE/ID        a checkpoint, newest first
    w/THREAD/NAMESPACE/ID/TASK   the writes of a task
    v/THREAD/CHAIN/ROW.ANCHOR    long values, which are stored before the row that refers to them

A writer relies on a stored checkpoint, its anchor, and looks afterwards whether that still exists. A deleter removes
checkpoints, and looks afterwards which values are in use. So at least one of them sees the other.
"""

from collections.abc import Awaitable, Callable

from .._rows import Row, Rows, digest, each
from ._chains import Chains, Ref, anchor_of, chain_of

_INLINE_BYTES = 512


def thread_key(thread_id: object) -> str:
    return f"{digest(str(thread_id))}/"


def namespace_key(thread: str, namespace: str) -> str:
    return f"c/{thread}{digest(namespace)}/"


def checkpoint_key(thread: str, namespace: str, checkpoint_id: str) -> str:
    data = checkpoint_id.encode(errors="surrogatepass")
    descending = bytes(255 - byte for byte in data[:64]).hex()
    return f"{namespace_key(thread, namespace)}{descending}~{digest(checkpoint_id) if len(data) > 64 else ''}"


def writes_key(checkpoint: str) -> str:
    return f"w{checkpoint[1:]}/"


class Threads:
    def __init__(self, rows: Rows) -> None:
        self._rows = rows
        self.chains = Chains(rows)

    async def commit(
        self,
        thread: str,
        anchor: Row | None,
        channels: list[str],
        encode: Callable[[int], Ref],
        write: Callable[[list[Ref]], Awaitable[object]],
        unchanged: frozenset[str] = frozenset(),
    ) -> None:
        """Store the long ones among the values of these channels, and then `write` the row that has them all."""
        before: dict[str, Ref] = dict(anchor.value["values"]) if anchor else {}
        refs = [before[name] if name in unchanged and name in before else encode(i) for i, name in enumerate(channels)]
        long = [i for i, ref in enumerate(refs) if len(ref.get("data", b"")) > _INLINE_BYTES]
        if long and not anchor:
            anchor = await self._rows.first(namespace_key(thread, ""))
        if anchor:
            bases = {name: ref for name, ref in anchor.value["values"] if "key" in ref}
            # A subgraph gets the messages of its caller in a channel of another name.
            largest = max(bases.values(), key=lambda ref: ref["size"], default=None)
            for i in long:
                base = bases.get(channels[i], largest)
                is_similar = base and base["size"] < 3 * len(refs[i]["data"])
                refs[i] = await self.chains.save(thread, anchor.key, refs[i], base if is_similar else None)
        await write(refs)
        if anchor and any("key" in ref for ref in refs) and not await self._rows.entry(anchor.key):
            await write([encode(i) for i in range(len(channels))])

    async def delete(self, thread: str, checkpoints: list[str]) -> None:
        """Delete checkpoints with their writes, oldest first, and then the values that nothing needs."""
        rows = self._rows
        doomed = set(map(writes_key, checkpoints))
        await each(rows.delete, [key for key in await rows.keys(f"w/{thread}") if key[: key.rindex("/") + 1] in doomed])
        await each(rows.delete, sorted(checkpoints, reverse=True))
        values = await rows.keys(f"v/{thread}")
        living = await rows.all(f"c/{thread}")
        anchors = {digest(row.key) for row in living}
        # Listed twice: a writer may have finished, and lost its anchor, between the pages of the first list.
        users = living + await rows.all(f"c/{thread}") + await rows.all(f"w/{thread}")
        needed = {chain_of(ref["key"]) for row in users for *_, ref in row.value["values"] if "key" in ref}
        needed |= {chain_of(key) for key in values if anchor_of(key) in anchors}
        await each(rows.delete, [key for key in values if chain_of(key) not in needed])
