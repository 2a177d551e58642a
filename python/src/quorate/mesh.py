"""`connect`, and the mesh that it returns."""

import asyncio
import os
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Sequence
from ssl import SSLContext
from typing import Any, Literal, Self, overload

from ._background import spawn
from ._command import load_project
from ._connection import Connection, Token
from ._definition import definition_of
from ._dialing import Addresses, Dialer
from ._fields import Duration, T, seconds
from ._local import LocalNodes
from ._primitives import Primitives
from ._records import camel_case
from ._requests import Requests
from .errors import InvalidArgumentError
from .runs import Input
from .serving import Serving
from .tasks import Queue, TypedQueue


class Mesh(Primitives, Serving):
    """A connection to a mesh. Any task, thread or event loop of the process may use it.

    The socket and all renewals have their own thread, so a blocked event loop loses no lease. One native call that
    holds the GIL for two heartbeats (30 s) can lose the connection. After a `fork`, open it again.

    It opens any number of times, and its handles and definitions stay valid. Of overlapping `async with` blocks, the
    last one closes it.

    After a lost connection, streams miss and repeat nothing, and no write happens twice. A call or write that was sent
    and then times out raises `UnknownOutcomeError`. Cancelling a task cancels its request.
    """

    _blocks = 0

    @property
    def _connection(self) -> Connection:
        return self._requests.connection

    async def __aenter__(self) -> Self:
        self._requests.connection = self._connection.reopened()
        self._blocks += 1
        try:
            await self._connection.opened(self._requests.connected)
            await self._declarations.accepted()
        except BaseException:
            await self.__aexit__()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        self._blocks = max(0, self._blocks - 1)
        if self._blocks == 0:
            await self.close()

    def __await__(self) -> Generator[Any, None, Self]:
        yield from self.__aenter__().__await__()
        self._blocks -= 1
        return self

    async def close(self) -> None:
        """End the connection. Watches end, and open requests fail."""
        await self._connection.close()

    @property
    def status(self) -> Literal["connecting", "connected", "closed"]:
        """The state of the connection. The logger `quorate` reports its changes."""
        if self._connection.is_closed:
            return "closed"
        line = self._connection.line
        return "connected" if line and not line.is_lost else "connecting"

    async def renew_token(self, token: str | None = None) -> None:
        """Use this token, or call the token function now. Raises `NotPermittedError` if the node refuses it.

        That also brings back a mesh whose token was refused. With a token function, so does the next request.
        """
        await asyncio.shield(asyncio.wrap_future(spawn(self._connection.renew(token))))
        await self._requests.connected()

    async def call(
        self,
        agent: str,
        message: object = ...,
        /,
        *,
        method: str | None = None,
        returns: type[T] | None = None,
        timeout: Duration | None = None,
    ) -> T:
        """Call an agent by its id, and return the reply as the type `returns`."""
        return await self.agents.get(agent)[method](message, returns=returns, timeout=timeout)

    def stream(
        self,
        agent: str,
        message: object = ...,
        /,
        *,
        method: str | None = None,
        of: type[T] | None = None,
        timeout: Duration | None = None,
    ) -> AsyncGenerator[T]:
        """Call an agent, and yield the items of its streamed reply."""
        return self.agents.get(agent)[method].stream(message, of=of, timeout=timeout)

    @overload
    def tasks(self, name: str, *, returns: type[T] | None = None) -> Queue[T]: ...
    @overload
    def tasks(self, name: Callable[[Input], Awaitable[T]]) -> TypedQueue[Input, T]: ...
    @overload
    def tasks(self, name: Callable[[Input], T]) -> TypedQueue[Input, T]: ...
    @overload
    def tasks(self, name: Callable[..., Awaitable[T]]) -> Queue[T]: ...
    @overload
    def tasks(self, name: Callable[..., T]) -> Queue[T]: ...
    def tasks(self, name: object, *, returns: Any = None) -> Queue[Any]:
        """Return a queue of tasks, by its name or by its `quorate.worker`, which gives it types."""
        if isinstance(name, str):
            return Queue(self._requests, name, returns)
        worker = definition_of(name, "worker")
        return TypedQueue(self._requests, worker.name, returns or worker.result_type())

    async def request(
        self, route: str, /, *, timeout: Duration | None = None, idempotency_key: str | None = None, **fields: Any
    ) -> Any:
        """Return the reply of any route of the HTTP API. `if_version` stands for `ifVersion`, and `as_` for `as`."""
        return await self._requests.ask(route, _in_camel_case(fields), timeout=timeout, key=idempotency_key)

    def subscribe(self, route: str, /, **fields: Any) -> AsyncGenerator[Any]:
        """Like `request`, for a route with several replies."""
        return self._requests.loop(route, _in_camel_case(fields))


