"""Locks that hold across the mesh."""

import asyncio
from concurrent.futures import Future
from contextlib import nullcontext, suppress
from math import inf
from time import monotonic
from typing import Any, Self

from ._background import post, spawn
from ._connection import log
from ._fields import Duration, given, milliseconds, seconds
from ._requests import Requests
from .errors import GrantLostError, InvalidArgumentError, QuorateError, TimedOutError

_LONGEST_WAIT = 3600


class Lock:
    """Held within `async with`. If it is lost, the block is cancelled, and raises `GrantLostError`."""

    token: int
    """The fencing token, higher than that of every earlier holder."""

    def __init__(self, requests: Requests, name: str, timeout: Duration | None, lease: Duration) -> None:
        self.name = name
        self._requests = requests
        self._timeout = inf if timeout is None else seconds(timeout)
        self._lease_seconds = seconds(lease)
        self._lease: str | None = None
        self._until = -inf
        self._error: QuorateError | None = None
        self._keeper: Future[None] | None = None
        self._holder: asyncio.Task[Any] | None = None
        self._has_interrupted = False

    @property
    def held(self) -> bool:
        """Whether the lease still runs."""
        return monotonic() < self._until

    def check(self) -> None:
        """Raise `GrantLostError` unless the lock is held. For code that blocks, and so cannot be cancelled."""
        if not self.held:
            reason = self._error.reason if isinstance(self._error, GrantLostError) else "expired"
            text = f"The lock '{self.name}' is lost, so another process may have it. Acquire it again."
            raise GrantLostError(text, {"name": self.name, "reason": reason}) from self._error

    async def __aenter__(self) -> Self:
        if self._keeper:
            raise InvalidArgumentError("This lock object has been used. Call mesh.lock() for each block.")
        acquired: Future[None] = Future()
        acquired.set_running_or_notify_cancel()
        self._keeper = spawn(self._keep(acquired, asyncio.get_running_loop()))
        try:
            await asyncio.wrap_future(acquired)
            self.check()
        except BaseException:
            self._keeper.cancel()
            spawn(self._release())
            raise
        self._holder = asyncio.current_task()
        return self

    async def __aexit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        holder, self._holder = self._holder, None
        is_only_ours = self._has_interrupted and holder and holder.uncancel() == 0
        if self._keeper:
            self._keeper.cancel()
        was_held = await asyncio.shield(asyncio.wrap_future(spawn(self._release())))
        if not was_held and (error is None or (is_only_ours and isinstance(error, asyncio.CancelledError))):
            self.check()

    async def _keep(self, acquired: Future[None], home: asyncio.AbstractEventLoop) -> None:
        try:
            await self._acquire()
        except Exception as error:
            acquired.set_exception(error)
            return
        acquired.set_result(None)
        while self.held:
            await asyncio.sleep(max(0.02, (self._until - monotonic()) / 3))
            try:
                await self._renew(max(0, self._until - monotonic()))
            except QuorateError as error:
                self._error = error
                if isinstance(error, GrantLostError):
                    self._until = -inf
        post(home, self._interrupt)

    async def _acquire(self) -> None:
        deadline = monotonic() + self._timeout
        while self._lease is None:
            asked = monotonic()
            wait = max(0, min(deadline - asked, _LONGEST_WAIT))
            fields = given(
                name=self.name, leaseMs=milliseconds(self._lease_seconds), timeoutMs=milliseconds(wait or None)
            )
            with suppress(TimedOutError) if wait == _LONGEST_WAIT else nullcontext():
                grant = await self._requests.ask("lock/acquire", {**fields, "wait": wait > 0}, repeat="freely")
                self._lease, self.token = grant["lease"], grant["token"]
                self._until = asked + grant["expiresInMs"] / 1000
        # A lease counts from its request, since nobody knows how long the reply took. So a wait uses it up.
        if self._until - monotonic() < self._lease_seconds * 0.9:
            await self._renew(self._lease_seconds)

    async def _renew(self, timeout: float) -> None:
        asked = monotonic()
        reply = await self._requests.ask("leases/renew", {"lease": self._lease}, repeat="freely", timeout=timeout)
        self._until = asked + reply["expiresInMs"] / 1000

    async def _release(self) -> bool:
        """Return whether the lock was held until now."""
        left, self._until = self._until - monotonic(), -inf
        if left > 0:
            try:
                await self._requests.ask("leases/release", {"lease": self._lease}, repeat="freely", timeout=left)
            except GrantLostError as error:
                self._error = error
                return False
            except QuorateError as error:
                log.warning("The lock '%s' stays taken until its lease ends: %s", self.name, error)
        return left > 0

    def _interrupt(self) -> None:
        if self._holder:
            self._has_interrupted = self._holder.cancel()
