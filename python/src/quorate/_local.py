"""Reaches this user's node on this machine through its control socket, which no other user can open."""

import asyncio
import os
import re
import socket
import stat
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from time import monotonic
from typing import NamedTuple

from websockets.asyncio.client import ClientConnection
from websockets.exceptions import InvalidHandshake

from ._command import check_project
from ._dialing import open_socket
from ._starting import Starter
from .errors import InvalidArgumentError, NotDeliveredError

if sys.platform == "win32":
    from ._windows import connect_pipe

_GREETING_SECONDS = 5
_STRAGGLER_SECONDS = 0.25  # Once a node of the wanted mesh has greeted, one that hangs gets only this long.
_START_SECONDS = 8  # Within the time of one attempt to connect. The next attempt waits for the same node.
# As `problemWithPath` in src/base/checks/arguments.ts.
_OF_SHELL = re.compile(r"^[~'\"`\u2018\u201c]|['\"`\u2019\u201d]$|\$[{(]|^\$\w+|(?<=[\\/])\$[A-Z_]{2,}|^%\w+%")


class _Node(NamedTuple):
    mesh: str
    line: socket.socket


class LocalNodes:
    place = "the node on this machine"
    size = 1

    def __init__(self, mesh: str | None, *, start: bool = False, is_project: bool = False) -> None:
        if start and mesh is not None and not re.fullmatch(r"[A-Za-z0-9._-]{1,64}", mesh):
            raise InvalidArgumentError(f"{mesh!r} cannot name a mesh. Use 1 to 64 characters of a-z A-Z 0-9 . _ -")
        # Where a program keeps its data must not depend on which other mesh happens to run.
        self._own = (mesh or "default") if start else None
        self._mesh = self._own or mesh
        self._name = mesh
        self._is_project = is_project
        self._may_be_foreign = start and mesh is None
        self.first_attempts = 4 if start else 3

    async def dial(self, token: str | None) -> ClientConnection:
        # The command of `quorate up -- COMMAND` lives and ends with that node.
        if self._own is None or self._own == os.environ.get("_QUORATE_PARENT_MESH"):
            self._may_be_foreign = False
            return await self._join(token)
        starter = Starter(self._name, _control_directory(), is_project=self._is_project)
        deadline = monotonic() + _START_SECONDS
        while monotonic() < deadline:
            try:
                opened = await self._join(token)
            except NotDeliveredError:
                await asyncio.to_thread(starter.ensure)
                await asyncio.sleep(0.05)
            else:
                starter.repeat_warnings()
                # A node that this process has started has checked that itself.
                if self._may_be_foreign and not starter.has_started:
                    try:
                        await asyncio.to_thread(check_project)
                    except BaseException:
                        opened.transport.abort()
                        raise
                self._may_be_foreign = False
                return opened
        text = f"The node on this machine was started, but does not answer yet. See {starter.log}."
        raise NotDeliveredError(text, {"reason": "offline"})

    async def scout(self, token: str | None, ahead: int) -> ClientConnection:
        if self._may_be_foreign:  # A scout must not overtake a slow check.
            raise NotDeliveredError("The project of this machine's mesh is not checked yet.", {"reason": "offline"})
        return await self._join(token)

    def skip(self, ahead: int) -> None:
        """Each attempt tries all nodes."""

    async def _join(self, token: str | None) -> ClientConnection:
        with _closing_all() as sockets:
            nodes = await _greeted_nodes(self._mesh or "default", sockets)
            names = sorted({node.mesh for node in nodes})
            if self._mesh is None and len(names) > 1 and "default" not in names:
                raise InvalidArgumentError(f"This machine runs the meshes {names}. Choose one with connect(mesh=...).")
            wanted = self._mesh or (names[0] if len(names) == 1 else "default")
            refusal = None
            for mesh, line in nodes:
                if mesh != wanted:
                    continue
                sockets.remove(line)  # The WebSocket owns it now. On Windows, the event loop would refuse a copy.
                try:
                    opened = await open_socket("ws://localhost/v1/ws", token, sock=line)
                except (InvalidHandshake, OSError) as error:
                    refusal = error
                else:
                    self._mesh = mesh  # A reconnect must not lead to another mesh.
                    return opened
        command = "quorate up" + ("" if wanted == "default" else f" --mesh {wanted}")
        advice = f"Pass start=True to connect, or start one with: {command}"
        if refusal:
            advice = "Start that node with runMesh, without `clients: false`, or with `quorate up`."
        text = f"No Quorate node {'serves Python' if refusal else 'answers'} on this machine. {advice}"
        raise NotDeliveredError(text, {"reason": "offline"}) from refusal


