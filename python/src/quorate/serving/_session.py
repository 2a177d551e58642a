"""Serves over one connection. What it has begun is cancelled at its end, since the node has given that to others."""

import asyncio
import inspect
from collections.abc import Callable, Mapping
from contextlib import aclosing, closing
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any

from .._requests import Requests
from .._values import loads
from ..votes import Ballot, ballot_fields
from ._agents import is_durable, save_changes
from ._flow import Flow
from ._link import Link, Message, described, log
from ._resources import misplaced_change
from ._run import Run
from ._signature import Signature
from ._state import State
from ._work import Work, context_of, current, in_thread, invoke

INVITED = ("$vote", "$bid")


@dataclass
class Definition:
    offer: Message
    methods: Mapping[str, Signature]
    kind: type | None = None
    state_type: Any = Any
    receiver: tuple[object, ...] = ()  # The `self` of a plain agent with methods.

    @cached_property
    def is_durable(self) -> bool:
        return any(is_durable(method.function) for method in self.methods.values())

    def serves(self, message: Message) -> bool:
        offer = self.offer
        return "version" not in offer or bool(offer["since"] <= message["version"] <= offer["version"])


@dataclass
class _Instance:
    stored: object
    state: State | None = None
    agent: object = None
    calls: int = 0


class Session:
    def __init__(self, requests: Requests, definitions: list[Definition], on_ready: Callable[[], None]) -> None:
        self._requests = requests
        self._offers = [one.offer for one in definitions]
        self._definitions: dict[tuple[str, str], list[Definition]] = {}
        for one in definitions:
            self._definitions.setdefault((one.offer["type"], one.offer["name"]), []).append(one)
        self._on_ready = on_ready
        self._link = Link(requests)
        self._tasks: dict[int, tuple[asyncio.Task[Any], Work]] = {}
        self._runs: dict[int, Run] = {}
        self._instances: dict[int, _Instance] = {}

    def drain(self) -> None:
        self._link.send({"type": "drain"})

    async def run(self) -> None:
        try:
            async with (
                asyncio.TaskGroup() as group,
                aclosing(self._requests.loop("serving/open", {"offers": self._offers})) as items,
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
            for id in [*self._tasks, *self._runs]:
                self._cancel(id)
            self._link.close()

    def _receive(self, message: Message) -> None:
        if "state" in message:
            # Here, because the call that brings it may be cancelled before it begins.
            known = self._instances.setdefault(message["instance"], _Instance(None))
            known.stored, known.state = message["state"], None
        match message["type"]:
            case "task":
                self._begin(message, f"Task '{message['key']}' of '{message['name']}'", self._task)
            case "call":
                self._begin(
                    message, f"{message.get('agent', message['name'])}.{message['method']}".rstrip("."), self._call
                )
            case "step" | "undo":
                self._step(message, self._runs[message["parent"]])
            case "run":
                run = self._runs[message["id"]] = Run(self._link, message)
                run.begin(partial(self._run_code, message, Flow(run)))
            case "outcome" if message["id"] in self._runs:
                self._runs[message["id"]].on_outcome(message)
            case "answer":
                self._link.on_answer(message)
            case "cancel":
                self._cancel(message["id"])
            case "sleep":
                self._instances.pop(message["instance"], None)
            case "ready":
                self._on_ready()

    def _cancel(self, id: int) -> None:
        if id in self._runs:
            self._runs.pop(id).stop()
        elif id in self._tasks:
            task, work = self._tasks[id]
            work.cancelled = True
            task.cancel()

    def _begin(self, message: Message, label: str, handle: Callable[[Message], Any]) -> Work:
        id = message["id"]
        work = Work(message, partial(self._link.ask, id))
        task = asyncio.create_task(handle(message), name=label, context=context_of(work))
        self._tasks[id] = task, work
        task.add_done_callback(lambda _: self._end(id))
        return work

    def _end(self, id: int) -> None:
        task, work = self._tasks.pop(id)
        try:
            value = task.result()
        except (SystemExit, KeyboardInterrupt):
            return  # The process ends, but its work has not failed.
        except BaseException as error:
            if not work.cancelled:
                log.exception("%s has failed.", task.get_name())
            self._link.send({"type": "end", "id": id, "error": described(error)})
            return
        try:
            self._link.send({"type": "end", "id": id, "value": value})
        except Exception as error:  # A model's own serializer may raise anything.
            self._link.refuse_result(id, error)

    def _step(self, message: Message, run: Run) -> None:
        is_undo = message["type"] == "undo"
        name, code = (run.undos if is_undo else run.steps)[message["call"]]

        async def perform(_: Message) -> object:
            result = await (code(message.get("input")) if is_undo else code())
            return None if is_undo else result

        work = self._begin(message, f"The {message['type']} '{name}' of run '{run.start['run']}'", perform)
        work.subject, work._state = run.work.subject, run.work._state

    async def _run_code(self, message: Message, flow: Flow) -> object:
        code, state = self._bound(message, flow), current()._state
        if state and state.has_made_defaults:
            # A replay would make others, and only the end of the run stores the state.
            state.load(await flow.step("state defaults", lambda: loads(state.known)))
        result = await code()
        return ballot_fields(result) if "invitation" in message and isinstance(result, Ballot) else result

    async def _task(self, message: Message) -> object:
        return await invoke(self._bound(message))

    def _definition(self, message: Message) -> Definition:
        return next(
            one for one in self._definitions[message.get("of", "queue"), message["name"]] if one.serves(message)
        )

    def _bound(self, message: Message, *flow: Flow) -> Callable[[], Any]:
        definition = self._definition(message)
        receiver = definition.receiver
        if definition.kind:
            instance, durable = self._instances[message["instance"]], definition.is_durable
            # With durable methods, each call has a copy of its own.
            if durable or instance.state is None:
                stored = message.get("state", instance.stored)
                instance.state = State(
                    message["agent"],
                    stored,
                    definition.state_type,
                    [*definition.offer.get("publish", ()), *definition.offer.get("metadata", ())],
                    is_durable=durable,
                    is_read_only="invitation" in message,
                )
            current()._state = instance.state
            if instance.agent is None:
                instance.agent = definition.kind()
            receiver = (instance.agent,)
        return definition.methods[message.get("method", "")].bind(message.get("input"), *receiver, *flow)

    async def _call(self, message: Message) -> object:
        handler = self._bound(message)
        perform = _stream if self._definition(message).methods[message["method"]].streams else invoke
        state = current()._state
        if state is None:
            return await perform(handler)
        instance = self._instances[message["instance"]]
        instance.calls += 1
        try:
            result = await perform(handler)
            if not state.is_durable:
                await save_changes()
            elif state.has_changed():
                raise misplaced_change(state, in_step=False)
            return result
        except BaseException:
            if instance.calls == 1:
                state.restore()
            raise
        finally:
            instance.calls -= 1


async def _stream(handler: Callable[[], Any]) -> None:
    items, ask, end = handler(), current()._ask, object()
    if inspect.isasyncgen(items):
        async with aclosing(items):
            async for item in items:
                await ask("item", item)
    else:
        with closing(items):
            while (item := await in_thread(partial(next, items, end))) is not end:
                await ask("item", item)
