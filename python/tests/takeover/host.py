"""Its workflow calls the agent of host.mjs, whose workflow calls its agent. The arguments are the nodes."""

import asyncio
import sys
from dataclasses import dataclass, field

import quorate

mesh = quorate.connect(sys.argv[1:])


@dataclass
class Seen:
    rounds: list[int] = field(default_factory=list)


async def report(what, round):
    await mesh.call("witness", f"py {what} {round}", timeout=170)


@quorate.agent("py")
class Durable(quorate.Agent[Seen]):
    @quorate.action
    async def add(self, round: int):
        await self.flow.step("once", report, "method", round)
        self.state.rounds.append(round)
        await self.flow.step("hold", report, "hold", round)
        return self.state.rounds


mesh.host(Durable)


@quorate.agent("saver")
class Saver(quorate.Agent[Seen]):
    @quorate.action
    def add(self, round: int):
        self.state.rounds.append(round)
        return self.state.rounds


mesh.host(Saver)


@mesh.workflow("py")
async def workflow(flow, round: int):
    await flow.step("once", report, "workflow", round)
    return await flow.step("call", lambda: mesh.agents.get("ts", "a").add(round, idempotency_key=quorate.current().key))


@mesh.worker(f"ready-{len(sys.argv[1:])}")
def ready():
    """Queues are served last."""


async def main():
    async with mesh:
        await mesh.serve()


asyncio.run(main())
