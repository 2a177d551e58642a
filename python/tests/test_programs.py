"""Programs that need a model or a database are linted, but not run."""

import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.parametrize("check", [["check"], ["format", "--check"]])
def test_lint(check):
    ruff = [sys.executable, "-m", "ruff", *check, "--config", "pyproject.toml"]
    folders = ["../examples/python-search", "../bench/python", "../templates/python"]
    done = subprocess.run([*ruff, *folders], cwd=Path(__file__).parents[1])
    assert done.returncode == 0