def _in_camel_case(fields: dict[str, Any]) -> dict[str, Any]:
    return {camel_case(name): value for name, value in fields.items()}


def connect(
    url: str | Sequence[str] | None = None,
    *,
    token: Token | None = None,
    mesh: str | None = None,
    offline_timeout: Duration = 30,
    ssl: SSLContext | None = None,
    start: bool = False,
    wait: bool = False,
    fail_fast: bool = False,
    project: str | None = None,
) -> Mesh:
    """Connect to a mesh, with `async with` or `await`.

    Without an address, it uses the control socket of `quorate up` or `runMesh`. `QUORATE_URL` can hold several
    addresses with commas. The token is a granted one, or the HTTP API's own. An `async` token function runs on your
    event loop.

    Args:
        url: One or more nodes, tried in turn. Default: `QUORATE_URL`, else this user's node on this machine.
        token: A token, or a function that is asked for a new one in time. Default: `QUORATE_TOKEN`.
        mesh: Which mesh of this machine, if there is no `url`. Default: the only one, else "default".
        offline_timeout: How long a request waits for a connection.
        ssl: For `wss` with your own certificate authority.
        start: Start this machine's node of `mesh` (default: "default") whenever none runs, also after a crash. It is
            ignored if there is an address. All processes share the node, which has the environment of the first. It
            keeps its data under `QUORATE_STATE_DIR`, and its log in `QUORATE_RUNTIME_DIR`, as `MESH.log`. It stops 30 s
            after its last client has left. After an upgrade, wait that long, or end the process in `MESH.pid` there.
            Without a name, the mesh belongs to the first project that uses it, and another project is refused.
        wait: Whether opening waits for a node that is not there yet, however long. Otherwise it fails in a moment.
        fail_fast: Give up a silent node within five seconds, if another answers. By default, calls that cannot be
            repeated wait for it for about 30 s, since it may only be busy. So does the whole connection, while it
            serves a plain call or an agent with attributes.
        project: The name of the mesh, unless the setting `MESH` gives another. The variables that the environment
            lacks are first set from `.env.local` and `.env`, and a node that is started takes the project's settings.
    """
    if project is not None:
        if mesh is not None:
            raise InvalidArgumentError("Both project= and mesh= name the mesh. Leave one out.")
        mesh = load_project(project)
    url = os.environ.get("QUORATE_URL") or None if url is None else url
    inherited = os.environ.get("QUORATE_TOKEN", "")
    # `quorate lock` puts its fencing token, a number, into the same variable.
    if token is None and inherited and not inherited.isdigit():
        token = inherited
    dialer: Dialer = (
        LocalNodes(mesh, start=start, is_project=project is not None)
        if url is None
        else Addresses(url.split(",") if isinstance(url, str) else url, ssl)
    )
    if url is not None and token is None:
        raise InvalidArgumentError("An address needs a token. Pass token=, or set QUORATE_TOKEN.")
    return Mesh(Requests(Connection(dialer, token, waits=wait, fails_fast=fail_fast), seconds(offline_timeout)))
