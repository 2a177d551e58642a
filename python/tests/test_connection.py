import asyncio
import json
from contextlib import suppress
from urllib.parse import urlsplit

import pytest
from websockets.asyncio.server import serve
from websockets.exceptions import ConnectionClosed

import quorate


class Link:
    """A way to the node that breaks in place of the next reply that contains `breaks_at`."""

    def __init__(self, node):
        self.port = urlsplit(node.url).port
        self.breaks_at = None
        self.is_down = False
        self.writers = []

    def cut(self):
        for writer in self.writers:
            writer.close()

    async def accept(self, reader, writer):
        if self.is_down:
            return writer.close()
        from_node, to_node = await asyncio.open_connection("127.0.0.1", self.port)
        self.writers += [writer, to_node]
        await asyncio.gather(self.carry(reader, to_node), self.carry(from_node, writer))

    async def carry(self, reader, writer):
        with suppress(ConnectionError):
            while data := await reader.read(2**16):
                if self.breaks_at and self.breaks_at in data:
                    self.breaks_at = None
                    break
                writer.write(data)
        writer.close()


def url_of(server):
    return f"ws://127.0.0.1:{server.sockets[0].getsockname()[1]}"


@pytest.fixture
async def link(node):
    link = Link(node)
    async with await asyncio.start_server(link.accept, "127.0.0.1", 0) as server:
        link.url = url_of(server)
        async with quorate.connect(link.url, token=node.token) as link.mesh:
            yield link
        link.cut()


async def test_a_write_whose_reply_is_lost_happens_once(link, name):
    link.breaks_at = b'"type":"end"'
    assert await link.mesh.request("counter", name=name, add=1) == 1
    link.breaks_at = b'"type":"end"'
    assert await link.mesh.agents.get("ts-account", name).pay(5) == 5
    link.breaks_at = b'"type":"end"'
    with pytest.raises(quorate.UnknownOutcomeError):
        await link.mesh.call("echo", 1)


async def test_loops_miss_and_repeat_nothing(link, mesh, name):
    await asyncio.gather(mesh.streams.get(name).append(1), mesh.map(name).set("a", 1), mesh.map(name).set("b", 1))
    items, changes = aiter(link.mesh.streams.get(name)), link.mesh.map(name).watch()
    assert [await anext(items), (await anext(changes)).value, (await anext(changes)).value] == [1, 1, 1]
    link.cut()
    await asyncio.gather(mesh.streams.get(name).append(2), mesh.map(name).delete("b"))
    change = await anext(changes)
    assert (await anext(items), change.key, change.deleted) == (2, "b", True)
    await link.mesh.close()
    assert [item async for item in items] == []


async def test_moves_to_the_next_address(link, node):
    link.is_down = True
    async with quorate.connect([link.url, node.url], token=node.token) as mesh:
        in_parts = "é😀" * 300_000
        assert await mesh.call("echo", in_parts) == in_parts
    with pytest.raises(quorate.NotDeliveredError, match="Check the address"):
        await quorate.connect(link.url, token=node.token)


async def test_a_lost_lock_interrupts_its_block(link, name):
    with pytest.raises(quorate.GrantLostError):
        async with link.mesh.lock(name, lease=2):
            link.is_down = True
            link.cut()
            await asyncio.Event().wait()
    assert asyncio.current_task().cancelling() == 0


async def test_leaves_a_silent_node(node):
    async def fall_silent(socket):
        terms = {"after": True, "pulseMs": 1e6, "heartbeatMs": 20, "keepKeysMs": 1e6, "maxBytes": 1e6}
        await socket.send(json.dumps({"type": "ready", **terms}))
        await socket.wait_closed()

    async with (
        serve(fall_silent, "127.0.0.1", 0) as silent,
        quorate.connect([url_of(silent), node.url], token=node.token) as mesh,
    ):
        assert len(await mesh.agents.find("echo")) == 1


async def test_refuses_a_node_that_is_too_old():
    heard = asyncio.Future()

    async def greet(socket):
        await socket.send(json.dumps({"type": "ready", "heartbeatMs": 1e6, "keepKeysMs": 1e6, "maxBytes": 1e6}))
        frames = []
        with pytest.raises(ConnectionClosed):
            frames.append(await socket.recv())
        heard.set_result(frames)

    async with serve(greet, "127.0.0.1", 0) as old:
        with pytest.raises(quorate.QuorateError, match=r"too old\. Upgrade it to 0\.6\.0 or later") as refusal:
            await quorate.connect(url_of(old), token="any")
        assert (refusal.value.code, await heard) == ("WRONG_VERSION", [])


async def test_tokens(mesh, node, name):
    with pytest.raises(quorate.NotPermittedError):
        await node.connect(token="wrong")
    grant, asked = {"subject": name, "expiresInMs": 4000}, asyncio.Event()

    async def token():
        asked.set()
        return await mesh.call("ts-grant", grant)

    async with node.connect(token=token) as user:
        asked.clear()
        grant = {"subject": name}
        await asked.wait()
        grant = {"subject": name, "agents": ["echo"], "limits": {"openRequests": 2, "maxBytes": 2048}}
        await user.renew_token()
        assert await asyncio.gather(*(user.call("echo", n) for n in range(8))) == list(range(8))
        with pytest.raises(quorate.PayloadTooLargeError):
            await user.call("echo", "x" * 4096)


@pytest.mark.parametrize("inherited", ["", "17"])
async def test_finds_the_node_of_this_machine(inherited, node, monkeypatch, tmp_path):
    monkeypatch.setenv("QUORATE_URL", "")
    monkeypatch.setenv("QUORATE_TOKEN", inherited)
    monkeypatch.setenv("QUORATE_RUNTIME_DIR", str(tmp_path))
    (tmp_path / "1-killed.sock").touch()
    with pytest.raises(quorate.NotDeliveredError, match=r"start=True.*: quorate up$"):
        await quorate.connect()
    monkeypatch.setenv("QUORATE_RUNTIME_DIR", str(node.home / "run"))
    with pytest.raises(quorate.NotDeliveredError, match="up --mesh other"):
        await quorate.connect(mesh="other")
    async with quorate.connect() as mesh, quorate.connect(token=await mesh.call("ts-grant", {"subject": "ada"})) as ada:
        with pytest.raises(quorate.NotPermittedError):
            await ada.call("echo")


@pytest.mark.parametrize("limits", [None, {"openRequests": 3}])
async def test_calls_keep_their_order_through_cuts_and_limits(link, name, limits):
    grant = {"subject": name, "agents": [{"prefix": "ts-account/"}], **({"limits": limits} if limits else {})}
    async with quorate.connect(link.url, token=await link.mesh.call("ts-grant", grant)) as mesh:
        account = mesh.agents.get("ts-account", name)
        calls = []
        for number in range(40):
            calls.append(asyncio.create_task(account.pay(1)))
            if number % 15 == 10:
                link.cut()
                await asyncio.sleep(0.01)
        assert await asyncio.gather(*calls) == list(range(1, 41))
