"""A service outlives its node, its tokens and its handlers' habits."""

import asyncio
import json
import logging
import multiprocessing
import os
import signal
import sys
import threading
import time
import traceback
from collections import Counter
from contextlib import AsyncExitStack
from urllib.parse import urlsplit

import pytest
from test_connection import link as link
from test_connection import url_of
from websockets.asyncio.server import serve

import quorate


async def until(condition):
    while not condition():
        await asyncio.sleep(0.005)


async def outlive(mesh, name, interrupt):
    """Interrupt a thread's task, a coroutine's task, a workflow's step, and an action's step that writes a stream."""
    begun, go = Counter(), threading.Event()

    def blocking(label):
        begun[label] += 1
        go.wait()
        return label

    async def waiting(label):
        begun[label] += 1
        while not go.is_set():
            await quorate.current().progress("busy")
            await asyncio.sleep(0.05)
        return label

    @quorate.workflow(name)
    async def code(flow):
        await flow.step("first", lambda: begun.update(["first"]))
        return await flow.step("second", blocking, "step")

    @quorate.agent(name)
    class Kind(quorate.Agent):
        @quorate.action
        async def speak(self):
            return await self.flow.step("write", self.write)

        async def write(self):
            async with self.streams.get("out").open() as out:
                await out.write({"part": 1})
                await asyncio.to_thread(blocking, "action")
                await out.write({"part": 2})
            return "action"

    mesh.host(code, Kind, quorate.worker(f"{name}-a")(blocking), quorate.worker(f"{name}-b")(waiting))
    mesh.host(quorate.agent(f"{name}-plain")(lambda: "plain"))
    async with mesh.serving(), AsyncExitStack() as stack:
        stack.callback(go.set)
        runs = [await mesh.workflows.start(code), await mesh.agents.get(Kind, "a").speak.start()]
        tasks = [(blocking, "thread"), (waiting, "coroutine"), (blocking, "next")]
        for worker, label in tasks:
            await mesh.tasks(worker).add(label, key=label, attempts=1)
        await until(lambda: len(begun) == 5)
        await interrupt()
        assert await mesh.call(f"{name}-plain") == "plain"
        assert "next" not in begun
        go.set()
        assert [await run.result() for run in runs] == ["step", "action"]
        assert [await mesh.tasks(worker).result(label) for worker, label in tasks] == ["thread", "coroutine", "next"]
        assert [one async for one in mesh.streams.get(f"{name}/a/out")][-2:] == [{"part": 1}, {"part": 2}]
    assert begun == dict.fromkeys(["first", "step", "action", "thread", "coroutine", "next"], 1)


async def cut(link):
    link.is_down = True
    link.cut()
    await until(lambda: link.mesh.status == "connecting")


async def test_work_outlives_lost_connections(link, name):
    async def interrupt():
        for _ in range(2):
            await cut(link)
            link.is_down = False
            await link.mesh.call(f"{name}-plain")

    await outlive(link.mesh, name, interrupt)


@pytest.mark.parametrize("how", ["terminate", "kill"])
async def test_work_outlives_the_node(start_node, name, how):
    node = start_node()

    async def restart():
        getattr(node.process, how)()
        await asyncio.to_thread(node.process.wait)
        await asyncio.to_thread(start_node, "--http", str(urlsplit(node.url).port), "--http-admin", http=False)

    async with node.connect(offline_timeout=120) as mesh:
        await outlive(mesh, name, restart)


@pytest.mark.parametrize("fate", ["cancelled", "replaced", "taken"])
async def test_kept_work_that_is_no_longer_wanted_is_cancelled(link, mesh, name, fate):
    begun, stopped, queue = [], asyncio.Event(), mesh.tasks(name)

    @quorate.worker(name)
    async def work(input):
        begun.append(input)
        try:
            await stopped.wait()
        except asyncio.CancelledError:
            stopped.set()
            raise
        return input

    link.mesh.host(work)
    mesh.host(work)
    async with link.mesh.serving(), AsyncExitStack() as stack:
        await queue.add("old", key="a")
        await until(lambda: begun)
        await cut(link)
        if fate == "cancelled":
            await queue.cancel("a")
        elif fate == "replaced":
            await queue.add("new", key="a", replace=True)
        else:
            await stack.enter_async_context(mesh.serving())
            await until(lambda: len(begun) == 2)
        link.is_down = False
        await stopped.wait()
        if fate != "cancelled":
            assert await queue.result("a") == ("new" if fate == "replaced" else "old")


async def test_a_kept_task_goes_back_to_its_process_with_its_answers(link, mesh, name):
    begun, queue = [], mesh.tasks(name)

    @quorate.worker(name)
    async def work():
        begun.append(1)
        return [await quorate.current().ask_human(question) for question in "ab"]

    async def asked(question):
        while (task := await queue.get("k")).question != question:
            await asyncio.sleep(0.01)
        return task.question_id

    link.mesh.host(work)
    link.mesh.worker(f"{name}-last")(lambda: None)
    mesh.worker(name)(lambda: "another process")
    async with link.mesh.serving():
        await queue.add(key="k")
        await queue.answer("k", 1, question=await asked("a"))
        second = await asked("b")
        await mesh.request("tasks/pause", queue=name)
        await cut(link)
        await queue.answer("k", 2, question=second)
        async with mesh.serving():
            link.is_down = False
            await mesh.tasks(f"{name}-last").result(await mesh.tasks(f"{name}-last").add())
            await mesh.request("tasks/resume", queue=name)
            assert (await queue.result("k"), begun) == ([1, 2], [1])


