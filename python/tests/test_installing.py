"""Outside the checkout, one `pip install` and one command run the template, which survives `kill -9`."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread
from urllib.request import ProxyHandler, Request, build_opener

import pytest
from conftest import ROOT

pytest_plugins = ["quorate.pytest_plugin"]
pytestmark = [pytest.mark.slow, pytest.mark.timeout(900), pytest.mark.usefixtures("quorate_machine")]

PIP = [sys.executable, "-m", "pip", "--quiet"]


class User:
    """A new environment, whose PATH has only git, a shell, and the folders given."""

    def __init__(self, home, *folders):
        self.home, self.bin = home, home / "venv/bin"
        self._path = os.pathsep.join(map(str, [self.bin, *folders]))
        self.run(sys.executable, "-m", "venv", "--without-pip", "venv")
        for name in ("git", "sh"):
            (self.bin / name).symlink_to(shutil.which(name))

    def env(self):
        foreign = ("PYTHONPATH", "GIT_", "MODEL_", "NODE_OPTIONS")
        return {name: value for name, value in os.environ.items() if not name.startswith(foreign)} | {
            "PATH": self._path
        }

    def run(self, *command, cwd="."):
        return subprocess.check_output(command, cwd=self.home / cwd, env=self.env(), encoding="utf-8")

    def install(self, *requirements):
        pins = ROOT / "python/requirements/pins.txt"
        self.run(*PIP, "--python", self.bin / "python", "install", "--no-compile", "-c", pins, *requirements)

    @contextmanager
    def serving(self, *command, cwd="."):
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        env, log = self.env() | {"UVICORN_PORT": str(port)}, self.home / "server.log"
        with log.open("w") as out:
            process = subprocess.Popen(command, cwd=self.home / cwd, env=env, stderr=out, start_new_session=True)
        try:
            server = Server(process, port, log)
            server.wait_for_starts(1)
            yield server
        finally:
            process.terminate()
            with suppress(subprocess.TimeoutExpired):
                process.wait(60)
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            print(log.read_text())


class Server:
    def __init__(self, process, port, log):
        self.process, self._port, self._log = process, port, log

    def wait_for_starts(self, count):
        while self._log.read_text().count("startup complete") < count or not self._listens():
            assert self.process.poll() is None and "Traceback" not in self._log.read_text()
            time.sleep(0.1)

    def _listens(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self._port)) == 0

    def lines(self, body=None):
        request = Request(f"http://127.0.0.1:{self._port}/chats/ada", body, {"Content-Type": "application/json"})
        with build_opener(ProxyHandler({})).open(request, timeout=180) as response:
            yield from map(json.loads, response)

    def ask(self, id):
        return self.lines(json.dumps({"id": id, "text": "Hello"}).encode())


def assert_whole(lines, number):
    """What was streamed since the last restart is the answer, and the model has seen the earlier turns."""
    *streamed, last = lines
    text = ""
    for line in streamed:
        text = "" if line["type"] == "restart" else text + line["text"]
    assert last["type"] == "done"
    assert last["text"].startswith(f"This is answer {number} ") and last["text"].endswith(".env.")
    assert not streamed or text == last["text"]


def nodes():
    return [path.name for path in Path(os.environ["QUORATE_RUNTIME_DIR"]).glob("*.sock")]


@pytest.fixture(scope="module")
def conda(tmp_path_factory):
    if not shutil.which("micromamba"):
        pytest.skip("conda-forge's Node.js needs micromamba.")
    prefix = tmp_path_factory.mktemp("conda") / "env"
    subprocess.check_call(
        ["micromamba", "create", "-qy", "-p", prefix, "--override-channels", "-c", "conda-forge", "nodejs"]
    )
    return prefix / "bin"


@pytest.fixture(scope="module")
def git_url(tmp_path_factory):
    """A repository of the working tree, so that uncommitted changes are tested too."""
    author = User(tmp_path_factory.mktemp("git"))
    repository = author.home / "quorate.git"
    git = ["git", "--git-dir", repository, "--work-tree", ROOT, "-c", "user.name=t", "-c", "user.email=t@invalid"]
    author.run("git", "init", "--quiet", "--bare", repository)
    author.run(*git, "add", ".", ":!test", cwd=ROOT)
    author.run(*git, "commit", "--no-verify", "--no-gpg-sign", "--message", "The working tree", cwd=ROOT)
    return f"git+file://localhost{repository}#subdirectory=python"


@pytest.fixture(scope="module")
def from_wheel(conda, tmp_path_factory):
    user = User(tmp_path_factory.mktemp("wheel"), conda)
    user.run(*PIP, "wheel", "--no-deps", ROOT / "python")
    [wheel] = user.home.glob("*.whl")
    user.install(f"{wheel}[template]", "pytest")
    return user


@pytest.fixture
def from_git(conda, git_url, tmp_path):
    user = User(tmp_path, conda)
    user.install(f"quorate[template] @ {git_url}")
    return user


@pytest.fixture
def with_only_pip(git_url, tmp_path):
    user = User(tmp_path)
    user.install(f"quorate[node,template] @ {git_url}")
    return user


@pytest.mark.parametrize("installed", ["from_wheel", "from_git", "with_only_pip"])
def test_one_command_runs_the_template_which_outlives_its_node(installed, request, quorate_machine):
    user = request.getfixturevalue(installed)
    with user.serving("quorate", "init", "shop", "--run") as server:
        first = next(answer := server.ask("a"))
        quorate_machine.kill_nodes()
        assert_whole([first, *answer], 1)
    assert re.search(r"^quorate\S* @ (git\+)?file:", (user.home / "shop/requirements.txt").read_text(), re.M)
    assert "(commit " in user.run("quorate", "--version")


def test_one_node_outlives_killed_workers_and_a_reload(from_wheel):
    from_wheel.run("quorate", "init", "busy")
    with from_wheel.serving("uvicorn", "app:app", "--workers", "2", cwd="busy") as server:
        server.wait_for_starts(2)
        [node] = nodes()
        assert next(server.ask("a"))["type"] == "item"
        os.killpg(server.process.pid, signal.SIGKILL)
    with from_wheel.serving("uvicorn", "app:app", "--reload", cwd="busy") as server:
        assert_whole(server.ask("a"), 1)
        (from_wheel.home / "busy/chat.py").touch()
        server.wait_for_starts(2)
        assert_whole(server.ask("b"), 2)
        assert [turn["id"] for turn in next(server.lines())] == ["a", "b"]
        assert nodes() == [node]


class Provider(BaseHTTPRequestHandler):
    """Refuses until its server `works`, and then answers with the key that it got."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        choice = {"index": 0, "delta": {"content": self.headers["Authorization"]}, "finish_reason": "stop"}
        chunk = {"id": "1", "object": "chat.completion.chunk", "created": 1, "model": "m", "choices": [choice]}
        self.send_response(200 if self.server.works else 401)
        self.end_headers()
        self.wfile.write(f"data: {json.dumps(chunk)}\n\ndata: [DONE]\n\n".encode())


