import asyncio
import json
import random
from collections import deque

from websockets.asyncio.server import serve

import quorate
from quorate._uplink import MARK, Uplink


def test_frames_arrive_whole_and_a_slow_link_holds_little():
    for seed in range(20):
        rng, delay = random.Random(seed), seed % 2 * 5
        frames = ["{" * rng.randrange(1, 5) + "é😀" * rng.choice([0, 5461, 99_000]) for _ in range(20)]
        uplink, now, arrived, most = Uplink(deque(map(str.encode, frames))), 0, [""], 0
        while burst := list(iter(lambda: uplink.take(now), None)):  # noqa: B023
            now, most = now + delay, max(most, sum(map(len, burst)))
            for message in burst:
                if message == MARK:
                    uplink.on_mark(now)
                    continue
                arrived[-1] += message.decode().lstrip("+=")
                arrived += [] if message.startswith(b"+") else [""]
        assert arrived[:-1] == frames
        assert most < 2**17 if delay else 2**18 < most < 2**20 + 2**16


async def test_renewals_pass_data_and_need_no_answer():
    tokens, passed = (f"token{n}" for n in range(10**6)), asyncio.Future()

    async def never_answer(socket):
        terms = {"heartbeatMs": 1e6, "keepKeysMs": 1e6, "maxBytes": 1e8, "expiresInMs": 400, "after": True}
        await socket.send(json.dumps({"type": "ready", "pulseMs": 1e6, **terms}))
        data = renewals = 0
        while renewals < 2:
            message = await socket.recv()
            data += len(message) * message.startswith("+")
            renewals += data > 0 and '"renew"' in message
        passed.set_result(data)
        await socket.wait_closed()

    async with serve(never_answer, "127.0.0.1", 0) as node:
        url = f"ws://127.0.0.1:{node.sockets[0].getsockname()[1]}"
        async with quorate.connect(url, token=lambda: next(tokens)) as mesh:
            upload = asyncio.ensure_future(mesh.call("echo", "x" * 10**6))
            assert await passed < 2**17
            upload.cancel()
