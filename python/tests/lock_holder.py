"""Serves the workflow that the argument names. Its run holds the lock of that name while it calls a witness."""

import asyncio
import sys

import quorate

mesh, name = quorate.connect(), sys.argv[1]


@mesh.workflow(name)
async def train(flow):
    async with flow.lock(name) as gpu:
        await flow.step("train", mesh.call, f"{name}-witness", gpu.token)
    await flow.event("done")
    return gpu.token


async def main():
    async with mesh:
        await mesh.serve()


asyncio.run(main())
