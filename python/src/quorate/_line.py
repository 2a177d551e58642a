"""One WebSocket to one node (docs/protocol/clients.md). `open`, `send` and `forget` are for any thread."""

import asyncio
import json
import re
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from math import inf
from time import monotonic
from typing import Any

from websockets.exceptions import ConnectionClosed

from ._background import post
from ._lookout import Greeting, Lookout, Result
from ._uplink import Uplink

Receiver = Callable[[str | None], None]
"""Gets each frame of its request, and None when the line is lost."""

LEFT = "left"
"""Tells a request that `stays` that the client has left its line for another."""

_REPLY = re.compile(r'\{"type":"(?:item|end|error)","id":(\d+)')


class Line:
    def __init__(self, greeting: Greeting, lookout: Lookout) -> None:
        self.terms = greeting.first
        self._receivers: dict[int, Receiver] = {}
        self.is_lost = False  # Or left. It then takes no new request.
        self._staying: set[int] = set()
        self._parts: list[str] = []
        self._socket = greeting.socket
        self._lookout = lookout
        self._loop = asyncio.get_running_loop()
        self._outbox: deque[bytes] = deque()
        self._has_frames = asyncio.Event()
        self._uplink = Uplink(self._outbox)
        self._urgent: deque[bytes] = deque()
        self._renewals: deque[tuple[float, asyncio.Event]] = deque()
        self._accepted_at = greeting.at
        self._silent_beats = 0

    def open(self, id: int, frame: bytes, receiver: Receiver, *, stays: bool = False) -> bool:
        """Send a request, unless the line is lost. One that `stays` goes on after the client has left the line."""
        # In this order, a loss on the other thread is either seen here or told to the receiver.
        if stays:
            self._staying.add(id)
        self._receivers[id] = receiver
        if self.is_lost:
            self.forget(id)
            return False
        self.send(frame)
        return True

    def forget(self, id: int) -> None:
        self._receivers.pop(id, None)
        self._staying.discard(id)
        if self.is_lost and not self._staying:
            post(self._loop, self._socket.transport.abort)

    def send(self, frame: bytes) -> None:
        self._outbox.append(frame)
        post(self._loop, self._has_frames.set)

    def offer(self, token: str) -> None:
        """Send a new token ahead of the frames that wait."""
        self._renewals.append((monotonic(), asyncio.Event()))
        self._urgent.append(json.dumps({"type": "renew", "token": token}).encode())
        self._has_frames.set()

    async def answered(self) -> None:
        """Return when the node has taken the newest token, or the line is lost."""
        if self._renewals and not self.is_lost:
            await self._renewals[-1][1].wait()

    @property
    def token_seconds(self) -> float:
        """How long the token lasts. An answer may wait behind replies, and until then this is a low guess."""
        life: float = self.terms.get("expiresInMs", inf) / 1000
        return life / 8 if self._renewals else self._accepted_at + life - monotonic()

    async def run(self) -> dict[str, Any] | Greeting:
        """Carry frames, and return the problem with which the node ends the line. Raises if it just breaks.

        If the node hangs, return the greeting of another. Then call `linger`, and in the end always `close`.
        """
        try:
            self._urgent.append(b'{"type":"pulse"}')
            return await self._carry(self._lookout.during(self._read()))
        finally:
            self.is_lost = True
            for _, answer in self._renewals:
                answer.set()

    async def linger(self) -> None:
        """A silent node may only be busy. So carry frames while a request may still get its answer here."""
        for id, receiver in self._receivers.copy().items():
            if id in self._staying:
                receiver(LEFT)
            else:
                self.send(f'{{"type":"cancel","id":{id}}}'.encode())
                self.forget(id)
                receiver(None)
        if self._staying:
            with suppress(ConnectionClosed):  # The requests report it.
                await self._carry(self._read())

    def close(self) -> None:
        self._socket.transport.abort()
        for receiver in self._receivers.copy().values():
            receiver(None)

    async def _carry(self, reading: Awaitable[Result]) -> Result:
        helpers = [asyncio.create_task(self._write()), asyncio.create_task(self._listen())]
        self._has_frames.set()
        try:
            return await reading
        finally:
            for helper in helpers:
                helper.cancel()

    async def _read(self) -> dict[str, Any]:
        while True:
            text = await self._socket.recv(decode=True)
            self._silent_beats = 0
            self._lookout.on_heard()
            if text.startswith(("+", "=")):
                self._parts.append(text[1:])
                if text[0] == "+":
                    continue
                text, self._parts = "".join(self._parts), []
            # Callers decode their own replies, so a value that Python cannot hold fails only its request.
            head = _REPLY.match(text)
            frame: dict[str, Any] = {"id": int(head[1])} if head else json.loads(text)
            if head or ("id" in frame and frame["type"] in ("item", "end", "error")):
                if receiver := self._receivers.get(frame["id"]):
                    receiver(text)
            elif frame["type"] == "ready":
                self.terms = frame
                self._accepted_at, answer = self._renewals.popleft()
                answer.set()
            elif frame["type"] == "heartbeat":
                self._lookout.on_heard(is_cut_off="cutOff" in frame)
            elif frame["type"] == "mark":
                self._uplink.on_mark(monotonic())
                self._has_frames.set()
            elif frame["type"] == "error":
                return dict(frame["error"])

    def _next_message(self) -> bytes | None:
        return self._urgent.popleft() if self._urgent else self._uplink.take(monotonic())

    async def _write(self) -> None:
        with suppress(ConnectionClosed):  # The reader reports it.
            while await self._has_frames.wait():
                self._has_frames.clear()
                while frame := self._next_message():
                    await self._socket.send(frame, text=True)

    async def _listen(self) -> None:
        # Beats and not time, so that a process that was frozen first reads what has arrived.
        while self._silent_beats <= 4:
            await asyncio.sleep(self.terms["heartbeatMs"] / 2000)
            self._silent_beats += 1
        self._socket.transport.abort()
