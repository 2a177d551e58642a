"""Real nodes from this checkout."""

import json
import os
import secrets
import shutil
import subprocess
import sys
import tempfile
import threading
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

import quorate

ROOT = Path(__file__).parents[2]
LAST_RELEASE = "f4040973"
NODE = shutil.which("node", path=f"{ROOT / 'node_modules/.bin'}{os.pathsep}{os.environ['PATH']}")
IS_BUILT = os.environ.get("QUORATE_TEST_BUILD") == "1"
IS_BUNDLED = os.environ.get("QUORATE_TEST_BUNDLE") == "1"
BUNDLE = [f"--import={(ROOT / 'test/use-bundle.mjs').as_uri()}"] if IS_BUNDLED else []
BUILT = [NODE, *BUNDLE, ROOT / "dist/cli/main.js"]
CLI = BUILT if IS_BUILT else [NODE, "--conditions=quorate-source", ROOT / "src/cli/main.ts"]


def half(cases):
    """Mark every other one of these tuples as slow. `scripts/check-python.ts` passes on the half of the commit."""
    chosen = int(os.environ.get("QUORATE_HALF") or 0)
    return [pytest.param(*case, marks=() if at % 2 == chosen else pytest.mark.slow) for at, case in enumerate(cases)]


class Node:
    """`quorate up`. `ready` is what it has announced, and `env` leads a Python process to it."""

    token = secrets.token_hex(16)

    def __init__(self, process, home):
        self.process = process
        self.home = home
        self.ready = next((event for event in map(json.loads, process.stdout) if event.get("event") == "ready"), None)
        assert self.ready, "The node has ended before it was ready."
        self.url = self.ready.get("http")
        self.env = {**os.environ, "QUORATE_URL": self.url, "QUORATE_TOKEN": self.token}
        threading.Thread(target=self._show_output, daemon=True).start()

    def _show_output(self):
        with self.process.stdout as lines:
            for line in lines:
                sys.stderr.write(line)

    def connect(self, **options):
        return quorate.connect(self.url, **{"token": self.token, **options})

    def kill(self):
        self.process.kill()
        self.process.wait()


@contextmanager
def machine():
    """Yield a function that starts a node with flags. Its nodes find each other, and no others."""
    # The path of pytest's own directory can be too long for a socket.
    with tempfile.TemporaryDirectory(prefix="q") as home, ExitStack() as stack:
        env = {
            **os.environ,
            "QUORATE_STATE_DIR": f"{home}/state",
            "QUORATE_RUNTIME_DIR": f"{home}/run",
            "QUORATE_HTTP_TOKEN": Node.token,
        }

        def start(*flags, http=True):
            command = [*CLI, "up", "--json", *(["--http", "0", "--http-admin"] if http else []), *flags]
            process = subprocess.Popen(command, env=env, stdout=subprocess.PIPE, encoding="utf-8")
            stack.callback(process.wait)
            stack.callback(process.kill)
            return Node(process, Path(home))

        yield start


@pytest.fixture(scope="session")
def node():
    """The node that all tests share. Use `name` for what you keep in it."""
    with machine() as start:
        yield start("--echo", "--load", Path(__file__).with_name("application.mjs"))


@pytest.fixture
def start_node():
    with machine() as start:
        yield start


@pytest.fixture
async def mesh(node):
    async with node.connect() as mesh:
        yield mesh


@pytest.fixture
def name():
    return f"n{secrets.token_hex(6)}"
