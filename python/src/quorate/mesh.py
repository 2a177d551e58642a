"""`connect`, and the mesh that it returns."""

import asyncio
import os
import re
from collections.abc import AsyncGenerator, Generator, Sequence
from ssl import SSLContext
from typing import Any, Literal, Self

from ._background import spawn
from ._connection import Connection, Token
from ._dialing import Addresses
from ._fields import Duration, T, seconds
from ._requests import Requests
from .errors import InvalidArgumentError
from .maps import Map


class Mesh:
    """A connection to a mesh. Any task, thread or event loop of the process may use it."""

    def __init__(self, requests: Requests) -> None:
        self._requests = requests
        self._connection = requests.connection

    async def __aenter__(self) -> Self:
        try:
            await self._requests.connected()
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __await__(self) -> Generator[Any, None, Self]:
        return self.__aenter__().__await__()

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

    async def renew_token(self) -> None:
        """Call the token function now, for a grant that has changed."""
        await asyncio.shield(asyncio.wrap_future(spawn(self._connection.renew())))

    def map(self, name: str, of: type[T] | None = None) -> Map[T]:
        """Return a shared map, whose values are read as the type `of`."""
        return Map(self._requests, name, of)

    async def request(
        self, route: str, /, *, timeout: Duration | None = None, idempotency_key: str | None = None, **fields: Any
    ) -> Any:
        """Return the reply of any route of docs/http.md. `if_version` stands for `ifVersion`, and `as_` for `as`."""
        return await self._requests.ask(route, _in_camel_case(fields), timeout=timeout, key=idempotency_key)

    def subscribe(self, route: str, /, **fields: Any) -> AsyncGenerator[Any, None]:
        """Like `request`, for a route with several replies."""
        return self._requests.loop(route, _in_camel_case(fields))


def _in_camel_case(fields: dict[str, Any]) -> dict[str, Any]:
    return {re.sub("_(.?)", lambda found: found[1].upper(), name): value for name, value in fields.items()}


def connect(
    url: str | Sequence[str] | None = None,
    *,
    token: Token | None = None,
    offline_timeout: Duration = 30,
    ssl: SSLContext | None = None,
) -> Mesh:
    """Connect to a mesh, with `async with` or `await`.

    Args:
        url: One or more nodes, tried in turn. Default: `QUORATE_URL`, else this user's node on this machine.
        token: A token, or a function that is asked for a new one in time. Default: `QUORATE_TOKEN`.
        offline_timeout: How long a request waits for a connection.
        ssl: For `wss` with your own certificate authority.
    """
    url = os.environ.get("QUORATE_URL") or None if url is None else url
    token = os.environ.get("QUORATE_TOKEN") or None if token is None else token
    dialer = Addresses(url.split(",") if isinstance(url, str) else url or [], ssl)
    if url is not None and token is None:
        raise InvalidArgumentError("An address needs a token. Pass token=, or set QUORATE_TOKEN.")
    return Mesh(Requests(Connection(dialer, token), seconds(offline_timeout)))