@contextmanager
def _closing_all() -> Iterator[set[socket.socket]]:
    sockets: set[socket.socket] = set()
    try:
        yield sockets
    finally:
        for line in sockets:
            line.close()


def _places() -> list[Path]:
    """Return where src/control/directory.ts puts sockets, in its order."""
    env = os.environ
    if chosen := env.get("QUORATE_RUNTIME_DIR"):
        if found := _OF_SHELL.search(chosen.strip()):
            raise InvalidArgumentError(
                f"QUORATE_RUNTIME_DIR contains {found[0]}, which only a shell understands. "
                "Write the whole path, without quotes or variables."
            )
        return [Path(chosen)]
    if sys.platform == "win32":
        return [Path(env.get("LOCALAPPDATA") or Path.home() / "AppData/Local", "quorate-run")]
    user = os.getuid()
    runtime = [
        Path(at) for at in (env.get("XDG_RUNTIME_DIR"), f"/run/user/{user}") if at and _is_own(Path(at).resolve())
    ]
    if runtime:
        return [runtime[0] / "quorate"]
    temporary = dict.fromkeys(["/tmp", env.get("TMPDIR") or env.get("TMP") or env.get("TEMP")])
    return [Path(at, f"quorate-{user}") for at in temporary if at]


def _control_directory() -> Path:
    """Return the first place that can be made private."""
    problems = []
    for place in _places():
        try:
            place.mkdir(0o700, parents=True, exist_ok=True)
            if _is_own(place):
                place.chmod(0o700)
                return place
            problems.append(f"{place} is a link, or another user's")
        except OSError as error:
            problems.append(str(error))
    raise InvalidArgumentError(f"The node has no place for its socket: {problems[0]}. Set QUORATE_RUNTIME_DIR.")


def _socket_paths() -> list[Path]:
    return sorted(path for place in _places() if _is_own(place) for path in place.glob("*.sock") if _is_own(path))


def _is_own(path: Path) -> bool:
    """What belongs to another user could answer in place of a node."""
    try:
        found = path.lstat()
    except OSError:
        return False
    # Windows reports no owner. There, the user's profile is private.
    return (sys.platform == "win32" or found.st_uid == os.getuid()) and not stat.S_ISLNK(found.st_mode)


async def _greeted_nodes(wanted: str, sockets: set[socket.socket]) -> list[_Node]:
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(_node_at(path, sockets)) for path in _socket_paths()]
        pending = set(tasks)
        while pending and not any(task.done() and (node := task.result()) and node.mesh == wanted for task in tasks):
            _, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
        if pending:
            await asyncio.wait(pending, timeout=_STRAGGLER_SECONDS)
        for task in pending:
            task.cancel()
    return [node for task in tasks if not task.cancelled() and (node := task.result())]


async def _node_at(path: Path, sockets: set[socket.socket]) -> _Node | None:
    """Connect, and read the greeting. Return None if the node is dead or suspended."""
    loop = asyncio.get_running_loop()
    frame = b""
    try:
        async with asyncio.timeout(_GREETING_SECONDS):
            if sys.platform == "win32":
                sockets.add(line := await connect_pipe(path))
            else:
                sockets.add(line := socket.socket(socket.AF_UNIX))
                line.setblocking(False)
                await loop.sock_connect(line, str(path))
            while len(frame) < 4 + int.from_bytes(frame[:4]):
                if not (more := await loop.sock_recv(line, 4096)):
                    return None
                frame += more
    except OSError, EOFError:
        return None
    items = _texts_in(frame[4:])
    return next((_Node(value, line) for name, value in zip(items, items, strict=False) if name == "mesh"), None)


def _texts_in(cbor: bytes) -> Iterator[str]:
    """Yield the names and values of a flat CBOR map, with "" for a number."""
    at = 1
    while at < len(cbor):
        major, short = divmod(cbor[at], 32)
        start = at + 1 + (0 if short < 24 else 1 << (short - 24))
        length = short if short < 24 else int.from_bytes(cbor[at + 1 : start])
        at = start + (length if major == 3 else 0)
        yield cbor[start:at].decode(errors="replace")
