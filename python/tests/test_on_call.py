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


async def test_tasks_approvals_and_schedules_are_selected_by_their_input(mesh, name):
    async def count(sort, where):
        return (await mesh.request(f"{sort}/count", where=where))["total"]

    @quorate.workflow(name)
    async def refund(flow, order: dict):
        return (await flow.approve("pay")).by

    mesh.host(refund)
    async with mesh.serving():
        runs = []
        for tenant in ["acme", "bell"]:
            await mesh.tasks(name).add({"tenant": tenant}, key=tenant)
            await mesh.schedules.set(f"{name}-{tenant}", {"tenant": tenant}, every=3600, queue=name)
            runs.append(await mesh.workflows.start(name, {"tenant": tenant}))

        where = {"queue": name, "input.tenant": "acme"}
        cancelled = await mesh.request("tasks/cancel-each", where=where)
        page = await mesh.request("tasks/select", where=f"queue={name} open=true", fields=["input.tenant"])
        assert [item["fields"] for item in page["items"]] == [{"input.tenant": "bell"}]
        assert (await mesh.request("tasks/retry-each", where={"change": cancelled["id"]}))["done"] == 1

        assert (await mesh.request("schedules/delete-each", where=where))["done"] == 1
        assert await count("schedules", {"queue": name}) == 1

        while await count("workflows", f"workflow={name} approval=pay") < 2:
            await asyncio.sleep(0.05)
        await mesh.request("workflows/approve-each", where=f"workflow={name} input.tenant=acme", by="ada")
        assert await runs[0].result() == "ada"
        assert await count("workflows", f"workflow={name} approval=pay") == 1
