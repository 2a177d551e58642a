"""What Windows has in place of Unix sockets and `flock`."""

import asyncio
import ctypes
import hmac
import msvcrt
import os
import re
import socket
import sys
from contextlib import ExitStack, closing, suppress
from ctypes import wintypes
from pathlib import Path
from typing import IO

assert sys.platform == "win32"  # Type checkers on other systems skip the rest.

_GENERIC_WRITE = 0x40000000
_FILE_SHARE_READ = 1
_OPEN_ALWAYS = 4
_ERROR_SHARING_VIOLATION = 32

_create_file = ctypes.WinDLL("kernel32", use_last_error=True).CreateFileW
_create_file.restype = wintypes.HANDLE

# An event loop has only weak references to its tasks.
_relays: set[asyncio.Future[tuple[None, None]]] = set()


def open_locked(path: Path) -> IO[str] | None:
    """Open a file as its only writer. A child can inherit that, unlike a lock of `LockFile`."""
    handle = _create_file(str(path), _GENERIC_WRITE, _FILE_SHARE_READ, None, _OPEN_ALWAYS, 0, None)
    if handle != wintypes.HANDLE(-1).value:
        return open(msvcrt.open_osfhandle(handle, os.O_APPEND | os.O_NOINHERIT), "a")
    if (code := ctypes.get_last_error()) == _ERROR_SHARING_VIOLATION:
        return None
    raise OSError(None, ctypes.FormatError(code), str(path), code)


async def connect_pipe(path: Path) -> socket.socket:
    """Connect to the pipe that the file names, and exchange its secrets as src/control/pipe.ts does.

    `websockets` accepts only sockets, so the result is a socket that is relayed to the pipe until either closes.
    """
    if not (found := re.fullmatch(rb"(\w{32}) (\w{32}) (\w{32})\n", path.read_bytes())):
        raise ConnectionError(f"{path} does not name a pipe.")
    name, of_client, of_node = found.groups()
    with ExitStack() as on_failure:
        from_node, to_node = await _open_pipe(rf"\\.\pipe\quorate-{name.decode()}")
        on_failure.callback(to_node.close)
        to_node.write(of_client)
        if not hmac.compare_digest(await from_node.readexactly(len(of_node)), of_node):
            raise ConnectionError(f"The pipe of {path} does not know its secret.")
        client, relayed = map(on_failure.enter_context, socket.socketpair())
        # The pair is made over loopback, and older versions of Python do not check who has connected (CVE-2024-3219).
        if client.getpeername() != relayed.getsockname():
            raise ConnectionError("Another process has connected to the relay.")
        for end in (client, relayed):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        client.setblocking(False)
        from_client, to_client = await asyncio.open_connection(sock=relayed)
        on_failure.pop_all()
    relay = asyncio.gather(_copy(from_node, to_client), _copy(from_client, to_node))
    _relays.add(relay)
    relay.add_done_callback(_relays.discard)
    return client


async def _open_pipe(name: str) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    loop = asyncio.get_running_loop()
    assert isinstance(loop, asyncio.ProactorEventLoop)
    reader = asyncio.StreamReader()
    transport, protocol = await loop.create_pipe_connection(lambda: asyncio.StreamReaderProtocol(reader), name)
    return reader, asyncio.StreamWriter(transport, protocol, reader, loop)


async def _copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    # The other end learns of a broken connection when its own closes.
    with closing(target), suppress(OSError):
        while data := await source.read(65536):
            target.write(data)
            await target.drain()
