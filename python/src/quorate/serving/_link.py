"""The messages to the node (docs/protocol/serving.md). One request at a time keeps their order, and batches them."""

import asyncio
import itertools
import json
import logging
from collections import deque
from typing import Any

from .._requests import Requests
from .._values import Foreign, dumps
from ..errors import (
    InvalidArgumentError,
    PayloadTooLargeError,
    RateLimitedError,
    UnsupportedValueError,
    from_thrown,
)
from ._failure_log import FailureLog

Message = dict[str, Any]

log = logging.getLogger("quorate")

_BATCH_CHARACTERS = 256 * 1024


class NonRetryableError(Exception):
    """Fails a step or a task at once, whatever attempts are left."""


class PublicError(NonRetryableError):
    """Tells a user why her request has failed. Of any other exception, a client learns only that it has failed."""


def frozen(value: object) -> Foreign:
    """Return a value as it is now. Raises if it cannot travel."""
    return Foreign(json.loads(dumps(value)))


def described(error: BaseException) -> Message:
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    try:
        thrown: Message = frozen(error).json["$error"]
    except UnsupportedValueError:
        thrown = {"name": type(error).__name__, "message": ascii(str(error))}
    # Failures quote only the message, and these say nothing without their type.
    if not thrown["message"] or isinstance(error, KeyError) or thrown["message"].isdecimal():
        thrown["message"] = f"{thrown['name']}({thrown['message']})"
    if isinstance(error, NonRetryableError):
        thrown["base"] = "PublicError" if isinstance(error, PublicError) else "NonRetryableError"
    return thrown | {"message": thrown["message"][:4096]}


def settle(future: asyncio.Future[Any], outcome: Message) -> None:
    if future.done():
        return
    if "error" in outcome:
        future.set_exception(from_thrown(outcome["error"]))
    else:
        future.set_result(outcome.get("value"))


class Link:
    def __init__(self, requests: Requests) -> None:
        self.loop = asyncio.get_running_loop()
        self._requests = requests
        self.failures = FailureLog(log)
        self._outbox: deque[str] = deque()
        self._has_messages = asyncio.Event()
        self._asks: dict[int, asyncio.Future[Any]] = {}
        self._numbers = itertools.count()
        self._is_closed = False

    def send(self, message: Message) -> None:
        self._outbox.append(dumps(message))
        self._has_messages.set()

    def ask(self, id: int, what: str, *args: object) -> asyncio.Future[Any]:
        if self._is_closed:
            raise asyncio.CancelledError
        number = next(self._numbers)
        self.send({"type": "ask", "id": id, "ask": number, "what": what, "args": list(args)})
        return self._asks.setdefault(number, self.loop.create_future())

    def on_answer(self, message: Message) -> None:
        settle(self._asks.pop(message["ask"]), message)

    def refuse_result(self, id: int, error: Exception) -> None:
        """The work is done, so another attempt would do it twice."""
        log.error("A result cannot be sent: %s", error)
        self.send({"type": "end", "id": id, "error": described(NonRetryableError(str(error)))})

    def close(self) -> None:
        self._is_closed = True
        for future in self._asks.values():
            future.cancel()

    async def run(self, session: str) -> None:
        while await self._has_messages.wait():
            batch, size = [], 0
            while self._outbox and size < _BATCH_CHARACTERS:
                size += len(self._outbox[0])
                batch.append(json.loads(self._outbox.popleft()))
            if not self._outbox:
                self._has_messages.clear()
            await self._deliver(session, batch)

    async def _deliver(self, session: str, batch: list[Message]) -> None:
        try:
            await self._request(session, batch)
        except (PayloadTooLargeError, UnsupportedValueError, InvalidArgumentError) as error:
            # The node has taken none of them. Only the work that is to blame must fail.
            if len(batch) > 1:
                for message in batch:
                    await self._deliver(session, [message])
            elif batch[0]["type"] == "ask":
                self.on_answer({"ask": batch[0]["ask"], "error": described(error)})
            else:
                self.refuse_result(batch[0]["id"], error)

    async def _request(self, session: str, batch: list[Message]) -> None:
        while True:
            try:
                await self._requests.ask(
                    "serving/send", {"session": session, "messages": Foreign(batch)}, repeat="never"
                )
                return
            except RateLimitedError as error:
                await asyncio.sleep(error.data.get("retryAfterMs", 1000) / 1000)
