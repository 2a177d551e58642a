"""A flow can tell the failure of a step from its own, and can let a question change."""

import asyncio

import pytest

import quorate


class DeclinedError(Exception):
    pass


def charge(euros):
    if euros > 100:
        raise DeclinedError("No money.")


def check_limit(euros):
    raise DeclinedError(f"{euros} is too much.")


async def test_an_earlier_clause_lets_the_failure_of_a_step_pass(mesh, name):
    @mesh.workflow(name)
    async def pay(flow, euros: int):
        try:
            await flow.step("charge", charge, euros)
            check_limit(euros)
        except quorate.HandlerFailedError:
            raise  # The step has failed.
        except DeclinedError:
            return "over the limit"

    async with mesh.serving():
        assert await (await mesh.workflows.start(name, 50)).result() == "over the limit"
        with pytest.raises(quorate.WorkflowFailedError, match="No money"):
            await (await mesh.workflows.start(name, 500)).result()


@pytest.mark.parametrize("check_question", [True, False])
async def test_a_question_may_change_if_it_is_not_checked(node, mesh, name, check_question):
    def serving(host, question):
        @host.workflow(name)
        async def refund(flow):
            return (await flow.approve("refund", question, check_question=check_question)).note

        return host.serving()

    async with node.connect() as old, serving(old, "Refund?"):
        run = await mesh.workflows.start(name)
        while not (await run.status()).waits_for:
            await asyncio.sleep(0.01)
    await run.approve("refund", note="fine")
    async with serving(mesh, "Pay it back?"):
        if check_question:
            with pytest.raises(quorate.QuorateError, match="another question"):
                await run.result()
        else:
            assert await run.result() == "fine"
