"""Python beside TypeScript, and on its own through a restart of its node."""

import asyncio
import os
import re
import subprocess
import sys
from dataclasses import dataclass
from enum import StrEnum
from importlib import import_module
from pathlib import Path

import pytest
from conftest import ROOT
from sync_stub import STUB, stub

import quorate


@dataclass
class Plan:
    pages: int


@dataclass
class Desk:
    team: str = ""


@quorate.agent("py-writer", capabilities=["write"], metadata=["team"])
class Writer(quorate.Agent[Desk]):
    @quorate.action
    def join(self, team: str) -> Desk:
        self.state.team = team
        return self.state

    @quorate.action
    async def attempt(self, value: int) -> None:
        await self.flow.variable("heat", int).report(1 - abs(value - 7) / 10, value=value)

    @quorate.action
    async def best(self) -> int:
        return await self.flow.variable("heat", int).get()

    @quorate.voter
    async def vote(self, flow: quorate.Flow, plan: Plan) -> bool:
        return plan.pages > 2

    @quorate.bidder
    async def bid(self, flow: quorate.Flow, plan: Plan) -> int:
        return 500


async def test_a_python_agent_and_a_typescript_agent_vote_bid_and_tune_one_variable(start_node):
    mesh = start_node("--load", Path(__file__).with_name("team.mjs")).connect()
    heat = mesh.variables.integer("heat", min=0, max=10, default=0, learn=True)
    mesh.host(Writer)
    async with mesh, mesh.serving():
        py, ts = mesh.agents.get(Writer, "ada"), mesh.agents.get("ts-writer", "bob")
        await asyncio.gather(py.join("red"), ts.join("red"), mesh.agents.get(Writer, "eve").join("blue"))
        team = [one async for one in mesh.agents.search("write", custom={"team": "red"})]
        assert [one.id for one in team] == ["py-writer/ada", "ts-writer/bob"]

        for pages, against in [(5, []), (1, ["py-writer/ada"]), (20, ["ts-writer/bob"])]:
            decision = await mesh.propose(Plan(pages), participants=team, rule="unanimous", returns=Plan)
            assert [vote.agent for vote in decision.votes if not vote.accept] == against
            assert decision.value == (None if against else Plan(pages))

        for pages, sale in [(3, ("py-writer/ada", 300)), (8, ("ts-writer/bob", 500))]:
            result = await (await mesh.auction(Plan(pages), bidders=team, bid_time=60)).result()
            assert (result.winner, result.price) == sale

        # Each learns from the trials of the other.
        for value in [0, 1, 2, 3] * 3:
            await py.attempt(value)
        assert 2 <= await ts.best() <= 4
        for value in [5, 6, 7, 8, 9, 10] * 3:
            await ts.attempt(value)
        explained = await heat.explain()
        assert (explained.learnt.trials, explained.learnt.agents) == (30, 2)
        assert await py.best() == await ts.best() == explained.value == 7


class Model(StrEnum):
    SMALL = "small"
    LARGE = "large"


async def test_variables_and_breakers_outlive_the_node(start_node, monkeypatch):
    node = start_node(http=False)
    monkeypatch.setenv("QUORATE_RUNTIME_DIR", str(node.home / "run"))
    mesh = quorate.connect()
    model = mesh.variables.choice("model", choices=list(Model), default=Model.SMALL, learn=True)
    limit = mesh.variables.integer("limit", min=0, max=9, default=1, sync="strong")
    mesh.breaker("weather")
    async with mesh:
        await limit.set(5)
        for value in [*Model] * 5:
            await model.report(float(value is Model.LARGE), value=value)
        for end in ("terminate", "kill"):
            getattr(node.process, end)()
            await asyncio.to_thread(node.process.wait)
            # These use no handle of a definition, and wait for the new line.
            waiting = asyncio.gather(mesh.variable("model").get(), mesh.request("breakers/list"))
            node = await asyncio.to_thread(start_node, http=False)
            best, breakers = await waiting
            assert (best, [one["id"] for one in breakers]) == ("large", ["weather"])
            assert await model.get() is Model.LARGE
            assert await limit.get() == 5


async def test_a_definition_is_refused_at_the_opening_and_can_be_corrected(node, name):
    mesh = node.connect()
    mesh.variables.float(name, min=0, max=1, default=2)
    with pytest.raises(quorate.InvalidArgumentError, match="default"):
        await mesh
    variable = mesh.variables.float(name, min=0, max=3, default=2)
    async with mesh:
        assert await variable.get() == 2
        mesh.variables.float(name, min=0, max=3, default=3)
        assert await variable.get() == 3


