"""Keeps a line open to any of the nodes, with a valid token. It works on the background thread."""

import asyncio
import copy
import inspect
import logging
import os
import random
import re
import secrets
import threading
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack, suppress
from time import monotonic
from typing import Any, TypeAlias

from websockets.exceptions import InvalidStatus

from ._background import spawn
from ._dialing import Dialer
from ._forking import kept_from_children
from ._line import Line
from ._lookout import ATTEMPT_SECONDS, Greeting, Lookout, greeted
from ._secrets import JWT, Secret, redacted
from .errors import (
    InvalidArgumentError,
    NotDeliveredError,
    NotPermittedError,
    QuorateError,
    StoppedError,
    from_code,
    from_problem,
)

Token: TypeAlias = str | Callable[[], str | Awaitable[str]]

log = logging.getLogger("quorate")

_STEADY_SECONDS = 5  # A line that ends sooner does not shorten the pauses.
_TOKEN = re.compile(r"\s*[!-~]+\s*")
_RETURN_SECONDS = 10  # Services reconnect and offer again within this time.
_REST_SECONDS = 0.5  # Between a refusal and the attempt that a request brings about.


def pauses(longest: float) -> Iterator[float]:
    pause = 0.1
    while True:
        yield pause * random.uniform(0.5, 1)
        pause = min(longest, pause * 2)


def _no_token(why: str) -> QuorateError:
    return NotDeliveredError(f"The token function has failed: {why}. Check what grants tokens.", {"reason": "token"})


def _checked(token: str) -> Secret:
    if not _TOKEN.fullmatch(token):
        raise InvalidArgumentError("The token is empty, or has spaces or letters beyond ASCII. Give only the token.")
    return Secret(token.strip())


