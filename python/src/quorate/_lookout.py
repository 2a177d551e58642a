"""Finds another node while a client's own is silent (docs/protocol/clients.md).

Silence alone cannot tell a hung node from a busy one or from a bad link. So the client keeps its line until another
gateway has answered a new one, and its own has not. A node that says that it is cut off counts as silent.
"""

import asyncio
import json
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from dataclasses import dataclass
from itertools import cycle
from time import monotonic
from typing import Any, TypeVar

from websockets.asyncio.client import ClientConnection
from websockets.exceptions import WebSocketException

from ._dialing import Dialer
from .errors import QuorateError

Result = TypeVar("Result")

ATTEMPT_SECONDS = 10
_FIRST_PULSE_MS = 2000  # Until a node has stated its own.
# In quarters of a pulse. Beats and not time, so that a process that was frozen first reads what has arrived.
_SCOUT, _LEAVE, _LONGEST_PAUSE = 7, 9, 80


def _is_round(beat: int) -> bool:
    """Rounds become rarer, so that scouts do not keep a struggling mesh down."""
    return beat in (_SCOUT, _LEAVE, 20, 40) or beat % _LONGEST_PAUSE == 0


@dataclass
class Greeting:
    """A new socket, the token that has opened it, and the node's first frame."""

    socket: ClientConnection
    token: str | None
    first: dict[str, Any]
    at: float


async def greeted(dialing: Awaitable[ClientConnection], token: str | None) -> Greeting:
    async with asyncio.timeout(ATTEMPT_SECONDS):
        socket = await dialing
    try:
        async with asyncio.timeout(ATTEMPT_SECONDS):
            return Greeting(socket, token, json.loads(await socket.recv()), monotonic())
    except BaseException:
        socket.transport.abort()
        raise


class Lookout:
    def __init__(
        self, dialer: Dialer, token: Callable[[], str | None], terms: dict[str, Any], is_anchored: Callable[[], bool]
    ) -> None:
        self._is_anchored = is_anchored
        self._dialer = dialer
        self._token = token
        self._terms = terms
        self._silent_beats = 0
        self._is_cut_off = False
        self._scouts: list[asyncio.Task[None]] = []
        self._found: list[tuple[int, Greeting]] = []

    def on_heard(self, *, is_cut_off: bool | None = None) -> None:
        """Call it for each message. Only some say whether the node is cut off."""
        if is_cut_off is not None:
            self._is_cut_off = is_cut_off
        if self._is_cut_off:  # Such a node has had its time already, so the next beat sends scouts.
            self._silent_beats = max(self._silent_beats, _SCOUT - 1)
        else:
            self._recall()

    def _recall(self) -> None:
        self._silent_beats = 0
        while self._scouts:
            self._scouts.pop().cancel()
        while self._found:
            self._found.pop()[1].socket.transport.abort()

    async def during(self, work: Coroutine[Any, Any, Result]) -> Result | Greeting:
        """Return the result of the work, or cancel it and return the greeting of another node."""
        task = asyncio.create_task(work)
        others = cycle(range(1, max(2, self._dialer.size)))
        try:
            while True:
                await asyncio.wait([task], timeout=self._terms.get("pulseMs", _FIRST_PULSE_MS) / 4000)
                if task.done():
                    return task.result()
                if self._is_anchored():
                    self._recall()
                self._silent_beats += 1
                if self._silent_beats >= _LEAVE and self._found:
                    ahead, greeting = self._found.pop()
                    self._dialer.skip(ahead)
                    return greeting
                if _is_round(self._silent_beats):
                    # Behind a load balancer, the client's own address leads to other nodes too.
                    self._scouts += [asyncio.create_task(self._scout(ahead)) for ahead in (0, next(others))]
        finally:
            self._recall()
            if task.cancel():
                await asyncio.wait([task])

    async def _scout(self, ahead: int) -> None:
        # A scout that fails has found nothing. The client reports the failure of its own line.
        with suppress(OSError, ValueError, WebSocketException, QuorateError):
            token = self._token()
            greeting = await greeted(self._dialer.scout(token, ahead), token)
            if greeting.first.get("type") != "ready" or greeting.first.get("cutOff"):
                return greeting.socket.transport.abort()
            self._found.append((ahead, greeting))
            if "gateway" in self._terms and greeting.first.get("gateway") == self._terms["gateway"]:
                self.on_heard(is_cut_off=False)
