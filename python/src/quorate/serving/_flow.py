"""What the code of a workflow or an action can call."""

import dataclasses
import warnings
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from contextvars import Context, copy_context
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, Literal, NoReturn, TypedDict, Unpack, overload

from .._definition import name_of
from .._fields import Duration, T, given, milliseconds, typed
from .._records import record
from .._signature import result_type
from .._storing import check_storable
from .._types import convert, schema_of
from .._values import Exact, ordered, without_hints
from ..agents import FoundAgent, found_of
from ..auctions import AuctionResult, AuctionState, AuctionTerms, auction_fields, result_of, state_of
from ..barriers import BarrierTerms, Passage, barrier_fields, passage_of
from ..errors import InvalidArgumentError
from ..handles import R
from ..rounds import seats_of
from ..rules import RoundRule
from ..votes import Decision, Participant, Proposal, VoteTerms, decision_of, proposal_of, vote_fields
from ._allocation import Allocation, AllocationTerms, Lot, allocation_fields, allocation_of
from ._failures import with_own_classes
from ._handles import FlowVariable, RunLock, holding
from ._link import NonRetryableError, log
from ._marks import marks_of
from ._messages import CallOptions, Recipient, SendOptions
from ._rounds import AskedRound, Round, round_of
from ._run import Run
from ._work import Work, invoke

_MISFIT = "quorate.misfit"