async def test_a_definition_needs_manage(mesh, node, name):
    token = await mesh.access.grant(name, variables=[name], agents=[{"name": name, "can": ["manage"]}])
    async with node.connect(token=token) as client:
        assert (await client.breaker(name).status()).state == "closed"
        with pytest.raises(quorate.NotPermittedError):
            await client.breaker(name, fallback_agents=["echo"]).status()
        with pytest.raises(quorate.NotPermittedError):
            await client.variables.boolean(name).get()


async def test_the_blocking_client_has_it_all(mesh, node, name):
    def script():
        with quorate.sync.connect(node.url, token=node.token) as blocking:
            assert blocking.variables.boolean(name, default=True).get() is True
            breaker = blocking.breaker(name, failure_threshold=1)
            with pytest.raises(ZeroDivisionError), breaker.call():
                raise ZeroDivisionError
            assert breaker.status().state == "open"
            writer = blocking.agents.get(Writer, name)
            assert writer.join("a") == Desk("a")
            assert writer.join.options(idempotency_key="k").start("b").result() == Desk("b")
            assert [one.key for one in blocking.agents.all(Writer, prefix=name)] == [name]
            with pytest.raises(AttributeError, match="cannot serve"):
                blocking.host(Writer)
        assert blocking.status == "closed"

    mesh.host(Writer)
    async with mesh.serving():
        await asyncio.to_thread(script)


def test_the_types_of_the_blocking_client_are_current():
    assert STUB.read_text("utf-8") == stub(), "Run: PYTHONPATH=src python tests/sync_stub.py"


@pytest.mark.slow
def test_the_application_of_the_guide(node, name, monkeypatch, tmp_path):
    from fastapi.testclient import TestClient  # The quick checks collect this file without the frameworks.

    guide = (ROOT / "docs/guide/python.md").read_text("utf-8")
    (tmp_path / f"{name}.py").write_text(guide.split("```python app.py\n")[1].split("```")[0], "utf-8")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("QUORATE_RUNTIME_DIR", str(node.home / "run"))
    for items in (["tea"], ["tea", "cake"]):
        with TestClient(import_module(name).app) as client:
            assert client.post(f"/carts/{name}", params={"item": items[-1]}).json() == items


MISTAKES = """
async def main(mesh: quorate.Mesh) -> None:
    heat = mesh.variables.float("heat", min=0, max=2, default=1, learn=True)
    await heat.report(0.5, value=await heat.suggest())
    await heat.set("hot")  # wrong
    trial = await heat.trial(context="de")
    await heat.rate(trial.id, "failed")
    await heat.rate(trial.id, "good")  # wrong
    len(trial.value)  # wrong
    mesh.variables.float("rate", min=0.1, max=1, default=1, scale="log", learn={"goal": "lowest"})
    mesh.variables.boolean("cache", learn={"goal": "least"})  # wrong
    mesh.variables.joint("all", settings={"a": {"choices": ["x"], "default": "x"}, "b": {"default": True}})
    mesh.variables.joint("all", settings={"a": {"min": 0, "max": 1, "default": 0.5}})
    mesh.variables.joint("all", settings={"a": {"min": 0, "default": 0.5}})  # wrong
    mesh.variables.integer("size", min=0, max=9, default=1, lern=True)  # wrong
    await mesh.access.grant("ada", agents=["a", {"prefix": "b/", "can": ["call"]}], limits={"open_work": 1})
    await mesh.access.grant("ada", maps=[{"name": "a", "can": ["call"]}])  # wrong
    await mesh.access.grant("ada", limits={"openWork": 1})  # wrong
    len((await mesh.access.erase("ada")).erased)  # wrong
    await mesh.schedules.set("digest", every=60, workflow=main)
    await mesh.schedules.set("digest", at="noon", workflow=main)  # wrong
    len(await mesh.agents.delete("cart", "ada"))  # wrong
    len(await mesh.map("any").get("k") or "")
    async with mesh.breaker("weather", window=5).call(ignore=KeyError):
        await mesh.homes.off("cart/ada")  # wrong
"""


@pytest.mark.slow
@pytest.mark.parametrize("checker", [["mypy", "--strict"], ["pyright", "--pythonpath", sys.executable]])
def test_type_checkers_find_mistakes_in_both_clients(checker, tmp_path):
    blocking = re.sub("async |await ", "", MISTAKES).replace("main", "script").replace(".Mesh", ".sync.Mesh")
    program = f"import quorate\n{MISTAKES}{blocking}"
    (tmp_path / "app.py").write_text(program, "utf-8")
    command = [sys.executable, "-m", *checker, "app.py"]
    env = {**os.environ, "PYTHONPATH": str(ROOT / "python/src"), "PYRIGHT_PYTHON_IGNORE_WARNINGS": "1"}
    said = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, encoding="utf-8").stdout
    wrong = {str(at) for at, line in enumerate(program.splitlines(), 1) if line.endswith("# wrong")}
    assert {*re.findall(r"app\.py:(\d+):.* error:", said)} == wrong, said
