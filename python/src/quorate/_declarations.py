"""Variables and breakers live in a node's memory, so each new line begins with their definitions."""

import asyncio
import threading
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any

from ._background import spawn
from ._connection import log
from ._line import Line
from ._requests import Requests, _ids
from ._values import dumps, loads
from .errors import InvalidArgumentError, QuorateError, from_problem

_RETRY_SECONDS = 5


@dataclass
class _Sent:
    line: Line
    id: int = field(default_factory=lambda: next(_ids))
    reply: Future[Any] = field(default_factory=Future)
    """The first frame of the node, or None if the line was lost."""


class Declaration:
    """A request that is open on every line. Any thread may use it."""

    def __init__(self, requests: Requests, route: str) -> None:
        self._requests = requests
        self._route = route
        self._fields = ""
        self._sent: _Sent | None = None
        self._refusal = ""
        self._lock = threading.RLock()

    def change(self, fields: str) -> None:
        with self._lock:
            if fields == self._fields:
                return
            self._fields, former, self._sent = fields, self._sent, None
            self.send_now()
        if former:
            former.line.send(dumps({"type": "cancel", "id": former.id}).encode())

    async def accepted(self) -> Any:
        """Return the reply of the present node, or raise its refusal."""
        while True:
            await self._requests.connected()
            if (sent := self.send_now()) and (frame := await asyncio.wrap_future(sent.reply)):
                if frame["type"] == "error":
                    raise from_problem(frame["error"])
                return frame["value"]

    def send_now(self) -> _Sent | None:
        line = self._requests.connection.line
        return self.send(line) if line and not line.is_lost else None

    def send(self, line: Line) -> _Sent:
        with self._lock:
            if self._sent and self._sent.line is line:
                return self._sent
            sent = self._sent = _Sent(line)
            sent.reply.set_running_or_notify_cancel()  # So that no waiter cancels it for the others.
            frame = f'{{"type":"request","id":{sent.id},"op":"{self._route}","args":{self._fields}}}'
            if not line.open(sent.id, frame.encode(), lambda text: self._receive(sent, text and loads(text))):
                self._receive(sent, None)
            return sent

    def _receive(self, sent: _Sent, frame: Any) -> None:
        with self._lock:
            if not sent.reply.done():
                sent.reply.set_result(frame)
        if frame and frame["type"] == "error":
            sent.line.forget(sent.id)
            if sent is self._sent:
                self._on_refusal(sent, from_problem(frame["error"]))

    def _on_refusal(self, sent: _Sent, error: QuorateError) -> None:
        if str(error) != self._refusal:
            self._refusal = str(error)
            log.error("The node has refused %s %s: %s", self._route, self._fields, error)
        # A conflict ends with a deploy, and a limit when the node notices a lost line.
        if not isinstance(error, InvalidArgumentError):
            spawn(self._retry(sent))

    async def _retry(self, refused: _Sent) -> None:
        await asyncio.sleep(_RETRY_SECONDS)
        with self._lock:
            if self._sent is refused:
                self._sent = None
                self.send_now()


class Declarations:
    def __init__(self, requests: Requests) -> None:
        self._requests = requests
        self._all: dict[tuple[str, str], Declaration] = {}
        self._lock = threading.Lock()
        requests.connection.greeters.append(self._greet)

    def declare(self, route: str, name: dict[str, Any], terms: dict[str, Any]) -> Declaration:
        """Define a thing, or replace the terms that this connection has given it."""
        key, fields = (route, dumps(name)), dumps(name | terms)
        with self._lock:
            declaration = self._all.setdefault(key, Declaration(self._requests, route))
            declaration.change(fields)
        return declaration

    async def accepted(self) -> None:
        for declaration in self._each():
            await declaration.accepted()

    def _each(self) -> list[Declaration]:
        with self._lock:
            return [*self._all.values()]

    def _greet(self, line: Line) -> None:
        for declaration in self._each():
            declaration.send(line)
        # For one that another thread adds before the connection shows this line.
        asyncio.get_running_loop().call_soon(self._catch_up)

    def _catch_up(self) -> None:
        for declaration in self._each():
            declaration.send_now()