def test_the_project_passes_its_test_and_uses_the_key_in_its_env(from_wheel, request):
    from_wheel.run("quorate", "init", "keyed")
    assert "1 passed" in from_wheel.run("pytest", cwd="keyed")
    provider = HTTPServer(("127.0.0.1", 0), Provider)
    Thread(target=provider.serve_forever, daemon=True).start()
    request.addfinalizer(provider.server_close)
    request.addfinalizer(provider.shutdown)
    (from_wheel.home / "keyed/.env").write_text(f"MODEL_URL=http://127.0.0.1:{provider.server_port}\nMODEL_KEY=sesame")
    with from_wheel.serving("uvicorn", "app:app", cwd="keyed") as server:
        provider.works = False
        assert [*server.ask("a")][-1]["type"] == "failed"
        provider.works = True
        assert [*server.ask("b")][-1] == {"type": "done", "text": "Bearer sesame"}


def test_the_wheel_has_its_types_and_the_licence_of_each_package(from_wheel):
    [node] = from_wheel.home.glob("venv/lib/*/site-packages/quorate/_node")
    assert node.with_name("py.typed").exists()
    lines = (node / "LICENSES.txt").read_text().splitlines()[2:]
    assert len(lines) == len([*node.glob("**/node_modules/[!@]*"), *node.glob("**/node_modules/@*/*")]) > 100
    assert all((node / file).exists() for line in lines for file in line.rpartition(": ")[2].split(", "))
    notices = (node / "dist/LICENSES.txt").read_text()
    assert [name for name in ("\npreact ", "\nhighs ", "\ncuPDLP-C (MIT)") if name not in notices] == []
    # Some are loaded only for an archive or a round, so no other test would miss their files.
    from_wheel.run("node", "-e", "import('@aws-sdk/client-s3'); import('@cfworker/json-schema')", cwd=node)
