"""Starts one node for all processes of a machine.

The process that locks the pid file starts the node, which inherits the lock. So the lock is held exactly as long as a
node starts, runs or stops, whichever process is killed. The node belongs to no client, and ends when all have left.
"""

import logging
import os
import re
import subprocess
import sys
import threading
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import IO, Any

from ._command import command, in_python
from .errors import InvalidArgumentError, NotDeliveredError

_IDLE = "30s"  # Longer than the reload of an application.
_WARNING = re.compile(r"^.{0,20}? warn (.*)", re.MULTILINE)  # After the time of day.


if sys.platform == "win32":
    from ._windows import open_locked

    def _detached_with(lock: IO[str]) -> dict[str, Any]:
        # Windows has no `pass_fds`. The node never reads its standard input.
        return {"stdin": lock, "creationflags": subprocess.CREATE_NO_WINDOW | subprocess.CREATE_NEW_PROCESS_GROUP}

else:
    import fcntl

    def open_locked(path: Path) -> IO[str] | None:
        """Return None if another process has the lock."""
        with ExitStack() as on_failure:
            file = on_failure.enter_context(path.open("a"))
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return None
            on_failure.pop_all()
            return file

    def _detached_with(lock: IO[str]) -> dict[str, Any]:
        return {"stdin": subprocess.DEVNULL, "pass_fds": [lock.fileno()], "start_new_session": True}


def is_locked(path: Path) -> bool:
    if lock := open_locked(path):
        lock.close()
    return lock is None


class Starter:
    def __init__(self, mesh: str | None, directory: Path, *, is_project: bool = False) -> None:
        self.log = directory / f"{mesh or 'default'}.log"
        self._pid_file = directory / f"{mesh or 'default'}.pid"
        # The node of a test must not take the project's data directory, peers or archive.
        is_tested = "_QUORATE_TESTED" in os.environ
        flag = "--project" if is_project and not is_tested else "--mesh"
        self._name = [] if mesh is None else [f"{flag}={mesh}"]
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def has_started(self) -> bool:
        return self._process is not None

    def ensure(self) -> None:
        """Start the node unless one lives. Raises if the one from an earlier call has ended."""
        if self._process is None:
            self._start()
        elif (code := self._process.returncode) is not None:
            said = in_python(self.log.read_text("utf-8", "replace")[-2000:].strip())
            text = f"The node ended with code {code} while it was starting. See {self.log}:\n{said}"
            raise NotDeliveredError(text, {"reason": "offline"})

    def repeat_warnings(self) -> None:
        """Log what the node has warned of at its start, such as another mesh of its name. Few people read its log."""
        if self._process is not None:
            for warning in _WARNING.findall(self.log.read_text("utf-8", "replace")):
                logging.getLogger("quorate").warning("The node that was started warns: %s", warning)

    def _start(self) -> None:
        if os.environ.get("QUORATE_STATE_DIR") == "":
            raise InvalidArgumentError("QUORATE_STATE_DIR is empty, so the node would store nothing. Unset it.")
        if is_locked(self._pid_file):
            return
        # Without the lock, since this takes a while, and a process that forks meanwhile would keep it.
        words = [*command(), "up", *self._name, "--until-idle", _IDLE, "--no-agent-events"]
        if not (lock := open_locked(self._pid_file)):
            return
        with lock:
            lock.truncate(0)
            # The first node finds no log, and Windows does not rename one that is being read.
            with suppress(FileNotFoundError, PermissionError):
                self.log.replace(f"{self.log}.1")  # It may say why the last node ended.
            with self.log.open("wb") as log:
                # Ctrl-C does not reach a detached node, so its clients can finish their work.
                self._process = subprocess.Popen(words, stdout=log, stderr=log, **_detached_with(lock))
            lock.write(f"{self._process.pid}\n")
        threading.Thread(target=self._process.wait, name="quorate-node", daemon=True).start()
        logging.getLogger("quorate").info("Started a node as process %d. Its log is %s.", self._process.pid, self.log)
