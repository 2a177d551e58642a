"""Serves over one connection. At its end, tasks and steps go on as jobs, and all else is cancelled."""

import asyncio
from collections.abc import Callable
from contextlib import aclosing
from functools import partial
from typing import Any

from .._definition import Definition
from .._requests import Requests, asking_run, step_name
from ._failures import described_for_flow
from ._flow import Flow
from ._instances import Instances
from ._jobs import Jobs, Owner
from ._link import Link, Message, described
from ._rounds import check_answer
from ._run import Run
from ._work import Contained, Work, context_of


class Session:
    def __init__(
        self, requests: Requests, definitions: list[Definition], on_ready: Callable[[], None], jobs: Jobs
    ) -> None:
        self._requests = requests
        self._jobs = jobs
        self._on_ready = on_ready
        self._link = Link(requests)
        self._tasks: dict[int, tuple[asyncio.Task[Any], Work]] = {}
        self._runs: dict[int, Run] = {}
        self._instances = Instances(definitions)

    def drain(self) -> None:
        self._link.send({"type": "drain"})

    def _has_more_than_jobs(self) -> bool:
        """Whether the end of this session would lose anything. The connection's thread asks."""
        return self._instances.have_attributes or any(work._type == "call" for _, work in self._tasks.copy().values())

    async def run(self, release: str | None) -> None:
        labels = {} if release is None else {"release": release}
        anchors = self._requests.connection.anchors
        anchors.add(self._has_more_than_jobs)
        try:
            async with (
                asyncio.TaskGroup() as group,
                aclosing(self._requests.loop("serving/open", {"offers": self._jobs.offers(), **labels})) as items,
            ):
                sending = None
                async for item in items:
                    sending = sending or group.create_task(self._link.run(item["session"]))
                    for message in item["messages"]:
                        self._receive(message)
                if sending:
                    sending.cancel()
        except ExceptionGroup as errors:
            # The last is that of the stream, if it has one, and says why the session has ended.
            raise errors.exceptions[-1] from errors.exceptions[-1].__cause__
        finally:
            anchors.discard(self._has_more_than_jobs)
            self._jobs.on_session_lost()
            others = [id for id, (_, work) in self._tasks.items() if not self._jobs.is_running(work)]
            for id in [*others, *self._runs]:
                self._cancel(id)
            self._link.close()

    def _receive(self, message: Message) -> None:
        self._instances.receive(message)
        match message["type"]:
            case "task":
                owner = "queue", message["name"], message["key"]
                self._begin(message, f"Task '{message['key']}' of '{message['name']}'", self._instances.task, owner)
            case "call":
                self._begin(
                    message,
                    f"{message.get('agent', message['name'])}.{message['method']}".rstrip("."),
                    self._call,
                )
            case "step" | "undo":
                self._step(message, self._runs[message["parent"]])
            case "check":
                kind = self._runs[message["parent"]].answer_types[message["call"]]
                self._begin(message, "The check of an answer", partial(check_answer, kind))
            case "run":
                run = self._runs[message["id"]] = Run(self._link, message)
                run.begin(partial(self._instances.run, message, Flow(run)))
            case "outcome" if message["id"] in self._runs:
                self._runs[message["id"]].on_outcome(message)
            case "answer":
                self._link.on_answer(message)
            case "cancel":
                self._cancel(message["id"])
            case "drop":
                self._jobs.drop((message["of"], message["name"], message["work"]))
            case "ready":
                self._on_ready()

    async def _call(self, message: Message) -> object:
        with Contained():  # Also around constructors and generators.
            return await self._instances.call(message)

    def _cancel(self, id: int) -> None:
        if id in self._runs:
            self._runs.pop(id).stop()
        elif id in self._tasks:
            task, work = self._tasks[id]
            work.cancelled = True
            task.cancel()

    def _begin(
        self, message: Message, label: str, handle: Callable[[Message], Any], owner: Owner | None = None
    ) -> Work:
        id = message["id"]
        work = Work(message, partial(self._link.ask, id))
        if owner:
            work._as_job = partial(self._jobs.perform, owner, message)
        task = asyncio.create_task(handle(message), name=label, context=context_of(work))
        self._tasks[id] = task, work
        task.add_done_callback(lambda _: self._end(id))
        return work

    def _end(self, id: int) -> None:
        task, work = self._tasks.pop(id)
        try:
            value = task.result()
        except SystemExit, KeyboardInterrupt:
            return  # The process ends, but its work has not failed.
        except BaseException as error:
            if not work.cancelled:
                self._link.failures.write(f"{task.get_name()} has failed.", error)
            self._link.send(
                {"type": "end", "id": id, "error": (described_for_flow if work._type == "step" else described)(error)}
            )
            return
        try:
            self._link.send({"type": "end", "id": id, "value": value})
        except Exception as error:  # A model's own serializer may raise anything.
            self._link.refuse_result(id, error)

    def _step(self, message: Message, run: Run) -> None:
        is_undo = message["type"] == "undo"
        name, code = (run.undos if is_undo else run.steps)[message["call"]]

        def name_for(requests: Requests) -> str | None:
            is_known = requests is self._requests and message["id"] in self._tasks
            return f"{run.start['run']} {work.key}" if is_known and not work.cancelled else None

        def run_for(requests: Requests) -> str | None:
            # An undo begins a chain of its own, so that no limit or stop prevents it.
            continues = not is_undo and requests is self._requests
            return run.start["run"] if continues else None

        async def perform(_: Message) -> object:
            step_name.set(name_for)
            asking_run.set(run_for)
            result = await (code(message.get("input")) if is_undo else code())
            return None if is_undo else result

        owner = run.start["of"], run.start["name"], run.start.get("agent") or run.start["run"]
        work = self._begin(message, f"The {message['type']} '{name}' of run '{run.start['run']}'", perform, owner)
        work.subject, work._state, work._flow = run.work.subject, run.work._state, run.work._flow
