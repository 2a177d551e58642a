"""The programs of the docs print what the docs say, and so do those of the last release."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import LAST_RELEASE, ROOT

FOLDERS = ("docs/guide", "docs/operations")


def git(*words):
    return subprocess.check_output(["git", *words], cwd=ROOT, encoding="utf-8")


PAGES = {page.name: page.read_text("utf-8") for folder in FOLDERS for page in sorted(ROOT.glob(f"{folder}/*.md"))} | {
    f"released {Path(path).name}": git("show", f"{LAST_RELEASE}:{path}")
    for path in git("diff", "--name-only", "--no-renames", "--diff-filter=a", LAST_RELEASE, "--", *FOLDERS).split()
}
BLOCKS = {
    (page, language, name): body
    for page, text in PAGES.items()
    for language, name, body in re.findall(r"^```(\w+) ([\w.-]+)\n(.*?)^```$", text, re.M | re.S)
}
# The web application prints nothing. test_mission.py sends it requests.
PROGRAMS = [(page, name) for page, language, name in BLOCKS if language == "python" and name != "app.py"]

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
