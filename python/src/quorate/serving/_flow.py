"""What the code of a workflow or a durable method can call."""

import dataclasses
import warnings
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, NoReturn, TypedDict, Unpack, overload

from .._fields import Duration, T, given, milliseconds, typed
from .._storing import check_storable
from .._types import convert
from .._values import Exact, ordered
from ..errors import InvalidArgumentError
from ._link import NonRetryableError, log
from ._run import Run
from ._signature import result_type
from ._work import invoke

_MISFIT = "quorate.misfit"


@dataclasses.dataclass(frozen=True, slots=True)
class Approval:
    by: str | None
    note: str | None


class StepOptions(TypedDict, total=False):
    retries: int
    backoff: Duration
    timeout: Duration
    undo: Callable[[Any], object]
    returns: Any


class Flow:
    """The calls of one run. After a crash its code runs again, and finished calls return what they did before.

    So all side effects, clocks and randomness belong in steps. `asyncio.gather`, `TaskGroup`, `Semaphore`, `sleep`
    and `timeout` are safe to use.

    Awaiting the network outside a step fails the run. So does waiting for a lock, semaphore, queue or event that other
    runs or steps share. Cancelling a wait withdraws it, but a step or child continues.

    Do not depend on the order of a set. `asyncio.wait` and `as_completed` use one, so give them tasks that you have
    created in order.
    """

    def __init__(self, run: Run) -> None:
        self._run = run
        self.id: str = run.start["run"]
        self.subject: str | None = run.start.get("subject")
        self.version: int = run.start["version"]

    @property
    def now(self) -> datetime:
        """When the latest call ended. It is the same in every replay."""
        return datetime.fromtimestamp(self._run.loop.now, UTC)

    @overload
    async def step(
        self, name: str, function: Callable[..., Awaitable[T]], /, *args: Any, **options: Unpack[StepOptions]
    ) -> T: ...
    @overload
    async def step(self, name: str, function: Callable[..., T], /, *args: Any, **options: Unpack[StepOptions]) -> T: ...
    async def step(self, name: str, function: Callable[..., Any], /, *args: Any, **options: Unpack[StepOptions]) -> Any:
        """Call `function(*args)`, and store its result. Raises `HandlerFailedError` when the last attempt has failed.

        For a lambda that returns a dataclass or model, pass `returns`. A result that does not fit its type raises
        `InvalidArgumentError`, but the step has happened, and its `undo` gets plain data.

        When the run fails or is cancelled, a step in a thread runs to its end, and is then undone. An `async def` gets
        `CancelledError`. If it lets that propagate, it is not undone, and must clean up itself. If it catches the error
        and returns, it is undone.

        Args:
            retries: Default 0.
            backoff: The pause before the first retry, which then doubles. Default: a second.
            timeout: For each attempt.
            undo: Gets the result if the run fails or is cancelled.
            returns: The type of the result. Default: the function's annotation.
        """
        if not callable(function):
            raise TypeError(f"Step '{name}' needs a function, and not its result. Put 'lambda:' before the call.")
        if unknown := options.keys() - StepOptions.__optional_keys__:
            raise TypeError(f"flow.step has no option '{min(unknown)}'. Pass keyword arguments in a lambda.")
        run, undo = self._run, options.get("undo")
        kind = options["returns"] if "returns" in options else result_type(function)

        async def attempt() -> object:
            result = await invoke(partial(function, *args))
            run.check_state()
            if kind is Any and (dataclasses.is_dataclass(result) or hasattr(type(result), "model_dump")):
                text = f"The result of step '{name}' arrives as a dict. Pass returns={type(result).__name__}."
                warnings.warn(text, stacklevel=1)
            return _entry(result, kind, name)

        times = given(backoffMs=milliseconds(options.get("backoff")), timeoutMs=milliseconds(options.get("timeout")))
        number, outcome = run.call(
            "step", name=name, undo=bool(undo), options=times | given(retries=options.get("retries"))
        )
        run.steps[number] = name, attempt
        if undo:
            run.undos[number] = name, lambda result: invoke(partial(undo, _for_undo(result, kind, name)))
        return _result(await outcome, kind, name)

    async def sleep(self, duration: Duration) -> None:
        """Wait, even for weeks. `flow.sleep(due - flow.now)` waits until a time."""
        await self._run.sleep(duration.total_seconds() if isinstance(duration, timedelta) else duration)

    async def event(self, name: str, *, timeout: Duration | None = None, returns: type[T] | None = None) -> T:
        """Wait for a signal, and return its value. Raises `TimedOutError`."""
        return typed(await self._run.wait("event", name=name, options=given(timeoutMs=milliseconds(timeout))), returns)

    async def approve(self, name: str, question: object = None, *, timeout: Duration | None = None) -> Approval:
        """Wait for a person. Raises `NotPermittedError` if they refuse, and `TimedOutError`."""
        answer = await self._run.wait(
            "approve", name=name, value=question, options=given(timeoutMs=milliseconds(timeout))
        )
        return Approval(answer.get("by"), answer.get("note"))

    async def child(
        self, workflow: str, input: object = None, *, undo: bool = False, returns: type[T] | None = None
    ) -> T:
        """Run another workflow, in any language. With `undo`, a failure of this run also undoes the child's steps."""
        return typed(await self._run.call("child", name=workflow, value=input, options={"undo": undo})[1], returns)

    async def continue_as_new(self, input: object = None) -> NoReturn:
        """Start this run again with an empty history. For loops that never end."""
        await self._run.call("continue", value=input, **self._run.state_fields())[1]
        raise AssertionError("The node answers this call only with an error.")


def _entry(result: object, kind: Any, name: str) -> object:
    """Return what the journal gets. The step has had its effect, so a result that does not fit is stored too."""
    try:
        value = ordered(Exact(result))
    except Exception as error:  # A model's own serializer or validator may raise anything.
        raise NonRetryableError(str(error)) from error
    try:
        check_storable(Exact(result), kind, name)
    except Exception as error:
        return {_MISFIT: str(error), "value": value}
    return value


def _is_misfit(entry: object) -> bool:
    return isinstance(entry, dict) and _MISFIT in entry


def _result(entry: Any, kind: Any, name: str) -> Any:
    if _is_misfit(entry):
        raise InvalidArgumentError(f"The result of step '{name}' does not fit its type: {entry[_MISFIT]}")
    return convert(entry, kind, name)


def _for_undo(entry: Any, kind: Any, name: str) -> Any:
    try:
        return _result(entry, kind, name)
    except InvalidArgumentError as error:
        log.warning("The undo of step '%s' gets plain data. %s", name, error)
        return entry["value"] if _is_misfit(entry) else entry
