"""Definitions that stand apart from the connection, and their typed handles."""

import asyncio
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import typed_program
from typed_program import Account, Credits

import quorate


async def test_the_typed_program_runs(mesh):
    await typed_program.right(mesh)
    assert mesh.status == "connected"


@pytest.mark.slow
@pytest.mark.parametrize(
    "checker", [["mypy", "--strict"], ["pyright", "--pythonpath", sys.executable]], ids=lambda one: one[0]
)
def test_a_checker_finds_each_mistake_and_nothing_else(checker, tmp_path):
    program = Path(shutil.copy(typed_program.__file__, tmp_path))
    env = {**os.environ, "PYTHONPATH": str(Path(quorate.__file__).parents[1]), "PYRIGHT_PYTHON_IGNORE_WARNINGS": "1"}
    ran = subprocess.run(
        [sys.executable, "-m", *checker, program.name], cwd=tmp_path, env=env, capture_output=True, text=True
    )
    found = {int(line) for line in re.findall(r"typed_program\.py:(\d+):[\d -]*error", ran.stdout)}
    planted = {at for at, line in enumerate(program.read_text().splitlines(), 1) if line.endswith("# wrong")}
    assert found == planted, ran.stdout + ran.stderr


async def test_a_client_gets_only_the_text_of_a_public_error(node, mesh, name):
    class NoCredits(quorate.PublicError):
        pass

    def charge(is_public):
        raise NoCredits("Not enough credits.") if is_public else quorate.NonRetryableError("password")

    @quorate.agent(name, clients=["pay", "price"])
    class Cart(quorate.Agent):
        @quorate.action
        async def pay(self, is_public: bool):
            await self.flow.step("charge", lambda: charge(is_public))

        @quorate.query
        def price(self, is_public: bool):
            charge(is_public)

    mesh.host(Cart)
    async with mesh.serving(), node.connect(token=await mesh.access.grant(name, agents=[f"{name}/ada"])) as client:
        cart = client.agents.get(Cart, "ada")
        for method in cart.pay, cart.price:
            with pytest.raises(quorate.HandlerFailedError, match=r"^Not enough credits"):
                await method(True)
            with pytest.raises(quorate.HandlerFailedError, match="failed on the server") as caught:
                await method(False)
            assert "password" not in str(caught.value.__cause__)


async def test_a_client_reaches_only_what_is_named(node, mesh, name):
    mesh.host(Account)
    grant = {"subject": name, "agents": [f"typed-account/{name}"]}
    async with mesh.serving(), node.connect(token=await mesh.call("ts-grant", grant)) as client:
        own = client.agents.get(Account, name)
        assert await own.balance() == 0
        with pytest.raises(quorate.NotPermittedError):
            await own.top_up(1)
        grant["agents"] = [{"name": own.id, "can": ["call"], "methods": ["top_up", "expire"]}]
        await client.renew_token(await mesh.call("ts-grant", grant))
        assert await own.top_up(1) == Credits(1)
        with pytest.raises(quorate.NotPermittedError):
            await own.expire()


async def test_an_action_commits_and_a_query_only_reads(mesh, name):
    @quorate.agent(name, metadata=["count"])
    class Kind(quorate.Agent[Credits]):
        @quorate.action
        async def add(self, count: int):
            self.helper(count)
            assert count > 0, "negative"
            await self.alarms.set("add", 1, delay=3600)

        @quorate.query
        async def read(self, mistake: str = ""):
            if mistake == "state":
                self.helper(1)
            if mistake == "alarm":
                await self.alarms.delete("add")
            return [self.state.count, *await self.alarms.list()]

        def helper(self, count):
            self.state.count += count

    mesh.host(Kind)
    one = mesh.agents.get(Kind, "a")
    async with mesh.serving():
        await one.add(2)
        for call, said in (one.add(-1), "negative"), (one.read("state"), "action"), (one.read("alarm"), "only reads"):
            with pytest.raises(quorate.HandlerFailedError, match=said):
                await call
        with pytest.raises(quorate.RejectedError):
            await mesh.call(one.id, 1, method="helper")
        assert await one.read() == [2, "add"]
        assert [found.id async for found in mesh.agents.search(prefix=f"{name}/", custom={"count": 2})] == [one.id]


def test_mistakes_are_told_at_once():
    class Heir(Account):
        pass

    mesh = quorate.connect("ws://127.0.0.1", token="unused")
    mistakes = {
        "no action or query 'nope'": lambda: quorate.agent("a", clients=["nope"])(Heir),
        "clients and in server_only": lambda: quorate.agent("a", clients=["expire"], server_only=["expire"])(Heir),
        "nothing to call": lambda: quorate.agent("a")(type("Empty", (quorate.Agent,), {})),
        "Use self.flow": lambda: quorate.action(lambda self, flow: None),
        "gets no message": lambda: quorate.on_delete(lambda self, reason: None),
        "no other role": lambda: quorate.on_delete(quorate.action(lambda self: None)),
        "topmost decorator": lambda: mesh.host(Heir),
        "must be @quorate.worker": lambda: mesh.tasks(typed_program.report),
        "exists for each key": lambda: mesh.agents.get(Account),
        "Options go into": lambda: asyncio.run(mesh.agents.get(Account, "a").balance(timeout=1)),
    }
    for said, mistake in mistakes.items():
        with pytest.raises(TypeError, match=said):
            mistake()


async def test_a_ban_deletes_the_alarms_that_the_user_has_set(node, mesh, name):
    @quorate.agent(name, clients=["plan"])
    class Kind(quorate.Agent[Credits]):
        @quorate.action
        async def plan(self, alarm: str):
            await self.alarms.set(alarm, method="plan", delay=3600)

        @quorate.query
        async def planned(self):
            return list(await self.alarms.list())

    mesh.host(Kind)
    own = mesh.agents.get(Kind, name)
    async with mesh.serving():
        async with node.connect(token=await mesh.access.grant(name, agents=[own.id])) as client:
            await client.agents.get(Kind, name).plan("hers")
        await own.plan("ours")
        await mesh.access.ban(name)
        assert await own.planned() == ["ours"]
