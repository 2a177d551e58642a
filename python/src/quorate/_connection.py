"""Keeps a line open to any of the nodes, with a valid token. It works on the background thread."""

import asyncio
import copy
import inspect
import json
import logging
import os
import random
import re
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from time import monotonic
from typing import Any, TypeAlias

from ._background import spawn
from ._dialing import Dialer
from ._line import Line
from .errors import InvalidArgumentError, NotDeliveredError, NotPermittedError, QuorateError, StoppedError, from_problem

Token: TypeAlias = str | Callable[[], str | Awaitable[str]]

log = logging.getLogger("quorate")

_ATTEMPT_SECONDS = 10
_STEADY_SECONDS = 5  # A line that ends sooner does not shorten the pauses.
_TOKEN = re.compile(r"\s*[!-~]+\s*")
_JWT = re.compile(r"ey[\w-]+\.[\w-]+\.")


def pauses(longest: float) -> Iterator[float]:
    pause = 0.1
    while True:
        yield pause * random.uniform(0.5, 1)
        pause = min(longest, pause * 2)


def _no_token(why: str) -> QuorateError:
    return NotDeliveredError(f"The token function has failed: {why}. Check what grants tokens.", {"reason": "token"})


class Connection:
    def __init__(self, dialer: Dialer, token: Token | None) -> None:
        if isinstance(token, str) and not _TOKEN.fullmatch(token):
            raise InvalidArgumentError(
                "The token is empty, or has spaces or letters beyond ASCII. Give only the token."
            )
        self.line: Line | None = None  # The latest, which may be lost.
        self.is_closed = False
        self.offline_since = monotonic()
        self.listeners: set[Callable[[], None]] = set()
        self._error: QuorateError = NotDeliveredError(
            "No node has answered yet. Check the address.", {"reason": "offline"}
        )
        self._dialer = dialer
        self._source = token if callable(token) else None
        # Kept across lines, since the server that grants tokens may be the one that was lost.
        self._token = token.strip() if isinstance(token, str) else None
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
        return self.line is None and self._failures >= self._dialer.first_attempts

    def start(self) -> None:
        """Begin to connect, unless that has happened."""
        if self._home is None:
            self._home, self._pid = asyncio.get_running_loop(), os.getpid()
            spawn(self._run())
        elif self._pid != os.getpid():
            raise StoppedError("This connection belongs to the parent process. Connect again after the fork.")

    async def close(self) -> None:
        if self._pid == os.getpid():
            self._end(StoppedError("The connection is closed. Connect again to use the mesh.", {"reason": "closed"}))
            await asyncio.shield(asyncio.wrap_future(spawn(self._stop())))

    async def renew(self) -> bool:
        """Return whether the function has given a new token, once that is in use."""
        async with self._renewing:
            token = await self._fetch_token()
            if token is None or token == self._token:
                return False
            if not _JWT.match(token):
                raise _no_token("what it returned is not a token")
            self._token = token
            if self.line:
                await self.line.renew(token)
            return True

    async def _stop(self) -> None:
        if self._task:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def _run(self) -> None:
        if self._task:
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
                advice = "Try again later" if self.line else "Check the address, and that 'quorate up --http' serves it"
                text = f"The connection to {self._dialer.place} has failed: {str(cause) or 'no answer'}. {advice}."
                error = NotDeliveredError(text, {"reason": "offline"})
                error.__cause__ = cause
            if self.is_closed:
                return
            if self.line is not before:
                log.warning("Lost the connection to %s. Connecting again.", self._dialer.place)
                if monotonic() - began > _STEADY_SECONDS:
                    backoff = pauses(5)
            self._error = error
            self._failures += 1
            self._tell()
            await asyncio.sleep(next(backoff) + error.data.get("retryAfterMs", 0) / 1000)

    async def _attempt(self) -> dict[str, Any]:
        """Connect, and return the problem with which the node refuses or ends the line."""
        self._token = self._token or await self._fetch_token()
        async with asyncio.timeout(_ATTEMPT_SECONDS):
            socket = await self._dialer.dial(self._token)
        try:
            async with asyncio.timeout(_ATTEMPT_SECONDS):
                first = json.loads(await socket.recv())
            if first["type"] != "ready":
                return dict(first["error"])
            # Each subject has its own keys, so what is sent again would happen twice.
            if self.line and self.line.terms.get("subject") != first.get("subject"):
                self._end(
                    NotPermittedError(
                        "The new token has another subject. Open a new connection.", {"reason": "subject"}
                    )
                )
                raise self.error
            return await self._use(Line(socket, first))
        finally:
            socket.transport.abort()

    async def _use(self, line: Line) -> dict[str, Any]:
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
            if not _JWT.match(refused or ""):
                return _no_token("the node does not know what it returned")
            self._refusals += 1
            is_final = self._refusals > 2
        if is_final:
            self._end(error)
        return error

    async def _keep_token(self, line: Line) -> None:
        while self._source and "expiresInMs" in line.terms:
            terms = line.terms
            expires = monotonic() + terms["expiresInMs"] / 1000
            while line.terms is terms:
                await asyncio.sleep(max(0.25, (expires - monotonic()) * random.uniform(0.5, 0.75)))
                # If it fails until the token expires, the next attempt to connect reports that.
                with suppress(NotDeliveredError):
                    await self.renew()

    async def _fetch_token(self) -> str | None:
        if self._source is None:
            return self._token
        try:
            async with asyncio.timeout(_ATTEMPT_SECONDS):
                token = await asyncio.to_thread(self._source)
                if inspect.isawaitable(token):
                    # It may use things that belong to the application's loop, such as an HTTP session.
                    home = self._home if self._home and self._home.is_running() else asyncio.get_running_loop()
                    token = await asyncio.wrap_future(
                        asyncio.run_coroutine_threadsafe(asyncio.wait_for(token, None), home)
                    )
        except Exception as cause:
            raise _no_token(repr(cause)) from cause
        if not isinstance(token, str) or not _TOKEN.fullmatch(token):
            raise _no_token("it must return only the token, as a str")
        return token.strip()

    def _end(self, error: QuorateError) -> None:
        if not self.is_closed:
            self._error, self.is_closed = error, True
            self._tell()

    def _tell(self) -> None:
        for listener in self.listeners.copy():
            listener()
