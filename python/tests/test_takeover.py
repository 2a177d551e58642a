"""Python and TypeScript call each other, while each process in turn is killed in the middle of a step."""

import asyncio
import subprocess
import sys
from collections import Counter, defaultdict
from pathlib import Path
from time import monotonic

import quorate

HOSTS = Path(__file__).with_name("takeover")


async def test_no_finished_step_runs_again_and_no_save_is_lost(start_node, request):
    keeper = start_node()
    gateway = start_node()
    seen, events = Counter(), defaultdict(asyncio.Event)
    mesh = keeper.connect()

    @quorate.agent("witness")
    async def witness(text: str):
        seen[text] += 1
        events[text, seen[text]].set()
        if "hold" in text:
            await events[int(text[-1])].wait()

    mesh.host(witness)

    async def start_typescript():
        return await asyncio.to_thread(start_node, "--load", HOSTS / "host.mjs")

    async def start_python(*nodes):
        process = subprocess.Popen([sys.executable, HOSTS / "host.py", *(one.url for one in nodes)], env=keeper.env)
        request.addfinalizer(process.wait)
        request.addfinalizer(process.kill)
        ready = mesh.tasks(f"ready-{len(nodes)}")
        await ready.result(await ready.add(None))
        return process

    async def begin(round):
        assert await mesh.agents.get("saver", "a").add(round) == list(range(round + 1))
        runs = [await mesh.workflows.start(language, round) for language in ("py", "ts")]
        for language in ("py", "ts"):
            await events[f"{language} hold {round}", 1].wait()
        return runs

    async def kill(victim, language, round, runs):
        began = monotonic()
        victim.kill()
        await events[f"{language} hold {round}", 2].wait()
        print(f"Takeover {round}: {monotonic() - began:.2f} s")
        events[round].set()
        assert [await run.result() for run in runs] == [list(range(round + 1))] * 2

    async with mesh, mesh.serving():
        python = await start_python(keeper)
        typescript = await start_typescript()

        runs = await begin(0)
        successor = await start_python(gateway, keeper)
        await kill(python, "py", 0, runs)

        runs = await begin(1)
        await start_typescript()
        await kill(typescript, "ts", 1, runs)

        await kill(gateway, "py", 2, await begin(2))

        runs = await begin(3)
        successor.terminate()
        events[3].set()
        assert await asyncio.to_thread(successor.wait) == 0
        await start_python(keeper)
        assert [await run.result() for run in runs] == [[0, 1, 2, 3]] * 2

    assert len(seen) == 24
    assert {text for text, count in seen.items() if count > 1} == {"py hold 0", "ts hold 1", "py hold 2"}
