"""Agents for each key, and the methods of any class."""

import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from typing import Any, Concatenate, Generic, TypeVar, cast, get_args, get_origin, overload

from .._definition import Code
from .._fields import T
from .._signature import Signature, parameters_of
from ..errors import NotPermittedError
from ..handles import Action, P, Query, R, StreamingQuery, TypedMethod
from ._flow import Flow
from ._resources import Alarms, Lists, Streams, own_state, writable_state
from ._work import current

Coroutines = TypeVar("Coroutines", bound=Callable[..., Awaitable[Any]])

ANSWERS = "$answers."
ON_DELETE = "$onDelete"
_TWO_ROLES = "A method with @quorate.answers cannot also be an action or a query. Write two methods."
_NO_OTHER_ROLE = "A method with @quorate.on_delete can have no other role. Write two methods."


class _RunningFlow:
    """Unlike a property, it leaves the name to an agent that has such an attribute of its own."""

    def __get__(self, agent: object, _: type | None = None) -> Flow:
        flow = self if agent is None else current()._flow
        if flow is None:
            raise NotPermittedError("This call has no flow. Mark its method with @quorate.action.")
        return cast(Flow, flow)


class Agent(Generic[T]):
    """One agent for each key. Its type parameter is its state: a dataclass, a pydantic model or a dict.

    An `action` commits when it returns, and a `query` only reads. Any other change fails its
    call, as does a state or list item that does not fit its type. Each call fetches the state from the node, so keep
    large data in lists. Use streams inside steps. Other attributes last only until the agent sleeps or moves.

    A value of a `default_factory` such as `uuid4` is stored by the first action, and can differ
    until then. That action journals it as the step `state defaults`, so let running calls end before you add such a
    field. An empty collection needs no step.
    """

    flow = _RunningFlow()
    """The steps and waits of the running action."""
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
        """What an action changes here is stored when it returns."""
        return cast(T, own_state().value)

    @state.setter
    def state(self, value: T) -> None:
        writable_state().value = value


def require_async(function: object) -> None:
    if not inspect.iscoroutinefunction(function):
        raise TypeError(f"{function} must await its steps. Define it with 'async def', and without 'yield'.")


@overload
def action(method: Callable[Concatenate[Any, P], Awaitable[R]]) -> Action[P, R]: ...
@overload
def action(method: Callable[Concatenate[Any, P], R]) -> Action[P, R]: ...
def action(method: Callable[..., Any]) -> TypedMethod:
    """Mark a method that changes its agent. The state and lists are stored when it returns, and not if it raises.

    Calls are stored, run one at a time, and go on elsewhere after a crash. So side effects belong in `self.flow.step`,
    and the method itself must not block, even as a plain `def`.
    """
    _mark_as_action(method)
    return Action(method)


def _mark_as_action(method: Callable[..., Any]) -> None:
    inner = inspect.unwrap(method)
    if inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner):
        raise TypeError(f"{method} cannot yield, because its result is stored. Make it a query, or use self.streams.")
    if [one.name for one in parameters_of(method)[1:2]] == ["flow"]:
        raise TypeError(f"{method} gets no flow as a parameter. Use self.flow.")
    vars(method)["_is_action"] = True


@overload
def answers(name: str, /) -> Callable[[Code], Code]: ...
@overload
def answers(method: Code, /) -> Code: ...
def answers(method_or_name: Any, /) -> Any:
    """Mark a method that answers the rounds of its name, or of another, as in `@quorate.answers("best draft")`.

    It gets the question, and returns its answer, or None to abstain. In an allocation it gets the lots, and returns a
    `Bid`. If it raises, or the question does not fit its annotations, the round records that it has failed.

    It has `self.flow`, and survives its process as an action does. But it only reads the state, and runs beside the
    agent's actions. It is cancelled if the round ends without it. Callers cannot reach it.
    """

    def mark(method: Code) -> Code:
        if isinstance(method, TypedMethod) or is_durable(method):
            raise TypeError(_TWO_ROLES)
        _mark_as_action(method)
        vars(method)["_answers"] = ANSWERS + (method_or_name if isinstance(method_or_name, str) else method.__name__)
        return method

    return mark if isinstance(method_or_name, str) else mark(method_or_name)


