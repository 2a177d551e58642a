"""Variables and rate limits, which the whole mesh shares."""

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any, Generic

from ._fields import Duration, T, given, milliseconds, typed
from ._requests import Requests


class Variable(Generic[T]):
    """A setting that a member defines. Get one from `mesh.variable`."""

    def __init__(self, requests: Requests, name: str, of: type[T] | None) -> None:
        self.name = name
        self._requests = requests
        self._of = of

    async def get(self) -> T:
        """Return the present value."""
        reply = await self._requests.ask("variables/get", {"name": self.name})
        return typed(reply["variable"].get("value"), self._of)

    async def set(self, value: T) -> None:
        """Raises `OutOfRangeError` if the definition does not allow the value."""
        await self._requests.ask("variables/set", {"name": self.name, "value": value}, lane=("variable", self.name))

    async def suggest(self) -> T:
        """Return a value worth trying, for a variable that learns: mostly near the best one, and sometimes another."""
        reply = await self._requests.ask("variables/suggest", {"name": self.name})
        return typed(reply.get("value"), self._of)

    async def report(self, score: float, *, value: T, key: str | None = None) -> None:
        """Report a trial of `value`, with a score from 0 to 1. A `key` counts once."""
        await self._requests.ask("variables/report", given(name=self.name, score=score, key=key) | {"value": value})

    async def watch(self) -> AsyncGenerator[T, None]:
        """Yield the value, and each change."""
        async with aclosing(self._requests.loop("variables/watch", {"name": self.name})) as changes:
            async for change in changes:
                yield typed(change.get("value"), self._of)


class RateLimit:
    """One rate or budget for all processes. Get one from `mesh.rate_limit`."""

    def __init__(self, requests: Requests, limit: dict[str, Any]) -> None:
        self._requests = requests
        self._limit = limit

    async def acquire(self, tokens: int = 1, *, key: str | None = None, timeout: Duration = 60) -> None:
        """Wait for tokens, or raise `RateLimitedError`. Each `key` has the whole limit."""
        wait = milliseconds(timeout)
        fields = given(tokens=tokens, key=key, timeoutMs=wait or None, wait=wait != 0)
        # Tokens that are taken twice break no limit.
        await self._requests.ask("limits/acquire", self._limit | fields, repeat="freely")

    async def pause(self, duration: Duration) -> None:
        """Hold back all processes, as after a `Retry-After`."""
        await self._requests.ask("limits/pause", self._limit | {"ms": milliseconds(duration)}, repeat="freely")
