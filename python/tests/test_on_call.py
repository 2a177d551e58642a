"""An operator's commands on a kind that Python hosts."""

import asyncio
import json
import os
import subprocess
from dataclasses import dataclass

import pytest
from conftest import CLI

import quorate


@dataclass
class Account:
    cents: int = 0


@pytest.fixture
def command(node):
    env = {**os.environ, "QUORATE_STATE_DIR": f"{node.home}/state", "QUORATE_RUNTIME_DIR": f"{node.home}/run"}

    async def run(line, stdin=""):
        words = [*CLI, *line.split()]
        ended = await asyncio.to_thread(subprocess.run, words, env=env, input=stdin, capture_output=True, text=True)
        assert ended.returncode == 0, ended.stderr
        return ended.stdout

    return run


async def test_an_outage_is_paused_rerun_and_repaired(mesh, name, command):
    is_down, charged = True, asyncio.Queue()

    @quorate.agent(name)
    class Payment(quorate.Agent[Account]):
        @quorate.action
        async def charge(self, cents: int) -> int:
            await self.flow.step("provider", lambda: provider(cents))
            self.state.cents += cents
            return self.state.cents

        @quorate.query
        def total(self) -> int:
            return self.state.cents

    async def provider(cents):
        if is_down:
            raise ConnectionError("503")
        charged.put_nowait(cents)

    mesh.host(Payment)
    ada, bob = mesh.agents.get(Payment, "ada"), mesh.agents.get(Payment, "bob")
    async with mesh.serving():
        for payment, cents in [(ada, 1), (bob, 2)]:
            with pytest.raises(quorate.QuorateError, match="503"):
                await payment.charge(cents)

        await command(f"agents pause kind={name}")
        is_down = False
        for _ in range(2):
            await command(f"workflows rerun --where kind={name} state=failed")
        assert (await ada.total(), charged.qsize()) == (0, 0)
        await command(f"agents unpause kind={name}")
        assert {await charged.get(), await charged.get()} == {1, 2}

        await command(f"agents call-each charge 10 --where kind={name}")
        assert [await ada.charge(0), await bob.charge(0)] == [11, 12]

        exported = await command(f"agents export kind={name}")
        await command(f"agents delete --where kind={name}")
        assert json.loads(await command("agents import --json", exported))["created"] == 2
        assert [await ada.total(), await bob.total()] == [11, 12]