@overload
def query(method: Callable[Concatenate[Any, P], AsyncIterator[R] | Iterator[R]]) -> StreamingQuery[P, R]: ...  # type: ignore[overload-overlap]
@overload
def query(method: Callable[Concatenate[Any, P], Awaitable[R]]) -> Query[P, R]: ...
@overload
def query(method: Callable[Concatenate[Any, P], R]) -> Query[P, R]: ...
def query(method: Callable[..., Any]) -> TypedMethod:
    """Mark a method that only reads. It answers at once, even while an action waits. A generator streams its reply."""
    inner = inspect.unwrap(method)
    streams = inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner)
    return StreamingQuery(method) if streams else Query(method)


def voter[Coroutines: Callable[..., Awaitable[Any]]](method: Coroutines) -> Coroutines:
    """Make a method answer the invitations to votes, which wake the agent. It returns a bool or a `Ballot`.

    It gets a `Flow` and the proposed value, and survives its process as an action does. But it only reads the
    state, as that was at the invitation, and runs beside the agent's other calls. If it raises, the agent rejects. It
    is cancelled if the vote is decided without it. Callers cannot reach it.
    """
    return _invited(method, "$vote")


def bidder[Coroutines: Callable[..., Awaitable[Any]]](method: Coroutines) -> Coroutines:
    """Like `voter`, for auctions. It gets the resource, and returns the most that it would pay, or None to pass."""
    return _invited(method, "$bid")


def _invited[Coroutines: Callable[..., Awaitable[Any]]](method: Coroutines, name: str) -> Coroutines:
    require_async(method)
    vars(method).update(_takes_flow=True, _answers=name)
    return method


def on_delete(method: Code) -> Code:
    """Mark a method that runs once after its agent was deleted, erased or has expired, as to end a sandbox.

    It takes no message. It has `self.key`, the last `self.state` to read, and `self.flow`, and survives its process as
    an action does. The agent's lists, alarms, streams and other attributes are gone, and a new agent may have its key.
    If it raises, the deletion stands, and the failed run can be rerun for a week. Callers cannot reach it.
    """
    if isinstance(method, TypedMethod) or is_durable(method):
        raise TypeError(_NO_OTHER_ROLE)
    if len(parameters_of(method)) != 1:
        raise TypeError(f"{method} gets no message. Give it only the parameter self.")
    _mark_as_action(method)
    vars(method)["_answers"] = ON_DELETE
    return method


def is_invited(name: str) -> bool:
    return name.startswith("$")


def is_action(method: object) -> bool:
    return hasattr(method, "_is_action")


def is_durable(method: object) -> bool:
    return hasattr(method, "_takes_flow") or is_action(method)


def methods_of(kind: type) -> dict[str, Signature]:
    """A voter has the name `$vote`, a bidder `$bid`, and a method that answers a round `$answers.NAME`."""
    methods: dict[str, Signature] = {}
    for own_name, member in inspect.getmembers_static(kind):
        if isinstance(member, TypedMethod):
            if own_name.startswith("_") or own_name in vars(Agent):
                raise TypeError(f"{kind.__name__}.{own_name} has a private or reserved name. Choose another.")
            if getattr(member._function, "_answers", "").startswith(ANSWERS):
                raise TypeError(_TWO_ROLES)
            if getattr(member._function, "_answers", "") == ON_DELETE:
                raise TypeError(_NO_OTHER_ROLE)
            methods[own_name] = Signature(member._function, 1)
        elif inspect.isfunction(member):
            name = getattr(member, "_answers", own_name)
            if name in methods:
                job = name.replace(ANSWERS, "answer ").replace(ON_DELETE, "clean up").removeprefix("$")
                raise TypeError(f"{kind.__name__} has two methods that {job}. Keep one.")
            if is_invited(name):
                methods[name] = Signature(member, 1 if is_action(member) else 2)
    if not methods:
        raise TypeError(f"{kind.__name__} has nothing to call. Mark a method with @quorate.action or @quorate.query.")
    return methods


def state_type(kind: type) -> Any:
    bases = (base for one in kind.__mro__ for base in vars(one).get("__orig_bases__", ()))
    return next((get_args(base)[0] for base in bases if issubclass(get_origin(base) or object, Agent)), Any)
