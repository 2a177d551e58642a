"""Reaches this user's node on this machine through its control socket, which no other user can open."""

import asyncio
import os
import socket
import stat
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

from websockets.asyncio.client import ClientConnection
from websockets.exceptions import InvalidHandshake

from ._dialing import open_socket
from .errors import InvalidArgumentError, NotDeliveredError

_GREETING_SECONDS = 5


class LocalNodes:
    place = "the node on this machine"
    first_attempts = 3

    def __init__(self, mesh: str | None) -> None:
        if sys.platform == "win32":
            raise InvalidArgumentError("On Windows, run 'npx quorate up --http 8080', and pass its address and token.")
        self._mesh = mesh

    async def dial(self, token: str | None) -> ClientConnection:
        with ExitStack() as stack:
            sockets = {path: stack.enter_context(socket.socket(socket.AF_UNIX)) for path in _socket_paths()}
            meshes = await asyncio.gather(*(_mesh_at(path, one) for path, one in sockets.items()))
            names = sorted({name for name in meshes if name})
            if self._mesh is None and len(names) > 1 and "default" not in names:
                raise InvalidArgumentError(f"This machine runs the meshes {names}. Choose one with connect(mesh=...).")
            wanted = self._mesh or (names[0] if len(names) == 1 else "default")
            refusal = None
            for one, mesh in zip(sockets.values(), meshes, strict=True):
                if mesh != wanted:
                    continue
                try:
                    opened = await open_socket("ws://localhost/v1/ws", token, sock=one.dup())
                except (InvalidHandshake, OSError) as error:
                    refusal = error
                else:
                    self._mesh = mesh  # A reconnect must not lead to another mesh.
                    return opened
        command = "npx quorate up" + ("" if wanted == "default" else f" --mesh {wanted}")
        text = f"No Quorate node {'serves Python' if refusal else 'answers'} on this machine. Start one with: {command}"
        raise NotDeliveredError(text, {"reason": "offline"}) from refusal


def _socket_paths() -> list[Path]:
    """Look where src/control/directory.ts puts them."""
    env, user = os.environ, os.getuid()
    runtime = [
        Path(at) for at in (env.get("XDG_RUNTIME_DIR"), f"/run/user/{user}") if at and _is_own(Path(at).resolve())
    ]
    if chosen := env.get("QUORATE_RUNTIME_DIR"):
        places = [Path(chosen)]
    elif runtime:
        places = [runtime[0] / "quorate"]
    else:
        places = [
            Path(at, f"quorate-{user}") for at in {"/tmp", env.get("TMPDIR") or env.get("TMP") or env.get("TEMP")} if at
        ]
    return sorted(path for place in places if _is_own(place) for path in place.glob("*.sock") if _is_own(path))


def _is_own(path: Path) -> bool:
    """What belongs to another user could answer in place of a node."""
    try:
        found = path.lstat()
    except OSError:
        return False
    return found.st_uid == os.getuid() and not stat.S_ISLNK(found.st_mode)


async def _mesh_at(path: Path, through: socket.socket) -> str | None:
    """Connect, and read the greeting. Return None if the node is dead or suspended."""
    loop = asyncio.get_running_loop()
    through.setblocking(False)
    frame = b""
    try:
        async with asyncio.timeout(_GREETING_SECONDS):
            await loop.sock_connect(through, str(path))
            while len(frame) < 4 + int.from_bytes(frame[:4]):
                if not (more := await loop.sock_recv(through, 4096)):
                    return None
                frame += more
    except OSError:
        return None
    items = _texts_in(frame[4:])
    return next((value for name, value in zip(items, items, strict=False) if name == "mesh"), None)


def _texts_in(cbor: bytes) -> Iterator[str]:
    """Yield the names and values of a flat CBOR map, with "" for a number."""
    at = 1
    while at < len(cbor):
        major, short = divmod(cbor[at], 32)
        start = at + 1 + (0 if short < 24 else 1 << (short - 24))
        length = short if short < 24 else int.from_bytes(cbor[at + 1 : start])
        at = start + (length if major == 3 else 0)
        yield cbor[start:at].decode(errors="replace")
