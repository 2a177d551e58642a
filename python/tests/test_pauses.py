"""Python pauses a workflow or a queue through the routes."""


async def test_a_paused_workflow_stores_new_runs(mesh, name):
    first = await mesh.workflows.start(name)
    whole = {"where": f"workflow={name}", "whole": True}
    assert (await mesh.request("workflows/pause-each", **whole, reason="tariff"))["done"] == 1
    second = await mesh.workflows.start(name)
    assert (await second.status()).state == "paused"

    await mesh.request("tasks/pause", queue=name, reason="bounces")
    pauses = await mesh.request("agents/paused", all=True)
    assert [(one["sort"], one["reason"]) for one in pauses if one["name"] == name] == [
        ("workflow", "tariff"),
        ("queue", "bounces"),
    ]

    await mesh.request("tasks/resume", queue=name)
    await mesh.request("workflows/resume-each", **whole)
    assert (await second.status()).state == "waiting"
    for run in (first, second):
        await run.cancel()
