"""Begins a step without a round trip, if the node has permitted that with the previous outcome."""

import asyncio
import hashlib
import re
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from ._link import Message
from ._work import current

EAGER_CALL = -1

_Code = Callable[..., Awaitable[Any]]
# A turn waits this long for the end of its step, so that a quick step takes one request.
_LINGER_SECONDS = 0.002


class EagerSteps:
    def __init__(self, loop: asyncio.AbstractEventLoop, run: str) -> None:
        self.permit: Message | None = None
        self._loop = loop
        self._run = run
        self._counts: dict[str, int] = {}
        self._next: asyncio.Queue[tuple[str, str, _Code, Callable[[], None]] | None] = asyncio.Queue()

    def end_turn(self, calls: list[Any], steps: Mapping[int, tuple[str, _Code]], send: Callable[[], None]) -> None:
        """Send a turn. If it has a permit and makes only one step, begin that first."""
        permit, self.permit = self.permit, None
        if permit is None:
            return send()
        self._counts.update(permit.get("counts", ()))
        call = getattr(calls[0], "json", calls[0]) if len(calls) == 1 else None
        if call is None or not _is_plain_step(call):
            self._next.put_nowait(None)
            return send()

        def send_once() -> None:
            if not timer.cancelled():
                timer.cancel()
                send()

        call["eager"] = True
        name, code = steps[call["call"]]
        key = permit.get("key") or f"{permit['prefix']}{_spelled(name)}.{self._counts.get(name, 0)}"
        timer = self._loop.call_later(_LINGER_SECONDS, send_once)
        self._next.put_nowait((name, key, code, send_once))

    def stop(self) -> None:
        self._next.put_nowait(None)

    async def perform(self) -> object:
        """The code of the invocation that comes with each permit."""
        step, task = await self._next.get(), asyncio.current_task()
        if step is None or task is None:
            return None
        name, current().key, code, send = step
        task.set_name(f"The step '{name}' of run '{self._run}'")
        task.add_done_callback(lambda _: send())
        return await code()


def _is_plain_step(call: Message) -> bool:
    """Whether the node is sure to accept the step, and has nothing to prepare for it."""
    if call["type"] != "step" or call["undo"] or "timeoutMs" in call["options"]:
        return False
    name, numbers = call["name"], (call["options"].get("retries", 0) or 1, call["options"].get("backoffMs", 1))
    has_plain_name = isinstance(name, str) and 0 < len(name) <= 100 and name.isprintable()
    return has_plain_name and all(type(number) is int and 0 < number <= 1_000_000 for number in numbers)


def _spelled(name: str) -> str:
    """As in src/work/workflows/run/core/calls.ts."""
    return (
        name if re.fullmatch(r"[\w-]{1,24}", name, re.ASCII) else f"~{hashlib.sha256(name.encode()).hexdigest()[:16]}"
    )
