"""The methods of agents. A typed one marks a function on the class of a definition, and calls the agent on a handle."""

import inspect
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from dataclasses import dataclass, replace
from typing import Any, Generic, ParamSpec, Self, TypeVar, cast, get_args

from ._fields import Duration, T, given, milliseconds, one_message, typed
from ._requests import Requests
from ._signature import parameters_of
from .runs import Run

P = ParamSpec("P")
R = TypeVar("R")


class Method:
    """A method of an agent. It takes one message, or none."""

    def __init__(self, requests: Requests, target: dict[str, Any], name: str | None) -> None:
        self._requests = requests
        self._target = target
        self._name = name

    @one_message
    async def __call__(
        self,
        message: object = ...,
        /,
        *,
        returns: type[T] | None = None,
        timeout: Duration | None = None,
        idempotency_key: str | None = None,
    ) -> T:
        """Return the reply. An action runs once for each `idempotency_key`, and others ignore that."""
        reply = await self._requests.ask(
            "agents/call", self._fields(message, timeout), timeout=timeout, key=idempotency_key
        )
        return typed(reply.get("result"), returns)

    @one_message
    async def stream(
        self, message: object = ..., /, *, of: type[T] | None = None, timeout: Duration | None = None
    ) -> AsyncGenerator[T]:
        """Yield the items of a streamed reply."""
        async with aclosing(self._requests.loop("agents/stream", self._fields(message, timeout))) as items:
            async for item in items:
                yield typed(item, of)

    @one_message
    async def start(
        self, message: object = ..., /, *, returns: type[T] | None = None, idempotency_key: str | None = None
    ) -> Run[T]:
        """Start an action, and return once the call is stored."""
        start = Method(self._requests, self._target, f"{self._name}.start")
        return Run(self._requests, await start(message, idempotency_key=idempotency_key), returns)

    async def attach(self, idempotency_key: str, *, returns: type[T] | None = None) -> Run[T]:
        """Return the run of the durable call that has this key."""
        run = await self._requests.ask("agents/attach", {**self._target, "method": self._name, "key": idempotency_key})
        return Run(self._requests, run["id"], returns)

    def _fields(self, message: object, timeout: Duration | None) -> dict[str, Any]:
        sent: dict[str, object] = {"noMessage": True} if message is ... else {"message": message}
        return {**self._target, **sent, **given(method=self._name, timeoutMs=milliseconds(timeout))}


@dataclass(frozen=True, repr=False)
class TypedMethod:
    _function: Callable[..., Any]
    _remote: Method | None = None
    _returns: Any = Any
    _timeout: Duration | None = None
    _key: str | None = None

    def __get__(self, agent: object, _: type | None = None) -> Self:
        return self if agent is None else replace(self, _function=self._function.__get__(agent))

    def __repr__(self) -> str:
        return f"{type(self).__name__}({getattr(self._function, '__qualname__', self._function)})"

    def options(self, *, timeout: Duration | None = None) -> Self:
        """Return the method with these options, which so cannot clash with its own parameters."""
        return replace(self, _timeout=timeout)

    def _message(
        self, args: tuple[Any, ...], named: dict[str, Any], advice: str = "Options go into .options(...)."
    ) -> object:
        """One parameter is the message. Several, or keyword-only ones, are its fields."""
        every = parameters_of(self._function)
        parameters = [one for one in every if one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)]
        try:
            fields = inspect.Signature(parameters).bind(*args, **named).arguments
        except TypeError as error:
            raise TypeError(f"The call does not fit {self}: {error}. {advice}") from None
        is_whole = len(parameters) == 1 and parameters[0].kind != inspect.Parameter.KEYWORD_ONLY
        return next(iter(fields.values()), ...) if is_whole else fields or ...

    async def _call(self, args: tuple[Any, ...], named: dict[str, Any]) -> Any:
        if self._remote is None:
            result = self._function(*args, **named)
            return await result if inspect.isawaitable(result) else result
        message = self._message(args, named)
        return await self._remote(message, returns=self._returns, timeout=self._timeout, idempotency_key=self._key)


class Query(TypedMethod, Generic[P, R]):
    """A method that only reads, or an agent that is one function."""

    async def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Return the reply. On `self`, the method runs as a part of the present call."""
        return cast(R, await self._call(args, kwargs))


class StreamingQuery(TypedMethod, Generic[P, R]):
    """A query that is a generator."""

    async def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> AsyncGenerator[R]:
        """Yield the items of the reply."""
        if self._remote is None:
            items = self._function(*args, **kwargs)
        else:
            of = next(iter(get_args(self._returns)), None)
            items = self._remote.stream(self._message(args, kwargs), of=of, timeout=self._timeout)
        if inspect.isgenerator(items):
            for item in items:
                yield cast(R, item)
        else:
            async with aclosing(items):
                async for item in items:
                    yield item


class Action(TypedMethod, Generic[P, R]):
    """A method whose calls are stored, and which commits when it returns."""

    async def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Return the result. On `self`, the method runs as a part of the present call."""
        return cast(R, await self._call(args, kwargs))

    def options(self, *, timeout: Duration | None = None, idempotency_key: str | None = None) -> Self:
        """Return the action with these options. It runs once for each `idempotency_key`."""
        timeout = self._timeout if timeout is None else timeout
        return replace(self, _timeout=timeout, _key=self._key if idempotency_key is None else idempotency_key)

    async def start(self, /, *args: P.args, **kwargs: P.kwargs) -> Run[R]:
        """Return once the call is stored."""
        return await self._method.start(self._message(args, kwargs), returns=self._returns, idempotency_key=self._key)

    async def attach(self, idempotency_key: str) -> Run[R]:
        """Return the run of the call that has this key."""
        return await self._method.attach(idempotency_key, returns=self._returns)

    @property
    def _method(self) -> Method:
        if self._remote is None:
            raise TypeError(f"Only a handle has the runs of {self}. Get one from mesh.agents.get.")
        return self._remote
