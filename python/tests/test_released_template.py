"""The template of the last release passes its own tests on today's package."""

import subprocess
import sys

import pytest
from conftest import LAST_RELEASE, ROOT


@pytest.mark.slow
def test_its_tests_pass(tmp_path):
    archive = subprocess.check_output(["git", "archive", f"{LAST_RELEASE}:templates/python"], cwd=ROOT)
    subprocess.run(["tar", "-x"], input=archive, cwd=tmp_path, check=True)
    # Only an installed package registers its plugin.
    command = [sys.executable, "-m", "pytest", "-q", "-p", "quorate.pytest_plugin"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
