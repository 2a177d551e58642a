"""A step that passes its key to another home."""

import asyncio

import quorate
from quorate._requests import step_name


async def test_a_step_waits_until_the_other_home_has_the_action(start_node):
    office, shop = start_node(), start_node("--hybrid", "--zone", "shop")
    async with office.connect() as at_office, shop.connect() as before, shop.connect() as after:

        @quorate.agent("till", home="byKey", initial_state={})
        class Before(quorate.Agent):
            @quorate.action
            async def open(self):
                return "open"

        before.host(Before)

        @quorate.agent("till", home="byKey", initial_state={})
        class After(Before):
            @quorate.action
            async def price(self, cents):
                return cents

        after.host(After)

        till = at_office.agents.get("till", "shop/1")

        @at_office.workflow("reprice")
        async def reprice(flow):
            async def send():
                return await till.price(3, idempotency_key=quorate.current().key)

            await flow.step("first", lambda: None)  # So the next one is eager.
            return await flow.step("send", send)

        async with at_office.serving():
            async with before.serving():
                while "till" not in str(await at_office.request("homes/list")):
                    await asyncio.sleep(0.1)
                assert await till.open() == "open"
                run = await at_office.workflows.start("reprice")
                while "Deploy code" not in str(status := await at_office.request("workflows/status", id=run.id)):
                    assert status["state"] != "failed"
                    await asyncio.sleep(0.1)
            async with after.serving():
                assert await run.result() == 3


async def test_a_step_is_named_only_on_its_own_connection_and_until_its_end(node, mesh, name):
    naming = []

    @mesh.workflow(name)
    async def code(flow):
        async def step():
            naming.append(step_name.get())
            assert naming[0](mesh._requests) == f"{flow.id} {quorate.current().key}"
            assert naming[0](other._requests) is None

        await flow.step("step", step)

    async with mesh.serving(), node.connect() as other:
        await (await mesh.workflows.start(name)).result()
        assert naming[0](mesh._requests) is None
