"""Carries requests across lines: what is sent again, and when a caller stops waiting. Any event loop may call it."""

import asyncio
import itertools
import json
import re
from collections import deque
from collections.abc import AsyncGenerator, Callable
from contextvars import ContextVar
from math import inf
from time import monotonic, time
from typing import Any, Literal
from weakref import WeakValueDictionary

from ._background import post
from ._connection import Connection, pauses
from ._fields import Duration, seconds
from ._line import LEFT, Line
from ._order import Place
from ._resuming import POSITIONS, Fields
from ._values import dumps, has_hints, loads, strip_hints
from .errors import (
    InvalidArgumentError,
    NotDeliveredError,
    NotFoundError,
    PayloadTooLargeError,
    QuorateError,
    RateLimitedError,
    StoppedError,
    TimedOutError,
    UnknownOutcomeError,
    from_problem,
)

# A read that is missing here only gets a key, which the node ignores.
_READS = re.compile(r"/(get|suggest|search|list|info|status|result|attach|show|steps|input|questions)$")
_STARTS = ("workflows/start", "tasks/add", "agents/call")
# These routes belong to a session on one node, which their callers open again on the next.
_OF_SESSIONS = ("documents/", "serving/", "breakers/")
_ids = itertools.count(1)

step_name: ContextVar[Callable[[Requests], str | None]] = ContextVar("quorate.step_name")
"""Returns the name of the calling step, if it is still open and the node of these requests knows it."""

asking_run: ContextVar[Callable[[Requests], str | None]] = ContextVar("quorate.asking_run")
"""Likewise returns the id of the run whose chain the calling step continues."""

_ASKS = ("agents/call", "workflows/start", "streams/append")


class _Lane(asyncio.Lock):
    failures = 0


class Requests:
    def __init__(self, connection: Connection, offline_seconds: float) -> None:
        self.connection = connection
        self.offline_seconds = offline_seconds
        self._lanes: WeakValueDictionary[object, _Lane] = WeakValueDictionary()
        self._calls: dict[object, Place] = {}

    async def connected(self, *, patient: bool = False) -> None:
        """Wait for a line. If `patient`, wait through any outage, once there has been one."""
        await _Exchange(self, "", is_write=False, is_patient=patient).connected()

    async def ask(
        self,
        route: str,
        fields: Fields,
        *,
        timeout: Duration | None = None,
        key: str | None = None,
        repeat: Literal["keyed", "freely", "never"] = "keyed",
        lane: tuple[str, ...] | None = None,
    ) -> Any:
        """Return the one reply of a route.

        `repeat` says how a write is sent again after a lost line, and only "keyed" sends a key.
        The requests of one `lane` take turns.
        """
        is_write = repeat == "never" or (repeat == "keyed" and not _READS.search(route))
        exchange = _Exchange(self, route, is_write=is_write, is_patient=route.endswith("/result"), timeout=timeout)
        if _names_run(route, fields, key) and (name_for := step_name.get(None)) and (step := name_for(self)):
            fields = {**fields, "inStep": step}
        if route in _ASKS and (run_for := asking_run.get(None)) and (run := run_for(self)):
            fields = {**fields, "askedBy": run}
        if key is None and is_write and repeat == "keyed":
            key = f"auto.{self.connection.key_prefix}{exchange.id:010x}"  # A node knows a generated key by this form.
        # A call has its key in its fields, where only an action heeds it. So other calls store nothing.
        if route == "agents/call" and key is not None:
            fields, key = {"key": key, **fields}, None
        args = dumps(fields)
        # Only an agent KIND/KEY has actions.
        if route == "agents/call" and "key" in fields and "/" in str(fields.get("agent")):
            exchange.join(self._calls, fields["agent"], f"{fields.get('method') or ''} {fields['key']}")
        if lane is None:
            return await exchange.answer(args, key, repeats=repeat != "never")
        turn = self._lanes.setdefault((asyncio.get_running_loop(), lane), _Lane())
        failures = turn.failures
        try:
            async with turn:
                if route == "streams/append" and turn.failures != failures:
                    text = "An earlier item has failed, so this one was not sent. Append again from that one on."
                    raise NotDeliveredError(text, {"reason": "cancelled"})
                return await exchange.answer(args, key, repeats=repeat != "never")
        except BaseException:
            turn.failures += 1
            raise

    async def find(self, route: str, fields: Fields) -> Any:
        """Like `ask`, with None for what does not exist."""
        try:
            return await self.ask(route, fields)
        except NotFoundError:
            return None

    async def loop(self, route: str, fields: Fields) -> AsyncGenerator[Any]:
        """Yield the replies of a route. One without a position raises `UnknownOutcomeError` when its line is lost."""
        position = POSITIONS[route](fields) if route in POSITIONS else None
        exchange = _Exchange(self, route, is_write=not position, is_patient=bool(position))
        was_open = not self.connection.is_closed
        try:
            while True:
                await exchange.send(dumps(fields))
                while (reply := await exchange.next()) and reply["type"] == "item":
                    if not position or position.is_new(reply["value"]):
                        yield reply.get("value")
                if reply and reply["type"] == "end":
                    if "value" in reply:
                        yield reply["value"]
                    return
                if not position:
                    error = from_problem(reply["error"]) if reply else _unknown(route, "The connection was lost.")
                    if not (reply and route.startswith("agents/") and self.connection.is_too_early(error)):
                        raise error
                await exchange.recover(reply)
                fields = position.resume() if position else fields
        except StoppedError as error:
            if error.reason != "closed" or not was_open:
                raise
        finally:
            exchange.end()


