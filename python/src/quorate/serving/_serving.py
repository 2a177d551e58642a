"""The part of `Mesh` that hosts definitions, and serves them."""

import asyncio
import os
import signal
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace
from functools import cached_property, partial
from typing import Any, Unpack

from .._connection import pauses
from .._definition import Code, Definition, definition_of
from .._fields import Duration, seconds
from .._forking import children_obey_signals
from .._requests import Requests
from ..errors import AlreadyExistsError, InvalidArgumentError, QuorateError
from ._agents import Coroutines
from ._defining import WorkflowOptions, check_name, define_worker, define_workflow
from ._jobs import Jobs
from ._link import log
from ._session import Session

_MOST_LOGGED = 100
_PASSING = {"UNKNOWN_OUTCOME", "NOT_DELIVERED", "NOT_FOUND", "STOPPED", "NO_QUORUM", "RATE_LIMITED"}


class Serving:
    _requests: Requests
    _is_serving = False

    @cached_property
    def _definitions(self) -> dict[tuple[object, ...], Definition]:
        return {}

    def host(self, *definitions: Callable[..., Any]) -> None:
        """Add what `quorate.agent`, `workflow` and `worker` have defined. It runs during `serve` or `serving`.

        Hosting a definition again changes nothing, so a lifespan may do it each time.
        """
        for definition in [*map(definition_of, definitions)]:
            known = self._definitions.get(key_of(definition))
            if known is None or known.offer is not definition.offer:
                self._define(definition)

    def workflow(self, name: str, **options: Unpack[WorkflowOptions]) -> Callable[[Coroutines], Coroutines]:
        """Define and host a workflow, with the options of `quorate.workflow`."""
        check_name(name)
        return lambda code: self._hosting(code, define_workflow(name, code, options, is_lenient=True))

    def worker(self, queue: str, *, concurrency: int = 1) -> Callable[[Code], Code]:
        """Define and host a worker, as `quorate.worker` describes."""
        check_name(queue)
        return lambda code: self._hosting(code, define_worker(queue, code, concurrency))

    def _hosting(self, code: Code, definition: Definition) -> Code:
        self._define(definition)
        return code

    async def serve(self, *, drain_timeout: Duration = 120, release: str | None = None) -> None:
        """Serve until Ctrl-C or SIGTERM, and then let running work finish. A second signal has its usual effect.

        Any number of processes may serve a name, on any nodes. An agent without keys is on one node at a time while the
        others stand by, and is unregistered when no process is left. If the processes of one node define a name
        differently, the latest definition counts. None can replace what the node's own code defines.

        Losing a process costs its work no attempt, but work that ends 16 processes in a row fails. The grant's
        `maxBytes` limits each result.

        When the node restarts, running tasks and steps go on, and their results count. One is cancelled if another
        process has begun it first, or if no node answers within `offline_timeout`. Plain calls are cancelled at once.

        `release` is the version of this code, which labels its runs. Default: `QUORATE_RELEASE`, else the node's.

        A handler may fork. Its `sys.exit` fails only its call, except in an asyncio task that it has made, where it
        ends the event loop. With a token function, serving goes on after a refusal once that gives a good token.
        """
        async with self._server(drain_timeout, release) as server:
            with _on_signal(server.drain):
                await asyncio.wait([server.task])

    @asynccontextmanager
    async def serving(self, *, drain_timeout: Duration = 120, release: str | None = None) -> AsyncIterator[None]:
        """Serve during the block, which begins when all can be called. Its normal end lets running work finish."""
        async with self._server(drain_timeout, release) as server:
            await server.started.wait()
            if server.task.done():
                server.task.result()
            yield
            server.drain()
            await asyncio.wait([server.task])

    @asynccontextmanager
    async def _server(self, drain_timeout: Duration, release: str | None) -> AsyncIterator[_Server]:
        if self._is_serving:
            raise InvalidArgumentError("This connection serves already. Call serve() once.")
        if not self._definitions:
            raise InvalidArgumentError("There is nothing to serve. Pass your definitions to mesh.host first.")
        if release is None:
            release = os.environ.get("QUORATE_RELEASE") or None
        server = _Server(self._requests, [*self._definitions.values()], seconds(drain_timeout), release)
        self._is_serving = True
        try:
            with children_obey_signals():
                yield server
        finally:
            self._is_serving = False
            server.task.cancel()
            await asyncio.wait([server.task])
        if not server.task.cancelled():
            server.task.result()

    def _define(self, definition: Definition) -> None:
        offer = definition.offer
        if self._is_serving:
            raise InvalidArgumentError(f"'{offer['name']}' comes too late. Define everything before serve().")
        if key_of(definition) in self._definitions:
            raise AlreadyExistsError(f"This connection defines '{offer['name']}' already. Choose another name.")
        if definition.plain_class:
            definition = replace(definition, receiver=(definition.plain_class(),))
        self._definitions[key_of(definition)] = definition


