"""The part of `Mesh` that defines and serves."""

import asyncio
import inspect
import signal
import threading
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from functools import cached_property
from typing import Any, Literal, TypeVar

from .._connection import pauses
from .._fields import Duration, given, milliseconds, seconds
from .._requests import Requests
from .._storing import check_storable
from .._types import convert
from .._values import ordered
from ..errors import AlreadyExistsError, InvalidArgumentError, QuorateError
from ._agents import Agent, Coroutines, is_durable, methods_of, require_async, state_type
from ._link import log
from ._session import INVITED, Definition, Session
from ._signature import Signature

Handler = TypeVar("Handler", bound=Callable[..., Any])

_PASSING = {"UNKNOWN_OUTCOME", "NOT_DELIVERED", "NOT_FOUND", "STOPPED", "NO_QUORUM", "RATE_LIMITED"}


class Serving:
    _requests: Requests
    _is_serving = False

    @cached_property
    def _definitions(self) -> list[Definition]:
        return []

    def agent(
        self,
        name: str,
        *,
        capabilities: Sequence[str] = (),
        description: str | None = None,
        timeout: Duration | None = None,
        idle: Duration | None = None,
        home: Literal["zone", "spread"] | None = None,
        initial_state: object = None,
        publish: Sequence[str] = (),
        metadata: Sequence[str] = (),
        concurrency: int | None = None,
    ) -> Callable[[Handler], Handler]:
        """Define an agent. A function or plain class has the id `name`. A subclass of `Agent` exists for each key.

        A single parameter gets the message, converted to its annotation. Several parameters, or keyword-only ones, get
        its fields. If the message is an object, the annotations and the docstring describe a tool for models. Pydantic
        must be 2.11 or newer, which the extra `pydantic` installs.

        A generator streams its reply. A plain `def` runs in a thread, and an awaitable that it returns is awaited on
        your loop. An exception reaches the caller with its type and message, and the logger `quorate` gets the
        traceback.

        The grant needs `serve` on the agent, or for a subclass of `Agent` on the prefix `KIND/`.

        Args:
            timeout: How long callers wait, unless they say otherwise. Default: a minute.
            idle: When an agent for a key falls asleep. Default: 30 seconds.
            home: Where the agents live. With `"zone"` it is the home that begins the key, as in `shop-7/3`, and with
                `"spread"` one that is chosen at first use. It is served in the home of this connection's node.
            initial_state: Default: the defaults of the state's class, or an empty dict.
            publish: The fields of the state that watchers may see.
            metadata: The fields of the state by which searches find the agent, also while it sleeps. Criteria name them
                below `custom`.
            concurrency: How many plain calls run at once for each key. Default: 1, unless it has durable methods.
        """
        _check_name(name)
        if home not in (None, "zone", "spread"):
            raise ValueError(f"{home!r} is no value of home. Pass 'zone' or 'spread', and name the home in the key.")
        if any(isinstance(names, str) for names in (capabilities, publish, metadata)):
            raise TypeError("capabilities, publish and metadata take several names. Put the name into a list.")

        def define(code: Handler) -> Handler:
            kind: type | None = code if inspect.isclass(code) else None
            methods = methods_of(kind) if kind else {"": Signature(code)}
            offer = given(
                type="agent",
                name=name,
                capabilities=list(capabilities),
                description=description or (kind and inspect.cleandoc(kind.__doc__ or "").partition("\n\n")[0]) or None,
                timeoutMs=milliseconds(timeout),
                methods={
                    key: one.describe() | {"durable": is_durable(one.function)}
                    for key, one in methods.items()
                    if key not in INVITED
                },
            )
            definition = Definition(offer, methods)
            if kind and issubclass(kind, Agent):
                definition.kind, definition.state_type = kind, state_type(kind)
                first = convert({}, definition.state_type, "state") if initial_state is None else initial_state
                check_storable(first, definition.state_type, "state")
                offer |= given(
                    type="kind",
                    idleMs=milliseconds(30 if idle is None else idle),
                    home=home,
                    concurrency=1 if concurrency is None and not definition.is_durable else concurrency,
                    initialState=None if initial_state is None else ordered(initial_state, [*publish, *metadata]),
                    publish=_fields_of(first, publish),
                    metadata=_fields_of(first, metadata),
                    votes="$vote" in methods or None,
                    bids="$bid" in methods or None,
                )
            elif (
                definition.is_durable
                or publish
                or metadata
                or given(idle=idle, home=home, state=initial_state, concurrency=concurrency)
            ):
                raise TypeError(
                    "Durable methods, voters, bidders, idle, home, initial_state, publish, metadata and concurrency "
                    f"need an agent for each key. Make '{name}' a subclass of quorate.Agent."
                )
            elif kind:
                definition.receiver = (kind(),)
            self._define(definition)
            return code

        return define

    def workflow(
        self,
        name: str,
        *,
        version: int = 1,
        since: int | None = None,
        concurrency: int | None = None,
        keep: Duration | None = None,
        optimistic: bool = False,
    ) -> Callable[[Coroutines], Coroutines]:
        """Define a workflow: an `async def` that takes a `Flow`, and then its input.

        The grant needs `serve` on the workflow, and `start` on children that this process does not serve.

        Args:
            version: Raise it when you change the steps.
            since: The oldest version whose runs this code can continue.
            concurrency: How many of its steps run at once through one node. Default 100.
            keep: How long a run is kept after its end. Default: a week.
            optimistic: Go on before a step's result is stored. A crash may then repeat up to 32 more steps.
        """
        _check_name(name)

        def define(code: Coroutines) -> Coroutines:
            require_async(code)
            options = given(version=version, since=since or version, concurrency=concurrency, keepMs=milliseconds(keep))
            options |= given(optimistic=optimistic or None)
            self._define(Definition({"type": "workflow", "name": name, **options}, {"": Signature(code, 1)}))
            return code

        return define

    def worker(self, queue: str, *, concurrency: int = 1) -> Callable[[Handler], Handler]:
        """Define what gets the input of each task, and returns its result. `quorate.current()` has the rest.

        The grant needs `work` on the queue.
        """
        _check_name(queue)

        def define(code: Handler) -> Handler:
            self._define(
                Definition({"type": "queue", "name": queue, "concurrency": concurrency}, {"": Signature(code)})
            )
            return code

        return define

    async def serve(self, *, drain_timeout: Duration = 120) -> None:
        """Serve until Ctrl-C or SIGTERM, and then let running work finish. A second signal has its usual effect.

        Any number of processes may serve a name, on any nodes. An agent without keys is on one node at a time while the
        others stand by, and is unregistered when no process is left. If the processes of one node define a name
        differently, the latest definition counts. None can replace what the node's own code defines.

        Losing a process costs its work no attempt, but work that ends 16 processes in a row fails. The grant's
        `maxBytes` limits each result.
        """
        async with self._server(drain_timeout) as server:
            with _on_signal(server.drain):
                await asyncio.wait([server.task])

    @asynccontextmanager
    async def serving(self, *, drain_timeout: Duration = 120) -> AsyncIterator[None]:
        """Serve during the block, which begins when all can be called. Its normal end lets running work finish."""
        async with self._server(drain_timeout) as server:
            await server.started.wait()
            if server.task.done():
                server.task.result()
            yield
            server.drain()
            await asyncio.wait([server.task])

    @asynccontextmanager
    async def _server(self, drain_timeout: Duration) -> AsyncIterator["_Server"]:
        if self._is_serving:
            raise InvalidArgumentError("This connection serves already. Call serve() once.")
        if not self._definitions:
            raise InvalidArgumentError(
                "There is nothing to serve. Use @mesh.agent, @mesh.workflow or @mesh.worker first."
            )
        server = _Server(self._requests, self._definitions, seconds(drain_timeout))
        self._is_serving = True
        try:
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
        if any(
            all(one.offer.get(key) == offer.get(key) for key in ("type", "name", "version"))
            for one in self._definitions
        ):
            raise AlreadyExistsError(f"This connection defines '{offer['name']}' already. Choose another name.")
        self._definitions.append(definition)


