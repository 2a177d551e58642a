"""`connect(start=True)` on Windows. platforms.release.test.ts runs these tests under Wine."""

import asyncio
import os
import subprocess
import sys
from pathlib import Path

import pytest

import quorate

ORDER = "tea" * 30_000  # More than a pipe buffers.


async def orders(mesh):
    return [one.value async for one in mesh.streams.get("orders").read(follow=False)]


def test_all_share_one_node_which_comes_back_with_its_data(quorate_machine, caplog):
    caplog.set_level("INFO", "quorate")

    async def main():
        meshes = await asyncio.gather(*(quorate.connect(start=True, wait=True, offline_timeout=600) for _ in range(10)))
        await meshes[0].streams.get("orders").append(ORDER)
        assert caplog.text.count("Started a node") == 1
        quorate_machine.kill_nodes()
        for mesh in meshes:
            assert await orders(mesh) == [ORDER]
            await mesh.close()
        assert caplog.text.count("Started a node") == 2

    asyncio.run(main())


def test_the_node_outlives_its_starter_and_stops_after_its_last_client(quorate_machine, monkeypatch, tmp_path):
    monkeypatch.delenv("QUORATE_RUNTIME_DIR")
    monkeypatch.delenv("QUORATE_STATE_DIR")
    monkeypatch.setenv("LOCALAPPDATA", str(tmp_path / "Zoë Ada"))
    place = Path(os.environ["LOCALAPPDATA"], "quorate-run")
    starter = subprocess.run([sys.executable, __file__], input="", capture_output=True, text=True)
    assert starter.returncode == 0, starter.stderr

    async def main():
        assert quorate._starting.is_locked(place / "default.pid")
        async with quorate.connect() as mesh:
            assert await orders(mesh) == [ORDER]
        await refuses_another_secret(*place.glob("*.sock"))
        while quorate._starting.is_locked(place / "default.pid"):
            await asyncio.sleep(0.2)

    asyncio.run(main())
    assert "stopped, and notified" in (place / "default.log").read_text("utf-8")


async def refuses_another_secret(file):
    name, of_client, _ = file.read_bytes().split()
    file.write_bytes(b" ".join([name, of_client, b"0" * 32]) + b"\n")
    with pytest.raises(quorate.NotDeliveredError):
        await quorate.connect()


async def start_and_order():
    async with quorate.connect(start=True, wait=True) as mesh:
        await mesh.streams.get("orders").append(ORDER)


if __name__ == "__main__":
    # Jupyter chooses this loop, which has no pipes.
    asyncio.set_event_loop_policy(asyncio.WindowsSelectorEventLoopPolicy())
    asyncio.run(start_and_order())
