"""The lists, alarms and streams of an agent. Each call asks the node."""

from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from datetime import datetime
from typing import Any, Generic

from .._fields import Duration, T, given, milliseconds, moment, typed
from .._storing import check_storable, lossless
from .._values import ordered
from ..errors import NotPermittedError
from ._link import described
from ._state import State
from ._work import current

_PAGE = 100


def own_state() -> State:
    state = current()._state
    if state is None:
        raise RuntimeError("This code runs outside an agent call. Reach the agent through mesh.agents.get.")
    return state


def misplaced_change(state: State, *, in_step: bool) -> NotPermittedError:
    if state.is_read_only:
        return NotPermittedError(
            f"While it answers, votes, bids or cleans up, agent '{state.agent}' only reads its state. "
            "Make the change in an action, which the asker can call with the outcome."
        )
    if in_step:
        return NotPermittedError(
            f"A step cannot change the state or lists of agent '{state.agent}', because a replay skips it. "
            "Return its result, and make the change after the step.",
            {"reason": "called-in-step"},
        )
    return NotPermittedError(
        f"A query of agent '{state.agent}' only reads its state and lists. Mark this method with @quorate.action."
    )


def writable_state() -> State:
    state, place = own_state(), current()._type
    if state.is_read_only or place != "run":
        raise misplaced_change(state, in_step=place != "call")
    return state


async def _effect(what: str, *args: object) -> Any:
    work = current()
    if work._is_query and what != "alarm.list":
        raise NotPermittedError(f"A query only reads, and '{what}' is a change. Mark its method with @quorate.action.")
    if work._type == "run":
        if what.startswith("alarm.") and not own_state().is_read_only:
            return await work._flow.step(" ".join([what, *map(str, args[:1])]), _effect, what, *args)
        raise NotPermittedError(f"Each replay would repeat '{what}'. Move it into flow.step.")
    return await work._ask(what, *args)


class AgentList(Generic[T]):
    """For what keeps growing. Its changes are stored together with the state."""

    def __init__(self, name: str, of: type[T] | None) -> None:
        self._name = name
        self._of = of

    async def append(self, item: T) -> None:
        await self.extend([item])

    async def extend(self, items: Iterable[T]) -> None:
        await self._change("list.push", ordered(list(map(self._checked, items))))

    def _checked(self, item: T) -> object:
        annotation: Any = self._of or Any
        if annotation is not Any:
            return lossless(item, annotation, "item")
        check_storable(item, annotation, "item")
        return item

    async def truncate(self, length: int) -> None:
        """Keep only the first items."""
        await self._change("list.truncate", length)

    async def length(self) -> int:
        return int(await current()._ask("list.length", self._name))

    async def slice(self, start: int = 0, stop: int | None = None) -> list[T]:
        """Return `items[start:stop]`."""
        return [typed(item, self._of) for item in await current()._ask("list.slice", self._name, start, stop)]

    async def __aiter__(self) -> AsyncIterator[T]:
        for start in range(0, await self.length(), _PAGE):
            for item in await self.slice(start, start + _PAGE):
                yield item

    async def _change(self, what: str, argument: object) -> None:
        writable_state()
        await current()._ask(what, self._name, argument)


class Lists:
    def get(self, name: str, of: type[T] | None = None) -> AgentList[T]:
        """Return a list, whose items are read as the type `of`."""
        return AgentList(name, of)


class Alarms:
    async def set(
        self,
        name: str,
        input: object = None,
        *,
        delay: Duration | None = None,
        at: datetime | None = None,
        every: Duration | None = None,
        cron: str | None = None,
        time_zone: str | None = None,
        method: str | None = None,
    ) -> None:
        """Call `method` (default: `name`) later, at least once. Give one of `delay`, `at`, `every` and `cron`."""
        timing = given(delayMs=milliseconds(delay), at=at and round(at.timestamp() * 1000), everyMs=milliseconds(every))
        await _effect("alarm.set", name, timing | given(cron=cron, timeZone=time_zone, method=method, input=input))

    async def delete(self, name: str) -> bool:
        """Return whether there was such an alarm."""
        return bool(await _effect("alarm.delete", name))

    async def list(self) -> dict[str, datetime | None]:
        """Return when each alarm rings next."""
        return {one["name"]: one.get("next") and moment(one["next"]) for one in await _effect("alarm.list")}


class Writer:
    def __init__(self, name: str) -> None:
        self._name = name
        self._work = current()

    async def write(self, value: object) -> None:
        """Add an item. It is stored by the end of the block."""
        if current() is not self._work:
            raise NotPermittedError("This stream was opened by other work. Open it in the step or method that writes.")
        await self._work._ask("stream.write", self._name, value)


class AgentStream:
    def __init__(self, name: str) -> None:
        self._name = name

    async def append(self, value: object) -> str:
        """Add an item to a topic, and return its offset."""
        return str(await _effect("stream.append", self._name, value))

    @asynccontextmanager
    async def open(self) -> AsyncIterator[Writer]:
        """Become the writer. The stream ends with the block."""
        await _effect("stream.open", self._name)
        try:
            yield Writer(self._name)
        except Exception as error:
            await _effect("stream.fail", self._name, described(error))
            raise
        await _effect("stream.end", self._name)


class Streams:
    def get(self, name: str) -> AgentStream:
        """Return the stream that others read as `KIND/KEY/name`."""
        return AgentStream(name)
