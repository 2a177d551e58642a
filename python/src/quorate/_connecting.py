"""How the options of `connect` lead to a node."""

import os
from collections.abc import Sequence
from ssl import SSLContext
from typing import TYPE_CHECKING

from ._connection import Connection, Token
from ._dialing import Addresses, Dialer
from ._fields import Duration, seconds
from ._local import LocalNodes
from ._requests import Requests
from .errors import InvalidArgumentError

if TYPE_CHECKING:
    from .mesh import Mesh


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
) -> "Mesh":
    """Connect to a mesh, with `async with` or `await`.

    Without an address, it uses the control socket of `quorate up`. `QUORATE_URL` can hold several addresses with
    commas. The token is a granted one, or the HTTP API's own. An `async` token function runs on your event loop.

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
        wait: Whether opening waits for a node that is not there yet, however long. Otherwise it fails in a moment.
        fail_fast: Give up a silent node within five seconds, if another answers. By default, calls that cannot be
            repeated wait for it for about 30 s, since it may only be busy. So does the whole connection, while it
            serves a plain call or an agent with attributes.
    """
    from .mesh import Mesh  # That module exports this function.

    url = os.environ.get("QUORATE_URL") or None if url is None else url
    inherited = os.environ.get("QUORATE_TOKEN", "")
    # `quorate lock` puts its fencing token, a number, into the same variable.
    if token is None and inherited and not inherited.isdigit():
        token = inherited
    dialer: Dialer = (
        LocalNodes(mesh, start=start)
        if url is None
        else Addresses(url.split(",") if isinstance(url, str) else url, ssl)
    )
    if url is not None and token is None:
        raise InvalidArgumentError("An address needs a token. Pass token=, or set QUORATE_TOKEN.")
    return Mesh(Requests(Connection(dialer, token, waits=wait, fails_fast=fail_fast), seconds(offline_timeout)))