class Connection:
    """One opening of a mesh."""

    def __init__(self, dialer: Dialer, token: Token | None, *, waits: bool = False, fails_fast: bool = False) -> None:
        self.line: Line | None = None  # The latest, which may be lost.
        self.is_closed = False
        self.key_prefix = ""
        self.offline_since = monotonic()
        self.listeners: set[Callable[[], None]] = set()
        self.greeters: list[Callable[[Line], None]] = []  # Each sends on a new line before any request does.
        self._fails_fast = fails_fast
        self.anchors: set[Callable[[], bool]] = set()  # While one returns True, a move to another node would lose work.
        self._former_lines: dict[asyncio.Task[None], Line] = {}
        self._error: QuorateError = NotDeliveredError(
            "No node has answered yet. Check the address.", {"reason": "offline"}
        )
        self._dialer = dialer
        self._source = token if callable(token) else None
        # Kept across lines, since the server that grants tokens may be the one that was lost.
        self._token = _checked(token) if isinstance(token, str) else None
        self._is_opaque = False  # Whether the node has accepted a token that is no JWT.
        self._is_refused = False  # Closed, but only until there is another token.
        self._retry = asyncio.Event()
        self._changing = threading.RLock()
        self._waits = waits
        self._hosts_due = 0.0
        self._failures = 0
        self._refusals = 0
        self._renewing = asyncio.Lock()
        self._home: asyncio.AbstractEventLoop | None = None
        self._task: asyncio.Task[None] | None = None
        self._pid = os.getpid()

    @property
    def error(self) -> QuorateError:
        """Why there is no line. Each caller gets a copy for its own traceback."""
        error = copy.copy(self._error)
        error.__cause__ = self._error.__cause__
        return error

    @property
    def seems_wrong(self) -> bool:
        is_absent = not self._waits and self._failures >= self._dialer.first_attempts
        return self.line is None and (is_absent or isinstance(self._error, InvalidArgumentError))

    @property
    def may_recover(self) -> bool:
        return self._is_refused and self._source is not None

    def is_too_early(self, error: QuorateError) -> bool:
        """After a node's restart, a caller may be back before the process that has its agent or variable."""
        is_unserved = error.code == "NO_MATCH" or (error.code, error.reason) == ("REJECTED", "no-such-agent")
        is_undefined = error.code == "NOT_FOUND" and "variable" in error.data
        return (is_unserved or is_undefined) and monotonic() < self._hosts_due

    def reopened(self) -> Connection:
        """A new object, so that nothing which was begun before the close goes on."""
        if self._pid == os.getpid() and (self._is_refused or not self.is_closed):
            return self
        fresh = Connection(self._dialer, self._source or self._token, waits=self._waits, fails_fast=self._fails_fast)
        fresh.greeters = self.greeters
        return fresh

    async def opened(self, connected: Callable[[], Awaitable[None]]) -> None:
        """With `waits`, go on where a request would give up."""
        for pause in pauses(1):
            try:
                return await connected()
            except NotDeliveredError:
                if not self._waits or self.is_closed:
                    raise
            await asyncio.sleep(pause)

    def start(self) -> None:
        """Begin to connect, unless that has happened."""
        if self._home is None:
            # Not earlier, since the workers that a server forks would share their idempotency keys.
            self.key_prefix, self._pid = secrets.token_hex(11), os.getpid()
            self._home, self.offline_since = asyncio.get_running_loop(), monotonic()
            spawn(self._run())
        elif self._pid != os.getpid():
            raise StoppedError("This connection belongs to the parent process. Connect again after the fork.")
        elif self.may_recover:
            self._recover()

    async def close(self) -> None:
        if self._pid == os.getpid():
            self._end(StoppedError("The connection is closed. Open it again with 'async with'.", {"reason": "closed"}))
            await asyncio.shield(asyncio.wrap_future(spawn(self._stop())))

    async def renew(self, given: str | None = None) -> None:
        """Return when the node has answered the new token, or there is no line."""
        await self._offer(given)
        if self.line:
            await self.line.answered()

    async def _offer(self, given: str | None = None) -> None:
        async with self._renewing:
            token = await self._fetch_token() if given is None else _checked(given)
            if token is None or token == self._token:
                return
            if given is None and JWT.match(self._token or "") and not JWT.match(token):
                raise _no_token("what it returned is not a token")
            self._token = token
            self._recover()
            if self.line and not self.line.is_lost:
                self.line.offer(token)
            for line in self._former_lines.values():
                line.offer(token)

    def _recover(self) -> None:
        with self._changing:
            if self._is_refused and self._task:
                self._failures, self.offline_since = 0, monotonic()
                self.is_closed = self._is_refused = False
                self._task.get_loop().call_soon_threadsafe(self._retry.set)

    async def _stop(self) -> None:
        if self._task:
            tasks = [self._task, *self._former_lines]
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)

    async def _run(self) -> None:
        if self._task or self.is_closed:
            return
        self._task = asyncio.current_task()
        backoff = pauses(5)
        while not self.is_closed:
            began, before = monotonic(), self.line
            try:
                error = self._judge(await self._attempt())
            except QuorateError as failure:
                error = failure
            except Exception as cause:
                error = self._unreachable(cause)
            if self._is_refused:
                await asyncio.gather(self._retry.wait(), asyncio.sleep(_REST_SECONDS))
                continue
            if self.is_closed:
                return
            if self.line is not before:
                log.warning("Lost the connection to %s. Connecting again.", self._dialer.place)
                if monotonic() - began > _STEADY_SECONDS:
                    backoff = pauses(5)
            self._error = error
            self._failures += 1
            if self._waits and self.line is None and self._failures == self._dialer.first_attempts:
                log.warning("Waiting for a node. %s", error)
            self._tell()
            await asyncio.sleep(next(backoff) + error.data.get("retryAfterMs", 0) / 1000)

    def _unreachable(self, cause: Exception) -> QuorateError:
        advice = "Try again later" if self.line else "Check the address, and that 'quorate up --http' serves it"
        if isinstance(cause, InvalidStatus):
            advice += ". A proxy must pass on the WebSocket upgrade (the headers Upgrade and Connection)"
            if cause.response.status_code in (400, 431):
                advice += f", and take a header with this token's {len(self._token or '')} characters"
        why = redacted(str(cause), self._token)
        text = f"The connection to {self._dialer.place} has failed: {why or 'no answer'}. {advice}."
        error = NotDeliveredError(text, {"reason": "offline"})
        error.__cause__ = cause if why == str(cause) else None
        return error

    async def _attempt(self) -> dict[str, Any]:
        """Connect, and return the problem with which the node refuses or ends the line."""
        self._token = self._token or await self._fetch_token()
        end = await self._accept(await self._lookout({}).during(self._dial()))
        while isinstance(end, Greeting):
            log.warning("The node has gone silent. Going on with another at %s.", self._dialer.place)
            end = await self._accept(end)
        return end

    async def _dial(self) -> Greeting:
        return await greeted(self._dialer.dial(self._token), self._token)

    def _lookout(self, terms: dict[str, Any]) -> Lookout:
        return Lookout(self._dialer, lambda: self._token, terms, self._is_anchored)

    def _is_anchored(self) -> bool:
        return not self._fails_fast and any(anchor() for anchor in self.anchors.copy())

    async def _accept(self, greeting: Greeting) -> dict[str, Any] | Greeting:
        socket, first = greeting.socket, greeting.first
        with ExitStack() as closing:
            closing.callback(socket.transport.abort)
            if first["type"] != "ready":
                return dict(first["error"])
            if not first.get("after"):
                text = f"The node at {self._dialer.place} is too old. Upgrade it to 0.6.0 or later."
                self._refuse(from_code("WRONG_VERSION", text))
                raise self.error
            # Each subject has its own keys, so what is sent again would happen twice.
            if self.line and self.line.terms.get("subject") != first.get("subject"):
                text = "The new token has another subject. Open a new connection."
                self._refuse(NotPermittedError(text, {"reason": "subject"}))
                raise self.error
            self._is_opaque = not JWT.match(self._token or "")
            line = Line(greeting, self._lookout(first))
            if self._token and self._token != greeting.token:
                line.offer(self._token)
            closing.callback(line.close)
            closing.enter_context(kept_from_children(socket.transport.get_extra_info("socket")))
            end = await self._use(line)
            if isinstance(end, Greeting) and not self._fails_fast:
                self._leave(line, closing.pop_all())
            return end

    def _leave(self, line: Line, closing: ExitStack) -> None:
        task = asyncio.create_task(line.linger())
        self._former_lines[task] = line
        closing.callback(self._former_lines.pop, task)
        task.add_done_callback(lambda _: closing.close())

    async def _use(self, line: Line) -> dict[str, Any] | Greeting:
        if self.line:
            self._hosts_due = monotonic() + _RETURN_SECONDS
        for greet in self.greeters:
            greet(line)
        self.line, self._refusals, self.offline_since = line, 0, float("inf")
        log.info("Connected to %s.", self._dialer.place)
        self._tell()
        renewals = asyncio.create_task(self._keep_token(line))
        try:
            return await line.run()
        finally:
            self.offline_since = monotonic()
            renewals.cancel()

    def _judge(self, problem: dict[str, Any]) -> QuorateError:
        error = from_problem(problem)
        is_final = problem["status"] < 429
        if problem["status"] == 401 and self._source:
            refused, self._token = self._token, None
            # What grants tokens may answer with the text of an error for a while.
            if not self._is_opaque and not JWT.match(refused or ""):
                return _no_token("the node does not know what it returned")
            self._refusals += 1
            is_final = self._refusals > 2
        if is_final:
            self._refuse(error)
        return error

    async def _keep_token(self, line: Line) -> None:
        while self._source and "expiresInMs" in line.terms:
            await asyncio.sleep(max(0.25, line.token_seconds * random.uniform(0.5, 0.75)))
            # If it fails until the token expires, the next attempt to connect reports that.
            with suppress(NotDeliveredError):
                await self._offer()

    async def _fetch_token(self) -> Secret | None:
        if self._source is None:
            return self._token
        try:
            async with asyncio.timeout(ATTEMPT_SECONDS):
                token = await asyncio.to_thread(self._source)
                if inspect.isawaitable(token):
                    # It may use things that belong to the application's loop, such as an HTTP session.
                    home = self._home if self._home and self._home.is_running() else asyncio.get_running_loop()
                    token = await asyncio.wrap_future(
                        asyncio.run_coroutine_threadsafe(asyncio.wait_for(token, None), home)
                    )
        except Exception as cause:
            why = redacted(repr(cause), self._token)
            raise _no_token(why) from (cause if why == repr(cause) else None)
        if not isinstance(token, str) or not _TOKEN.fullmatch(token):
            raise _no_token("it must return only the token, as a str")
        return Secret(token.strip())

    def _refuse(self, error: QuorateError) -> None:
        if self._source:
            self._token = None
        self._retry.clear()
        self._end(error, is_refused=True)

    def _end(self, error: QuorateError, *, is_refused: bool = False) -> None:
        with self._changing:
            if self._is_refused or not self.is_closed:
                self._error, self._is_refused, self.is_closed = error, is_refused, True
        self._tell()

    def _tell(self) -> None:
        for listener in self.listeners.copy():
            listener()
