"""The programs of the docs print what the docs say, also with the package as users install it."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
BLOCKS = {
    (page.name, language, name): body
    for page in sorted([*ROOT.glob("docs/guide/*.md"), *ROOT.glob("docs/operations/*.md")])
    for language, name, body in re.findall(r"^```(\w+) ([\w.-]+)\n(.*?)^```$", page.read_text("utf-8"), re.M | re.S)
}
PROGRAMS = [(page, name) for page, language, name in BLOCKS if language == "python"]

pytestmark = pytest.mark.slow


def run(*command, cwd, **env):
    inherited = {
        name: value for name, value in os.environ.items() if not name.startswith(("QUORATE_", "PYTHONPATH", "GIT_"))
    }
    return subprocess.check_output(command, cwd=cwd, env=inherited | env, encoding="utf-8")


def check(page, name, python, node, folder, **env):
    (folder / name).write_text(BLOCKS[page, "python", name], "utf-8")
    printed = BLOCKS.get((page, "text", name)) or BLOCKS[page, "text", name.removesuffix(".py") + ".ts"]
    assert run(python, name, cwd=folder, QUORATE_RUNTIME_DIR=node.home / "run", **env) == printed


@pytest.mark.parametrize(("page", "name"), PROGRAMS)
def test_program(page, name, node, tmp_path):
    check(page, name, sys.executable, node, tmp_path, PYTHONPATH=ROOT / "python/src")


@pytest.mark.parametrize("source", ["wheel", "git"])
def test_first_program_in_a_fresh_environment(source, start_node, tmp_path):
    pip, python = [sys.executable, "-m", "pip"], tmp_path / "venv/bin/python"
    if source == "wheel":
        run(*pip, "wheel", "--no-deps", ROOT / "python", cwd=tmp_path)
        [package] = tmp_path.glob("*.whl")
    else:
        repository = tmp_path / "quorate.git"
        git = ["git", "--git-dir", repository, "--work-tree", ROOT, "-c", "user.name=t", "-c", "user.email=t@invalid"]
        run("git", "init", "--quiet", "--bare", repository, cwd=tmp_path)
        run(*git, "add", "python", cwd=ROOT)
        run(*git, "commit", "--no-verify", "--no-gpg-sign", "--message", "The working tree", cwd=ROOT)
        package = f"git+{repository.as_uri()}#subdirectory=python"
    run(sys.executable, "-m", "venv", "--without-pip", "venv", cwd=tmp_path)
    run(*pip, "--python", python, "install", package, cwd=tmp_path)
    assert list(tmp_path.glob("venv/lib/*/site-packages/quorate/py.typed"))
    check("python.md", "greet.py", python, start_node(http=False), tmp_path)