def _names_run(route: str, fields: Fields, key: str | None) -> bool:
    """Whether a step that is repeated finds the same run with this request."""
    if route == "agents/call":
        return key is not None
    return route in ("workflows/start", "workflows/result") and "id" in fields


def _unknown(route: str, why: str, reason: str | None = "offline") -> QuorateError:
    return UnknownOutcomeError(
        f"'{route}' may have had its effect: find out before you repeat it. {why}", {"reason": reason}
    )


class _Exchange:
    """One request, however often it is sent. Each of its waits ends with its deadline and with the connection."""

    def __init__(
        self, requests: Requests, route: str, *, is_write: bool, is_patient: bool, timeout: Duration | None = None
    ) -> None:
        self.id = next(_ids)
        self._connection = requests.connection
        self._offline_seconds = requests.offline_seconds
        self._route = route
        self._is_write = is_write
        self._is_patient = is_patient
        self._began = monotonic()
        self._timeout = inf if timeout is None else seconds(timeout)
        self._loop = asyncio.get_running_loop()
        # A run's loop notices only a wait, and a quick reply needs none.
        if refuse := getattr(self._loop, "refuse_request", None):
            refuse()
        self._line: Line | None = None
        self._replies: deque[str | None] = deque()  # Credit bounds their number.
        self._former: tuple[Line, deque[str | None]] | None = None  # An attempt on a line that the client has left.
        self._waiter: asyncio.Future[None] | None = None
        self._first_sent: float | None = None
        self._limited_since = inf
        self._was_lost = False
        self._pauses = pauses(2)
        self._place: Place | None = None
        self._connection.start()

    def join(self, lanes: dict[object, Place], agent: str, name: str) -> None:
        """Take a place behind this event loop's open calls to the agent."""
        self._place = Place(lanes, (self._loop, agent), name, self._wake)

    def _leave_place(self) -> None:
        if self._place:
            self._place.leave()
            self._place = None

    async def answer(self, args: str, key: str | None, *, repeats: bool) -> Any:
        try:
            while True:
                is_again = self._was_lost and self._route == "agents/call"
                await self.send(args[:-1] + ',"again":true}' if is_again else args, key)
                reply = await self.next(moves_on=True)
                if reply and reply["type"] == "end":
                    return reply.get("value")
                if reply and reply["type"] == "item":
                    raise InvalidArgumentError(f"'{self._route}' has several replies. Use subscribe.")
                if not reply and not repeats:
                    raise _unknown(self._route, "The connection was lost.")
                if reply and reply["error"]["code"] == "ALREADY_EXISTS" and self._route in _STARTS and has_hints(args):
                    # Inputs are compared with their hints, but TypeScript sends none, and release 0.2.0 stored none.
                    args, hinted = strip_hints(args), args
                    if args != hinted:
                        continue
                await self.recover(reply)
        except UnknownOutcomeError:
            self._leave_place()
            late = await self._late_reply()
            if late and late["type"] == "end":
                return late.get("value")
            # Other errors may say that nothing was done, which need not hold for the repeat.
            if late and late["type"] == "error" and late["error"]["code"] == "HANDLER_FAILED":
                raise from_problem(late["error"]) from None
            raise
        finally:
            self.end()

    async def _late_reply(self) -> Fields | None:
        """If the repeat of a write cannot tell its outcome, the node that was left may."""
        if self._former is None:
            return None
        self._cancel_attempt()
        self._line, self._replies = self._former
        self._former = None
        return await self.next()

    async def connected(self) -> Line:
        connection = self._connection
        connection.listeners.add(self._notify)
        try:
            while not connection.is_closed:
                line = connection.line
                if line and not line.is_lost:
                    return line
                until = max(self._began, connection.offline_since) + self._offline_seconds
                if self._is_patient and line:
                    until = inf
                if connection.seems_wrong or monotonic() >= until:
                    break
                await self._change(until)
            raise self._outcome(connection.error)
        finally:
            connection.listeners.discard(self._notify)

    async def send(self, args: str, key: str | None = None) -> None:
        keyed = "" if key is None else f'"key":{json.dumps(key)},'
        head = f'{{"type":"request","id":{self.id},"op":{json.dumps(self._route)},{keyed}"hints":true,"args":'
        while self._line is None:
            line = await self.connected()
            if self._place and not self._place.is_due(line):
                await self._change()
                continue
            before = self._place.previous if self._place else None
            fields = f'{args[:-1]},"after":{json.dumps(before.name)}}}' if before else args
            frame = f"{head}{fields}}}".encode()
            # The node would close the line, and so disturb the other requests.
            if len(frame) > (limit := line.terms["maxBytes"]):
                text = f"This request is too large: its token allows {limit} bytes. Send less, or raise 'maxBytes'."
                raise self._outcome(PayloadTooLargeError(text, {"limit": limit}))
            # By the wall clock, which also runs while a laptop sleeps.
            if (
                self._is_write
                and self._first_sent
                and time() - self._first_sent > line.terms["keepKeysMs"] / 1000 * 0.9
            ):
                raise _unknown(self._route, "It is too old to be sent again.")
            self._open(line, frame)

    def _open(self, line: Line, frame: bytes) -> None:
        # A queue for each attempt, so that the loss of an earlier line is not taken for that of this one.
        replies = self._replies = deque()

        def receive(reply: str | None) -> None:
            replies.append(reply)
            self._notify()

        stays = self._is_write and self._former is None and not self._route.startswith(_OF_SESSIONS)
        if line.open(self.id, frame, receive, stays=stays):
            self._line = line
            self._first_sent = self._first_sent or time()
            if self._place:
                self._place.on_sent(line)

    async def next(self, *, moves_on: bool = False) -> Fields | None:
        """Return the next frame, or None if the line is lost. With `moves_on`, also if the client has left it."""
        while not self._replies:
            await self._change()
        text = self._replies.popleft()
        if text is LEFT and self._line:
            if not moves_on:
                return await self.next()
            self._former = self._line, self._replies
            self._line = None
            return None
        reply: Fields | None = None if text is None else loads(text)
        if reply and reply["type"] == "item":
            self._was_lost = False
            if reply.get("credit"):
                self._say("credit")
        else:
            self._leave()
        return reply

    async def recover(self, reply: Fields | None) -> None:
        """Return when the request may be sent again after this reply, or raise its error."""
        if self._place:
            self._place.on_returned()
        if reply is None:
            self._was_lost = True
            return
        error = from_problem(reply["error"])
        is_limited = isinstance(error, RateLimitedError)
        is_out_of_turn = isinstance(error, NotDeliveredError) and error.reason == "out-of-turn"
        # Open watches do not end by themselves. But after a reconnect, those of the lost line may still count.
        passes = error.reason == "client-limit" and not (self._is_patient and error.data.get("limit") == "openRequests")
        if is_limited and (self._was_lost or passes):
            if not self._was_lost:
                self._first_sent = None
            self._limited_since = min(self._limited_since, monotonic())
            if not self._is_patient and monotonic() - self._limited_since > self._offline_seconds:
                raise self._outcome(error)
        elif is_out_of_turn or self._connection.is_too_early(error):
            self._first_sent = self._first_sent if self._was_lost else None
        elif error.reason != ("unread" if is_limited else "in-flight"):
            raise error
        until = monotonic() + next(self._pauses)
        # The end of the calls before this one may be what it has to wait for.
        behind = self._place if self._place and (self._place.previous or is_out_of_turn) else None
        while monotonic() < until and not (behind and behind.previous is None):
            await self._change(until)

    def end(self) -> None:
        self._leave_place()
        self._cancel_attempt()
        if self._former:
            self._line, _ = self._former
            self._cancel_attempt()

    def _cancel_attempt(self) -> None:
        self._say("cancel")
        self._leave()

    def _leave(self) -> None:
        if self._line:
            self._line.forget(self.id)
            self._line = None

    def _say(self, word: str) -> None:
        if self._line:
            self._line.send(f'{{"type":"{word}","id":{self.id}}}'.encode())

    def _outcome(self, error: QuorateError) -> QuorateError:
        """An error must not say that nothing was done, once a write is on its way."""
        return _unknown(self._route, str(error), error.reason) if self._is_write and self._first_sent else error

    async def _change(self, until: float = inf) -> None:
        # Checked before the wait and not after it, so a reply that came while the loop was blocked still counts.
        deadline = self._began + self._timeout
        if monotonic() >= deadline:
            text = f"There was no reply within {self._timeout:g} s. A higher timeout waits longer."
            raise self._outcome(TimedOutError(text, {"reason": "deadline", "afterMs": self._timeout * 1000}))
        until = min(until, deadline)
        timer = None if until == inf else self._loop.call_later(until - monotonic(), self._wake)
        self._waiter = self._loop.create_future()
        try:
            await self._waiter
        finally:
            if timer:
                timer.cancel()

    def _notify(self) -> None:
        post(self._loop, self._wake)

    def _wake(self) -> None:
        if self._waiter and not self._waiter.done():
            self._waiter.set_result(None)