@pytest.mark.parametrize(("kind", "each"), [("agent", 2), ("workflow", 100)])
async def test_a_copy_adds_capacity_while_the_first_is_busy(node, mesh, name, kind, each):
    everyone = asyncio.Barrier(each + 1)

    async def meet():
        await everyone.wait()

    async def code(flow):
        await asyncio.gather(*(flow.step("meet", meet) for _ in range(each + 1)))

    definition = quorate.agent(name, concurrency=each)(meet) if kind == "agent" else quorate.workflow(name)(code)
    copy = node.connect()
    mesh.host(definition)
    copy.host(definition)
    async with mesh.serving():
        if kind == "agent":
            done = asyncio.gather(*(mesh.call(name) for _ in range(each + 1)))
        else:
            done = (await mesh.workflows.start(name)).result()
        await until(lambda: everyone.n_waiting == each)
        async with copy, copy.serving():
            await done


async def test_an_exit_fails_only_its_call(mesh, name):
    @quorate.agent(name)
    class Exits:
        @quorate.query
        def thread(self):
            sys.exit(2)

        @quorate.query
        async def coroutine(self):
            sys.exit(2)

        @quorate.query
        async def generator(self):
            yield sys.exit(2)

    mesh.host(Exits)

    @mesh.workflow(name)
    async def code(flow):
        await flow.step("exit", lambda: sys.exit(2))

    mesh.worker(name)(lambda: sys.exit(2))
    agent, queue = mesh.agents.get(name), mesh.tasks(name)
    async with mesh.serving():
        run, key = await mesh.workflows.start(name), await queue.add(attempts=1)
        for call in agent.thread(), agent.coroutine(), anext(agent.generator.stream()), run.result(), queue.result(key):
            with pytest.raises(quorate.QuorateError, match=r"sys\.exit\(2\)"):
                await call


@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
async def test_forked_children_end_as_usual(mesh, name, request):
    former = signal.signal(signal.SIGTERM, lambda *_: None)  # As a web server does.
    request.addfinalizer(lambda: signal.signal(signal.SIGTERM, former))

    @quorate.agent(name)
    def fork():
        children = [multiprocessing.get_context("fork").Process(target=time.sleep, args=[wait]) for wait in (0, 60)]
        for child in children:
            child.start()
        children[1].terminate()
        for child in children:
            child.join()
        pid = os.fork() or sys.exit(7)
        return [*(child.exitcode for child in children), os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])]

    mesh.host(fork)

    async with mesh.serving():
        assert await mesh.call(name) == [0, -signal.SIGTERM, 7]


def test_a_mesh_opens_again_on_another_loop(node, name):
    mesh, double = node.connect(), quorate.agent(name)(lambda n: 2 * n)
    handle = mesh.agents.get(double)

    async def lifespan(n):
        mesh.host(double)
        async with mesh, mesh.serving():
            return await handle(n)

    assert [asyncio.run(lifespan(n)) for n in (1, 2)] == [2, 4]
    with pytest.raises(quorate.StoppedError):
        asyncio.run(handle(3))


async def test_waits_for_its_node(link, node, caplog):
    link.is_down = True
    opening = asyncio.ensure_future(quorate.connect(link.url, token=node.token, wait=True, offline_timeout=0.1))
    await until(lambda: "Waiting for a node" in caplog.text)
    link.is_down = False
    async with await opening as mesh:
        assert await mesh.call("echo", 1) == 1


async def test_a_new_token_follows_a_refused_one_and_no_log_has_either(node, mesh, name, caplog):
    caplog.set_level(logging.DEBUG)
    good = await mesh.call("ts-grant", {"subject": name, "agents": [{"name": name, "can": ["serve", "call"]}]})
    token, bad = good, good[:-8] + "A" * 8
    async with node.connect(token=lambda: token) as service, node.connect(token=good) as caller:
        service.host(quorate.agent(name)(lambda: "here"))
        async with service.serving():
            token = bad
            for renewal in service.renew_token(), caller.renew_token(bad):
                with pytest.raises(quorate.NotPermittedError):
                    await renewal
            token = good
            await caller.renew_token(good)
            assert await caller.call(name) == "here"
    assert "Connected to" in caplog.text
    assert good[:20] not in caplog.text


async def test_opaque_tokens_renew():
    tokens, renewed = (f"opaque-{n}" for n in range(100)), asyncio.Queue()

    async def accept(socket):
        terms = {"type": "ready", "heartbeatMs": 1e5, "keepKeysMs": 1e6, "maxBytes": 1e6, "expiresInMs": 100}
        await socket.send(json.dumps(terms | {"after": True, "pulseMs": 1e6}))
        assert json.loads(await socket.recv()) == {"type": "pulse"}
        renewed.put_nowait(json.loads(await socket.recv()))

    async with serve(accept, "127.0.0.1", 0) as server, quorate.connect(url_of(server), token=lambda: next(tokens)):
        assert await renewed.get() == {"type": "renew", "token": "opaque-1"}


async def test_an_error_names_a_missing_upgrade_and_no_token():
    token = "s3cret"
    async with serve(None, "127.0.0.1", 0, process_request=lambda socket, _: socket.respond(404, "")) as proxy:
        with pytest.raises(quorate.NotDeliveredError, match=r"404.*the headers Upgrade") as failed:
            await quorate.connect(f"{url_of(proxy)}?token={token}", token=token)
    assert token not in "".join(traceback.format_exception(failed.value))
