"""Chains of calls through code that Python hosts."""

import pytest

import quorate


async def test_steps_continue_their_chain_up_to_its_limit(mesh, name):
    began = []

    @quorate.agent(name, chain={"max_depth": 3})
    class Bot(quorate.Agent):
        @quorate.action
        async def hear(self) -> None:
            async def start():
                began.append(run_id)
                await (await mesh.workflows.start(f"{name}-relay", None)).result()

            run_id = self.flow.id
            await self.flow.step("start", start)

    @quorate.workflow(f"{name}-relay", chain={"max_calls": 10})
    async def relay(flow, _):
        async def call():
            began.append(flow.id)
            await mesh.agents.get(Bot, str(len(began))).hear()

        await flow.step("call", call)

    mesh.host(Bot)
    mesh.host(relay)
    async with mesh.serving():
        with pytest.raises(quorate.QuorateError, match="maxDepth"):
            await mesh.agents.get(Bot, "first").hear()
    assert len(began) == 4
    last = await mesh.workflows.get(began[3]).status()
    assert (last.origin, last.depth, last.asked_by) == (began[0], 3, began[2])


def test_a_mistyped_limit_is_refused():
    async def job(flow, _): ...

    with pytest.raises(TypeError, match="maxDepth"):
        quorate.workflow("job", chain={"maxDepth": 3})(job)
