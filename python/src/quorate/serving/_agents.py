"""Agents for each key, and the methods of any class."""

import inspect
from collections.abc import Awaitable, Callable
from typing import Any, Generic, TypeVar, cast, get_args, get_origin

from .._fields import T
from ._resources import Alarms, Lists, Streams, own_state, writable_state
from ._signature import Signature
from ._work import current

Coroutines = TypeVar("Coroutines", bound=Callable[..., Awaitable[Any]])


class Agent(Generic[T]):
    """One agent for each key. Its type parameter is its state: a dataclass, a pydantic model or a dict.

    Its public methods can be called. Other attributes last only until it sleeps or moves.

    Without durable methods, calls run one at a time, and changes are stored before the reply. An exception drops
    unsaved changes, unless a higher `concurrency` lets another call run. A state or list item that does not fit its
    type fails the call, and the old state stays.

    If the class has durable methods, a `voter` or a `bidder`, only durable methods may change the state, and only
    outside of steps. Any other change fails its call. Each call fetches the state from the node, so keep large data in
    lists. Use alarms and streams inside steps.

    A value of a `default_factory` such as `uuid4` is stored by the first call that may change the state, and can differ
    until then. A durable call journals it as the step `state defaults`, so let running calls end before you add such a
    field. An empty collection needs no step.
    """

    lists = Lists()
    alarms = Alarms()
    streams = Streams()

    @property
    def id(self) -> str:
        """`KIND/KEY`."""
        return own_state().agent

    @property
    def key(self) -> str:
        return self.id.partition("/")[2]

    @property
    def state(self) -> T:
        """What a method changes here is stored when it returns."""
        return cast(T, own_state().value)

    @state.setter
    def state(self, value: T) -> None:
        writable_state().value = value

    async def save(self) -> None:
        """Store the state and lists now. In a durable method this does nothing, since its end stores them."""
        await save_changes()


async def save_changes() -> None:
    state = writable_state()
    if not state.is_durable and (state.has_made_defaults or state.has_changed()):
        stored = state.to_store()
        # Before the answer, because the save counts also if this call is cancelled meanwhile.
        before, state.known, state.has_list_changes = state.known, state.text(), False
        try:
            await current()._ask("save", stored)
        except Exception:
            state.known = before
            raise
        state.has_made_defaults = False


def require_async(function: object) -> None:
    if not inspect.iscoroutinefunction(function):
        raise TypeError(f"{function} must await its steps. Define it with 'async def', and without 'yield'.")


def durable(method: Coroutines) -> Coroutines:
    """Make a method survive its process. It gets a `Flow` before its message, and its calls run one at a time."""
    require_async(method)
    vars(method)["_is_durable"] = True
    return method


def voter(method: Coroutines) -> Coroutines:
    """Make a method answer the invitations to votes, which wake the agent. It returns a bool or a `Ballot`.

    It gets a `Flow` and the proposed value, and survives its process as a durable method does. But it only reads the
    state, as that was at the invitation, and runs beside the agent's other calls. If it raises, the agent rejects. It
    is cancelled if the vote is decided without it. Callers cannot reach it.
    """
    vars(durable(method))["_answers"] = "$vote"
    return method


def bidder(method: Coroutines) -> Coroutines:
    """Like `voter`, for auctions. It gets the resource, and returns the most that it would pay, or None to pass."""
    vars(durable(method))["_answers"] = "$bid"
    return method


def is_durable(method: object) -> bool:
    return hasattr(method, "_is_durable")


def methods_of(kind: type) -> dict[str, Signature]:
    """A voter has the name `$vote`, and a bidder `$bid`."""
    methods: dict[str, Signature] = {}
    for own_name, method in inspect.getmembers_static(kind, inspect.isfunction):
        name = getattr(method, "_answers", own_name)
        if name in methods:
            raise TypeError(f"{kind.__name__} has two methods that {name[1:]}. Keep one.")
        if not name.startswith("_") and method is not Agent.save:
            methods[name] = Signature(method, 1 + is_durable(method))
    return methods


def state_type(kind: type) -> Any:
    bases = (base for one in kind.__mro__ for base in vars(one).get("__orig_bases__", ()))
    return next((get_args(base)[0] for base in bases if issubclass(get_origin(base) or object, Agent)), Any)
