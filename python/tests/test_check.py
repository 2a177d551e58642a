"""`quorate check app.py` tries new Python code against open runs and stored states."""

import asyncio
import os
import runpy
import subprocess
import sys
from functools import partial

from conftest import CLI, ROOT

APP = """
from dataclasses import dataclass
import quorate

print("loading")

@dataclass
class Balance:
    credits: int = 0
    last: object = None

@quorate.agent("account")
class Account(quorate.Agent[Balance]):
    @quorate.action
    def top_up(self) -> None:
        self.state.credits += 5
        self.state.last = (1, 2)

    @quorate.action
    async def close(self) -> None:
        self.flow.patched("loud")
        await self.flow.step("warn", print, "EFFECT")
        await self.flow.event("go")

@quorate.workflow("bill")
async def bill(flow, ids: list[str]):
    for id in ids:
        await flow.step("charge", print, "EFFECT", id)
    await flow.event("go")
"""


def checked(node, file, code):
    file.write_text(code)
    env = {"QUORATE_RUNTIME_DIR": f"{node.home}/run", "QUORATE_PYTHON": sys.executable}
    env |= {"PYTHONPATH": str(ROOT / "python/src"), "PYTHONDONTWRITEBYTECODE": "1"}
    ended = subprocess.run([*CLI, "check", file], env=os.environ | env, capture_output=True, text=True)
    assert "EFFECT" not in ended.stdout + ended.stderr
    return ended.returncode, ended.stdout + ended.stderr


async def test_it_names_what_a_deploy_would_break(start_node, tmp_path):
    node, file = start_node(), tmp_path / "app.py"
    file.write_text(APP)
    app = runpy.run_path(file)
    async with node.connect() as mesh:
        mesh.host(app["Account"], app["bill"])
        async with mesh.serving():
            await mesh.agents.get(app["Account"], "ada").top_up()
            closing = await mesh.agents.get(app["Account"], "bob").close.start()
            for run in closing, await mesh.workflows.start(app["bill"], ["a", "b"]):
                while not (await run.status()).waits_for:
                    await asyncio.sleep(0.02)

    check = partial(checked, node, file)
    code, said = check(APP.replace("in ids:", "in ids[::-1] if flow.patched('back') else ids:"))
    assert (code, said.splitlines()[0]) == (0, "Checked 2 open runs and 2 stored states: all fit this code."), said

    code, said = check(APP.replace("in ids:", "in ids[::-1]:").replace("warn", "tell").replace("int = 0", "str = ''"))
    assert code == 1
    for problem in "has worked on another item", "was 'warn', and the code has 'tell'", "'account/ada' cannot wake":
        assert problem in said

    code, said = check(APP.replace("in ids:", "in __import__('os')._exit(0):"))
    assert code != 0, said

    rolled_back = APP.replace('self.flow.patched("loud")', "pass")
    for option in "", ", patches=[]":
        code, said = check(rolled_back.replace('"account"', f'"account"{option}'))
        assert (code, "the patch 'loud', which this code lacks" in said) == (1, True), said

    code, said = check("import missing_module")
    assert code != 0
    assert "missing_module" in said


MESSAGING = """
import quorate

@quorate.agent("desk")
class Desk(quorate.Agent):
    @quorate.action
    async def ask(self) -> None:
        await self.flow.send(Desk, "back").file(1)
        await quorate.send(Desk, "side").file(2)
        await self.flow.call(Desk, "back").stamp(3)

    @quorate.action
    async def file(self, page: int) -> None:
        await self.flow.event("go")

    @quorate.action
    def stamp(self, form: int) -> None: ...
"""


async def test_it_names_a_waiting_message_that_new_code_would_refuse(start_node, tmp_path):
    node, file = start_node(), tmp_path / "app.py"
    file.write_text(MESSAGING)
    desk = runpy.run_path(file)["Desk"]
    async with node.connect() as mesh:
        mesh.host(desk)
        async with mesh.serving():
            await mesh.agents.get(desk, "front").ask.start()
            while len(await mesh.workflows.list(agent="desk/back")) < 2:
                await asyncio.sleep(0.02)

    code, said = checked(node, file, MESSAGING)
    assert code == 0, said
    code, said = checked(node, file, MESSAGING.replace("form: int", "form: str"))
    assert code == 1 and "stamp" in said, said
