"""The contract of agents (test/contract/agent), with this interpreter as their host."""

import os
import subprocess
import sys

import pytest
from conftest import NODE, ROOT, half

PAIRS = [
    ("python", "restart"),
    ("python", "crash"),
    ("python-zone", "crash"),
    ("python-zone", "sleep"),
    ("python-spread", "sleep"),
    ("python", "nothing"),
]


@pytest.mark.timeout(600)
@pytest.mark.parametrize(("placement", "interlude"), half(PAIRS))
def test_python_keeps_the_contract(placement, interlude):
    command = [NODE, ROOT / "scripts/contract.ts", f"{placement}:{interlude}"]
    subprocess.run(command, env={**os.environ, "QUORATE_TEST_PYTHON": sys.executable}, check=True)