def key_of(definition: Definition) -> tuple[object, ...]:
    return tuple(definition.offer.get(field) for field in ("type", "name", "version"))


class _Server:
    """Opens one session after another."""

    def __init__(
        self, requests: Requests, definitions: list[Definition], drain_seconds: float, release: str | None
    ) -> None:
        self._release = release
        self._requests = requests
        self._definitions = definitions
        self._drain_seconds = drain_seconds
        self._jobs = Jobs([one.offer for one in definitions])
        self._patience: asyncio.TimerHandle | None = None
        self._session: Session | None = None
        self._deadline: asyncio.TimerHandle | None = None
        self._pauses = pauses(2)
        self.started = asyncio.Event()
        self.task = asyncio.create_task(self._run())
        self.task.add_done_callback(self._on_end)

    def drain(self) -> None:
        if self._session is None:
            self.task.cancel()
        elif self._deadline is None:
            log.info("Finishing the running work.")
            self._session.drain()
            self._deadline = asyncio.get_running_loop().call_later(self._drain_seconds, self.task.cancel)

    def _on_ready(self) -> None:
        names = [one.offer["name"] for one in self._definitions]
        more = f" and {len(names) - _MOST_LOGGED} more" if len(names) > _MOST_LOGGED else ""
        log.info("Serving %s%s.", ", ".join(names[:_MOST_LOGGED]), more)
        self._pauses = pauses(2)
        if self._patience:
            self._patience.cancel()
        self._patience = None
        self.started.set()

    def _on_end(self, task: asyncio.Task[None]) -> None:
        if self.started.is_set() and not task.cancelled() and task.exception():
            log.error("No longer serving: %s", task.exception())
        self.started.set()
        self._jobs.drop()
        for timer in filter(None, (self._deadline, self._patience)):
            timer.cancel()

    async def _run(self) -> None:
        connection = self._requests.connection
        while True:
            try:
                await connection.opened(partial(self._requests.connected, patient=True))
                self._session = Session(self._requests, self._definitions, self._on_ready, self._jobs)
                await self._session.run(self._release)
            except QuorateError as error:
                if connection.is_closed and connection.error.reason == "closed":
                    return
                if self.started.is_set() and connection.may_recover:
                    log.warning("Not serving until the token function gives a better token: %s", error)
                elif connection.is_closed:
                    raise connection.error from None
                elif error.code in ("INVALID_ARGUMENT", "PAYLOAD_TOO_LARGE") and self._jobs.has_kept:
                    self._jobs.drop()  # `resumes` is too long for the token or the node.
                elif error.code not in _PASSING or error.reason == "route" or connection.line is None:
                    raise
                log.info("Serving was interrupted: %s", error)
            finally:
                self._session = None
            if self._deadline:
                return
            # Beyond a partition, others have been given the work by then.
            self._patience = self._patience or asyncio.get_running_loop().call_later(
                self._requests.offline_seconds, self._jobs.cancel_running
            )
            await asyncio.sleep(next(self._pauses))


@contextmanager
def _on_signal(act: Callable[[], None]) -> Iterator[None]:
    loop = asyncio.get_running_loop()
    numbers = (signal.SIGINT, signal.SIGTERM) if threading.current_thread() is threading.main_thread() else ()

    def restore() -> None:
        for number, handler in former.items():
            signal.signal(number, handler or signal.SIG_DFL)

    def handle(*_: object) -> None:
        restore()
        loop.call_soon_threadsafe(act)

    former = {number: signal.signal(number, handle) for number in numbers}
    try:
        yield
    finally:
        restore()