Scope = Literal["cluster", "home", "zone"]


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

    So all side effects, clocks and randomness belong in steps. `asyncio.gather`, `as_completed`, `wait`, `TaskGroup`,
    `Semaphore`, `sleep`, `timeout` and anyio's task groups are safe to use.

    Awaiting the network outside a step fails the run. So does waiting for a lock, semaphore, queue or event that other
    runs or steps share. Cancelling a wait or a `call` withdraws it, but a step or child continues.

    Locks, barriers, votes, auctions and searches are those of the whole mesh. In a kind with `home="byKey"`,
    `scope="home"` takes those of its home, which work while that is cut off. A grant names them `zone/HOME/NAME`.

    Sort a set before you make steps or messages of it: its order differs between processes. To catch that mistake, the
    journal has short hashes of what each step works on: its arguments, its closure, and the variables of the loops
    around it. Steps of one name that began together get their own results in any order. Otherwise a replay that has
    another item in the place of a step makes the run `stuck`, before any effect. A changed constant, such as a prompt,
    does not. A lone step that a crash ends in its first second has no record, so another item can get its `key`.
    """

    def __init__(self, run: Run) -> None:
        self._run = run
        self._revives_standard = True
        self.id: str = run.start["run"]
        self.subject: str | None = run.start.get("subject")
        self.version: int = run.start["version"]

    @property
    def invitation(self) -> Proposal | AuctionState | None:
        """The vote or auction that a `voter` or `bidder` is answering, as it was at the invitation."""
        invitation = self._run.start.get("invitation")
        if invitation is None:
            return None
        return proposal_of(invitation, None) if self._run.start["method"] == "$vote" else state_of(invitation, None)

    @property
    def round(self) -> AskedRound | None:
        """The round that a method with `answers` is answering."""
        return record(AskedRound, self._run.start.get("round"))

    @property
    def now(self) -> datetime:
        """When the latest call ended, or before the first, when the run was queued. It is the same in every replay."""
        return datetime.fromtimestamp(self._run.loop.now, UTC)

    @property
    def began_at(self) -> datetime:
        """When a host took up this run, after any wait in a queue. It is the same in every replay."""
        return datetime.fromtimestamp(self._run.began_at(), UTC)

    @overload
    async def step(
        self, name: str, function: Callable[..., Awaitable[T]], /, *args: Any, **options: Unpack[StepOptions]
    ) -> T: ...
    @overload
    async def step(self, name: str, function: Callable[..., T], /, *args: Any, **options: Unpack[StepOptions]) -> T: ...
    async def step(self, name: str, function: Callable[..., Any], /, *args: Any, **options: Unpack[StepOptions]) -> Any:
        """Call `function(*args)`, and store its result. Raises `HandlerFailedError` when the last attempt has failed.

        That error is also an instance of the class that the function has raised, so `except Declined` catches it, in a
        replay too. It has the `args` and attributes that can be stored, except those named like credentials. Its text,
        `code` and `data` are those of `HandlerFailedError`, and `__cause__` has the original `message` and `code`.
        Under `mesh.workflow`, an exception of the standard library is only a `HandlerFailedError`.

        The function and `undo` see the context variables as they are at this call.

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
        run, undo, context = self._run, options.get("undo"), copy_context()
        kind = options["returns"] if "returns" in options else result_type(function)

        async def attempt() -> object:
            result = await _invoke_in(context, partial(function, *args))
            run.check_state()
            if kind is Any and (dataclasses.is_dataclass(result) or hasattr(type(result), "model_dump")):
                text = f"The result of step '{name}' arrives as a dict. Pass returns={type(result).__name__}."
                warnings.warn(text, stacklevel=1)
            return _entry(result, kind, name)

        times = given(backoffMs=milliseconds(options.get("backoff")), timeoutMs=milliseconds(options.get("timeout")))
        terms = times | given(retries=options.get("retries"))
        marks = marks_of(("step", name, bool(undo), repr(terms)), function, args)
        number, outcome = run.call("step", marks, name=name, undo=bool(undo), options=terms, eager=False)
        run.steps[number] = name, attempt
        if undo:
            run.undos[number] = name, lambda result: _invoke_in(context, partial(undo, _for_undo(result, kind, name)))
        return _result(await with_own_classes(outcome, self._revives_standard), kind, name)

    def patched(self, name: str, *, retired: bool = False) -> bool:
        """Whether this run takes the new path of a change: `if flow.patched("screen"): await flow.step(...)`.

        It is false for a run that had passed this line before the change, or whose process was lost right at it. The
        answer for a name holds for the whole run. A run on the new path is `stuck` under code that lacks the patch, as
        after a rollback. If you delete this call while such runs are open, put the name into the option `patches`.

        When you delete the old path, leave this call in its place with `retired=True`. New runs then still record the
        patch, and a run that needs the old path is `stuck`, which `quorate check app.py` tells you before.
        """
        if not isinstance(name, str) or not name:
            raise InvalidArgumentError('flow.patched needs the name of the change, as in flow.patched("screen").')
        return self._run.patched(name, retired)

    async def sleep(self, duration: Duration) -> None:
        """Wait, even for weeks. To wait until a time, pass `due - max(flow.now, flow.began_at)`."""
        await self._run.sleep(duration.total_seconds() if isinstance(duration, timedelta) else duration)

    async def event(self, name: str, *, timeout: Duration | None = None, returns: type[T] | None = None) -> T:
        """Wait for a signal, and return its value. Raises `TimedOutError`."""
        return typed(await self._run.wait("event", name=name, options=given(timeoutMs=milliseconds(timeout))), returns)

    async def approve(
        self, name: str, question: object = None, *, timeout: Duration | None = None, check_question: bool = True
    ) -> Approval:
        """Wait for a person. Raises `NotPermittedError` if they refuse, and `TimedOutError`.

        A replay that asks another question makes the run `stuck`, unless `check_question` is false.
        """
        options = given(timeoutMs=milliseconds(timeout), checkQuestion=check_question)
        answer = await self._run.wait("approve", name=name, value=without_hints(question), options=options)
        return Approval(answer.get("by"), answer.get("note"))

    async def child(
        self,
        workflow: str | Callable[..., Awaitable[T]],
        input: object = None,
        *,
        id: str | None = None,
        undo: bool = False,
        returns: type[T] | None = None,
    ) -> T:
        """Run another workflow, in any language. With `undo`, a failure of this run also undoes the child's steps.

        The grant needs `start` and `read` on an `id` that you choose.
        """
        name = name_of(workflow)
        marks = marks_of(("child", name), None, (input,))
        _, outcome = self._run.call("child", marks, name=name, value=input, options=given(undo=undo, id=id))
        return typed(await with_own_classes(outcome, self._revives_standard), returns)

    @overload
    def call(self, kind: str, key: str | None = None, **options: Unpack[CallOptions]) -> Recipient: ...
    @overload
    def call(self, kind: type[R], key: str | None = None, **options: Unpack[CallOptions]) -> R: ...
    def call(self, kind: object, key: str | None = None, **options: Unpack[CallOptions]) -> Any:
        """Run an action of an agent once, and return its result: `await flow.call(Writer, "ada").summarize(text)`.

        It needs no step or idempotency key, and may wait for days. With the name of a kind, in any language, an action
        takes one message and `returns`. If the action fails, this raises `HandlerFailedError`, as a step does.

        The action is cancelled with the task that awaits it, and when this run ends. If its host lacks it, or the
        message does not fit its annotations, it is `stuck` until fitting code arrives.

        The grant needs `serve` on the kind, or `call` on the agent with the action in `methods`. With only the latter,
        an error has the name and text of the action's exception, but not its class.

        Args:
            id: Names the agent as `KIND/KEY` in place of `key`, as searches and auctions do.
            delay: Holds the message back. It takes its place among the sender's messages when it is due.
            timeout: Cancels the action and raises `TimedOutError`, this long after the delay. Default: no limit.
        """
        return Recipient(self._run, "flow.call", kind, key, options)

    @overload
    def send(self, kind: str, key: str | None = None, **options: Unpack[SendOptions]) -> Recipient: ...
    @overload
    def send(self, kind: type[R], key: str | None = None, **options: Unpack[SendOptions]) -> R: ...
    def send(self, kind: object, key: str | None = None, **options: Unpack[SendOptions]) -> Any:
        """Like `call`, but wait only until the message is stored: `await flow.send(Ledger, "all").count(sale)`.

        That gives None, whatever a type checker says. The message stays sent if this run fails or is cancelled, whereas
        `quorate.send` commits with an action's state. The messages of one sender to one agent run in order.

        Args:
            expires_in: Drops the message unless it begins within this time of its sending, which includes `delay`.
            replace: Drops this sender's earlier message to the same action with the same `replace`, if that has not
                begun. Pass True, or a key to keep the latest message for each key.
        """
        return Recipient(self._run, "flow.send", kind, key, options)

    async def find(
        self,
        /,
        capability: str | None = None,
        *,
        first: int | None = None,
        partial: bool = False,
        scope: Scope | None = None,
        **criteria: object,
    ) -> list[FoundAgent]:
        """Return the agents that match, awake or asleep, and that the grant may `read`. It wakes none.

        Criteria name metadata as in `custom={"language": "py"}`. More than 1,000 matches raise `LimitExceededError`,
        unless you ask for only the `first` so many. It waits for a home that does not answer, unless `partial` is set.
        """
        where = given(capabilities=capability, **criteria)
        options = given(first=first, partial=partial or None, scope=scope)
        return [found_of(one) for one in await self._run.call("find", criteria=where, options=options)[1]]

    async def ask(
        self,
        name: str,
        question: object = None,
        *,
        participants: Sequence[Participant],
        returns: type[T] | None = None,
        weights: Mapping[Any, float] | None = None,
        deadline: Duration | None = None,
        until: RoundRule | None = None,
        sealed: bool = False,
    ) -> Round[T]:
        """Ask agents and people one question, and return all their answers. The grant needs `invite` on each agent.

        Args:
            name: Picks each agent's method with `answers`.
            returns: The type of an answer. A participant whose answer does not fit it has "failed".
            weights: By an agent's id or a `Subject`. Default 1.
            deadline: Participants that have not answered after this time are "late". Default: a day.
            until: Ends the round as soon as the missing answers cannot change this built-in rule's winner.
            sealed: Each site keeps its answer until all are fixed. Every participant must be an agent at a site.
        """
        if not isinstance(until, RoundRule | None):
            raise TypeError(f"until takes a built-in rule, such as quorate.majority_vote(), and not {until!r}.")
        options = given(
            participants=seats_of(participants, weights or {}),
            question=question,
            schema=None if returns is None else schema_of(returns),
            deadlineMs=milliseconds(deadline),
            until=until,
            sealed=sealed or None,
        )
        number, outcome = self._run.begin_wait("round", name=name, options=options)
        self._run.answer_types[number] = returns
        return round_of(await outcome, returns)

    async def allocate(
        self,
        name: str,
        lots: Sequence[Lot] | None = None,
        *,
        returns: type[T] | None = None,
        **terms: Unpack[AllocationTerms],
    ) -> Allocation[Lot, T]:
        """Collect a `Bid` from each bidder in the round `name`, and offer each lot to its winner as an `Award`.

        A lot that is declined goes to another bidder. With `units`, the default is one lot: the name. `returns` is the
        type of the winners' results. The grant needs `invite` on each bidder, and what `call` needs for its action.
        """
        if isinstance(lots, str) or not isinstance(lots, Sequence | None):
            raise TypeError(f"The lots must be a list, and not a {type(lots).__name__}.")
        listed = None if lots is None else list(lots)
        outcome = await self._run.wait("allocate", name=name, options=allocation_fields(terms) | given(lots=listed))
        return allocation_of(outcome, [name] if listed is None else listed, returns)

    async def propose(
        self,
        name: str,
        proposal: object,
        *,
        id: str | None = None,
        scope: Scope | None = None,
        returns: type[T] | None = None,
        certificate: bool = True,
        **terms: Unpack[VoteTerms],
    ) -> Decision[T]:
        """Open a vote, wake the agents that take part, and return the decision with its certificate.

        `name` is for people, as that of a step is. `deadline` defaults to a day. The proposal is withdrawn if this wait
        or the run ends first. The grant needs `invite` on each agent, and `manage` on an `id` that you choose.
        A certificate grows with each change of validators, so pass `certificate=False` unless you need it.
        """
        options = vote_fields(proposal, terms) | given(id=id, scope=scope)
        declined = given(certificate=None if certificate else False)
        return decision_of(await self._run.wait("propose", name=name, options=options, **declined), returns)

    async def auction(
        self,
        name: str,
        resource: object,
        *,
        id: str | None = None,
        scope: Scope | None = None,
        certificate: bool = True,
        **terms: Unpack[AuctionTerms],
    ) -> AuctionResult:
        """Like `propose`, for an auction. It ends early once each bidder is an agent that has had its last word."""
        options = auction_fields(resource, terms) | given(id=id, scope=scope)
        declined = given(certificate=None if certificate else False)
        return result_of(await self._run.wait("auction", name=name, options=options, **declined))

    async def arrive(
        self,
        barrier: str,
        *,
        timeout: Duration | None = None,
        scope: Scope | None = None,
        **terms: Unpack[BarrierTerms],
    ) -> Passage:
        """Arrive at a barrier as this agent or run, and wait until it opens. The barrier is created if necessary.

        Raises `BarrierBrokenError` and `TimedOutError`. The grant needs `arrive` on the barrier.
        """
        options = barrier_fields(terms) | given(timeoutMs=milliseconds(timeout), scope=scope)
        return passage_of(await self._run.wait("arrive", name=barrier, options=options))

    def lock(
        self, name: str, *, timeout: Duration | None = None, scope: Scope | None = None
    ) -> AbstractAsyncContextManager[RunLock]:
        """Hold the lock of `mesh.lock` during an `async with` block. The run keeps it through sleep and crashes.

        A step of a lost process may still be running when the lock has passed on, so send its token with each write.
        Raises `TimedOutError` if it stays taken for `timeout`. The grant needs `hold` on the lock.
        """
        return holding(self._run, "lock", name, timeout, scope=scope)

    def semaphore(
        self, name: str, *, permits: int, count: int = 1, timeout: Duration | None = None, scope: Scope | None = None
    ) -> AbstractAsyncContextManager[RunLock]:
        """Like `lock`, for `count` of `permits`."""
        return holding(self._run, "semaphore", name, timeout, permits=permits, count=count, scope=scope)

    def variable(self, name: str, of: type[T] | None = None) -> FlowVariable[T]:
        """Return a variable that a member defines. Inside of a step, use `mesh.variable`."""
        return FlowVariable(self._run, name, of)

    async def continue_as_new(self, input: object = None) -> NoReturn:
        """Start this run again with an empty history. For loops that never end."""
        self._run.check_awaited()
        await self._run.call("continue", value=input, **self._run.state_fields())[1]
        raise AssertionError("The node answers this call only with an error.")


async def _invoke_in(context: Context, function: Callable[[], Any]) -> Any:
    """Each attempt has a task of its own, which keeps its `current()`. That of an eager step exists before the call."""
    for variable, value in context.items():
        if not isinstance(value, Work):
            variable.set(value)
    return await invoke(function)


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
