"""The locks and variables of a flow. Each of their calls is in the journal."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Generic

from .._fields import Duration, T, given, milliseconds, typed
from ._run import Run


@dataclass(frozen=True)
class RunLock:
    """A lock or permit of a run. Its fencing token is higher than every earlier holder's, and the same in a replay."""

    name: str
    token: int


@asynccontextmanager
async def holding(run: Run, kind: str, name: str, timeout: Duration | None, **terms: object) -> AsyncIterator[RunLock]:
    wait = milliseconds(timeout)
    number, token = run.begin_wait(kind, name=name, options=given(timeoutMs=wait or None, wait=wait != 0, **terms))
    lock = RunLock(name, await token)
    try:
        yield lock
    finally:
        await run.call("release", lock=number)[1]


class FlowVariable(Generic[T]):
    """A variable in a run. A replay reads what the first execution has read. Get one from `flow.variable`."""

    def __init__(self, run: Run, name: str, of: type[T] | None) -> None:
        self.name = name
        self._run = run
        self._of = of

    async def get(self) -> T:
        """Return the value. For a variable that learns, that is the best one so far."""
        return typed(await self._run.call("get", name=self.name)[1], self._of)

    async def suggest(self) -> T:
        """Return a value worth trying."""
        return typed(await self._run.call("suggest", name=self.name)[1], self._of)

    async def report(self, score: float, *, value: T) -> None:
        """Add a trial of this agent or run, with a score from 0 to 1. It counts once."""
        await self._run.call("report", name=self.name, score=score, value=value)[1]
