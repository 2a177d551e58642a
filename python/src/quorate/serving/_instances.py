"""Finds the code for each invocation of one session, and gives it its agent and state."""

import inspect
from collections.abc import Callable
from contextlib import aclosing, closing
from dataclasses import dataclass
from functools import partial
from typing import Any

from .._definition import Definition
from ..votes import Ballot, ballot_fields
from ._agents import is_action, is_invited
from ._flow import Flow
from ._link import Message
from ._resources import misplaced_change
from ._state import State
from ._work import current, in_thread, invoke


@dataclass
class _Instance:
    agent: object = None


class Instances:
    def __init__(self, definitions: list[Definition]) -> None:
        self._definitions: dict[tuple[str, str], list[Definition]] = {}
        for one in definitions:
            self._definitions.setdefault((one.offer["type"], one.offer["name"]), []).append(one)
        self._instances: dict[int, _Instance] = {}

    def receive(self, message: Message) -> None:
        if "state" in message:
            # Here, because the call that brings it may be cancelled before it begins.
            self._instances.setdefault(message["instance"], _Instance())
        elif message["type"] == "sleep":
            self._instances.pop(message["instance"], None)

    @property
    def have_attributes(self) -> bool:
        """Whether an agent keeps anything beside its state. Any thread may ask."""
        return any(getattr(one.agent, "__dict__", None) for one in self._instances.copy().values())

    async def run(self, message: Message, flow: Flow) -> object:
        current()._flow = flow
        flow._revives_standard = not self._definition(message).is_lenient
        flow._run.listed_patches = self._definition(message).offer.get("patches")
        flow._run.actions = self._definition(message).actions
        code, state = self._bound(message, flow), current()._state
        if state and state.has_made_defaults:
            # A replay would make others, and only the end of the run stores the state.
            state.load_journaled(await flow.step("state defaults", lambda: state.to_journal()))
        result = code()
        if inspect.isawaitable(result):
            result = await result
        return ballot_fields(result) if "invitation" in message and isinstance(result, Ballot) else result

    async def task(self, message: Message) -> object:
        return await invoke(self._bound(message))

    def _definition(self, message: Message) -> Definition:
        return next(
            one for one in self._definitions[message.get("of", "queue"), message["name"]] if one.serves(message)
        )

    def _bound(self, message: Message, *flow: Flow) -> Callable[[], Any]:
        definition = self._definition(message)
        receiver = definition.receiver
        if definition.kind:
            instance = self._instances[message["instance"]]
            # Each call has a copy of its own.
            is_read_only = is_invited(message["method"])
            current()._state = State(message["agent"], message["state"], definition, is_read_only=is_read_only)
            current()._is_query = not flow
            if instance.agent is None:
                instance.agent = definition.kind()
            receiver = (instance.agent,)
        method = definition.methods[message.get("method", "")]
        try:
            return method.bind(message.get("input"), *receiver, *(() if is_action(method.function) else flow))
        except Exception:  # A model's own validator may raise anything.
            if flow and "round" not in message:
                flow[0]._run.refuses_input = True
            raise

    async def call(self, message: Message) -> object:
        handler = self._bound(message)
        perform = _stream if self._definition(message).methods[message["method"]].streams else invoke
        result = await perform(handler)
        if (state := current()._state) and state.has_changed():
            raise misplaced_change(state, in_step=False)
        return result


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
