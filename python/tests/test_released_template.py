"""The template of 0.5.0 passes its own tests on today's package."""

import subprocess
import sys

import pytest
from conftest import ROOT


@pytest.mark.slow
def test_its_tests_pass(tmp_path):
    archive = subprocess.check_output(["git", "archive", "d0f56c56:templates/python"], cwd=ROOT)
    subprocess.run(["tar", "-x"], input=archive, cwd=tmp_path, check=True)
    # Only an installed package registers its plugin.
    command = [sys.executable, "-m", "pytest", "-q", "-p", "quorate.pytest_plugin"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