def _fields_of(state: Any, names: Sequence[str]) -> dict[str, object] | None:
    return {name: state.get(name) if isinstance(state, dict) else getattr(state, name) for name in names} or None


def _check_name(name: object) -> None:
    if not isinstance(name, str):
        raise TypeError('This decorator needs a name. Write it as in @mesh.agent("name").')


class _Server:
    """Opens one session after another."""

    def __init__(self, requests: Requests, definitions: list[Definition], drain_seconds: float) -> None:
        self._requests = requests
        self._definitions = definitions
        self._drain_seconds = drain_seconds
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
        log.info("Serving %s.", ", ".join(one.offer["name"] for one in self._definitions))
        self._pauses = pauses(2)
        self.started.set()

    def _on_end(self, task: asyncio.Task[None]) -> None:
        if self.started.is_set() and not task.cancelled() and task.exception():
            log.error("No longer serving: %s", task.exception())
        self.started.set()
        if self._deadline:
            self._deadline.cancel()

    async def _run(self) -> None:
        connection = self._requests.connection
        while True:
            try:
                await self._requests.connected(patient=True)
                self._session = Session(self._requests, self._definitions, self._on_ready)
                await self._session.run()
            except QuorateError as error:
                if connection.is_closed and connection.error.reason == "closed":
                    return
                if connection.is_closed:
                    raise connection.error from None
                if error.code not in _PASSING or error.reason == "route" or connection.line is None:
                    raise
                log.info("Serving was interrupted: %s", error)
            finally:
                self._session = None
            if self._deadline:
                return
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
