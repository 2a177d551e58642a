"""Runs of workflows and of actions."""

from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Concatenate, Generic, Literal, TypeVar, overload

from ._definition import definition_of, name_of
from ._fields import Duration, T, given, moment, typed
from ._records import Named
from ._requests import Requests

Input = TypeVar("Input")

RunState = Literal["waiting", "running", "paused", "stuck", "undoing", "done", "failed", "cancelled"]


@dataclass(frozen=True)
class Wait:
    """An event or approval for which a run waits."""

    id: str
    kind: Literal["event", "approval"]
    name: str
    question: Any


@dataclass(frozen=True)
class Delay:
    """Why an open run makes no progress. A client with a grant gets neither `message` nor `run`."""

    kind: str
    message: str | None
    run: str | None
    until: datetime | None
    needs_repair: bool


@dataclass(frozen=True)
class RunStatus:
    """How far a run has come."""

    id: str
    workflow: str
    state: RunState
    reason: str | None
    steps: int
    waits_for: tuple[Wait, ...]
    started_at: datetime
    ended_at: datetime | None
    delay: Delay | None = None
    caller: str | None = None
    sent: tuple[str, ...] = ()
    topic: str | None = None
    rerun_as: str | None = None
    is_owed: bool = False
    origin: str | None = None
    depth: int | None = None
    asked_by: str | None = None


def _delay_of(delay: dict[str, Any]) -> Delay:
    until = moment(delay["until"]) if delay.get("until") else None
    return Delay(delay["kind"], delay.get("message"), delay.get("run"), until, delay["needsRepair"])


def _status_of(run: dict[str, Any]) -> RunStatus:
    waits = tuple(Wait(one["id"], one["kind"], one["name"], one.get("question")) for one in run["waitsFor"])
    started, ended = moment(run["startedAt"]), moment(run["endedAt"]) if run.get("endedAt") else None
    reason, delay = run.get("reason"), _delay_of(run["delay"]) if run.get("delay") else None
    links: dict[str, Any] = {"caller": run.get("caller"), "sent": tuple(run.get("sent", ())), "topic": run.get("topic")}
    links |= {"rerun_as": run.get("rerunAs"), "is_owed": bool(run.get("isOwed"))}
    links |= {"origin": run.get("origin"), "depth": run.get("depth"), "asked_by": run.get("askedBy")}
    return RunStatus(
        run["id"], run["workflow"], run["state"], reason, run["steps"], waits, started, ended, delay, **links
    )


class Run(Generic[T]):
    """Work that goes on without its caller. `mesh.workflows.get(run.id)` finds it again."""

    def __init__(self, requests: Requests, id: str, returns: type[T] | None) -> None:
        self.id = id
        self._requests = requests
        self._returns = returns

    def __repr__(self) -> str:
        return f"Run({self.id!r})"

    async def result(self, *, timeout: Duration | None = None) -> T:
        """Wait for the end, through any outage. Raises `WorkflowFailedError`."""
        reply = await self._requests.ask("workflows/result", {"id": self.id}, timeout=timeout)
        return typed(reply.get("result"), self._returns)

    async def status(self) -> RunStatus:
        """Return the present status."""
        return _status_of(await self._requests.ask("workflows/status", {"id": self.id}))

    async def watch(self) -> AsyncGenerator[RunStatus]:
        """Yield the status, and each change until the end."""
        async with aclosing(self._requests.loop("workflows/watch", {"id": self.id})) as changes:
            async for run in changes:
                yield _status_of(run)

    async def signal(self, event: str, value: object = None) -> None:
        """Send an event to the run."""
        await self._tell("signal", event=event, value=value)

    async def approve(self, question: str | Wait, *, note: str | None = None) -> None:
        """Say yes to an open question."""
        await self._tell("approve", **given(name=getattr(question, "id", question), note=note))

    async def reject(self, question: str | Wait, *, note: str | None = None) -> None:
        """Say no to an open question."""
        await self._tell("approve", **given(name=getattr(question, "id", question), note=note, reject=True))

    async def cancel(self) -> None:
        """End the run, and undo its steps."""
        await self._tell("cancel")

    async def pause(self) -> None:
        """Hold the run before its next step."""
        await self._tell("pause")

    async def resume(self) -> None:
        """Continue a run that is paused or stuck."""
        await self._tell("resume")

    async def rerun(
        self,
        *,
        from_step: str | int | None = None,
        id: str | None = None,
        ask_again: bool = False,
        new_keys: bool = False,
    ) -> Run[T]:
        """Start a new run that reuses the steps of this ended one before `from_step`, by default the failed one.

        With `ask_again`, a failed run goes back to its last rounds, votes or auctions that have lacked answers.

        Each step keeps its idempotency key, unless it was undone, or has succeeded and `from_step` repeats it. With
        `new_keys` all get new ones, as a service needs that answers a known key with its stored error.
        """
        fields = {"id": self.id, "from": from_step, "as": id, "askAgain": ask_again or None}
        again = await self._requests.ask("workflows/rerun", given(**fields, newKeys=new_keys or None))
        return Run(self._requests, again["id"], self._returns)

    async def delete(self) -> None:
        """Delete a run that has ended."""
        await self._requests.ask("workflows/delete", {"ids": [self.id]}, lane=("run", self.id))

    async def _tell(self, word: str, **fields: object) -> None:
        await self._requests.ask(f"workflows/{word}", {"id": self.id, **fields}, lane=("run", self.id))


class Workflows:
    """`mesh.workflows`."""

    def __init__(self, requests: Requests) -> None:
        self._requests = requests

    @overload
    async def start(
        self, workflow: str, input: object = None, *, id: str | None = None, returns: type[T] | None = None
    ) -> Run[T]: ...
    @overload
    async def start(self, workflow: Callable[[Any], Awaitable[T]], *, id: str | None = None) -> Run[T]: ...
    @overload
    async def start(
        self, workflow: Callable[[Any, Input], Awaitable[T]], input: Input, *, id: str | None = None
    ) -> Run[T]: ...
    @overload
    async def start(
        self,
        workflow: Callable[Concatenate[Any, Any, Any, ...], Awaitable[T]],
        input: Mapping[str, object],
        *,
        id: str | None = None,
    ) -> Run[T]: ...
    async def start(
        self, workflow: object, input: object = None, *, id: str | None = None, returns: Any = None
    ) -> Run[Any]:
        """Start a run of a `quorate.workflow`, or by its name. The same `id` and input give the same run."""
        if not isinstance(workflow, str):
            definition = definition_of(workflow, "workflow")
            workflow, returns = definition.name, returns or definition.result_type()
        run = await self._requests.ask("workflows/start", {"workflow": workflow, "input": input, **given(id=id)})
        return self.get(run["id"], returns=returns)

    def get(self, id: str, *, returns: type[T] | None = None) -> Run[T]:
        """Return the handle of a run."""
        return Run(self._requests, id, returns)

    async def list(
        self,
        workflow: Named | None = None,
        *,
        agent: str | None = None,
        state: RunState | None = None,
        owed: bool | None = None,
        subject: str | None = None,
        limit: int | None = None,
        without: Sequence[str] | None = None,
    ) -> list[RunStatus]:
        """Return the runs of a workflow, or the durable calls of an agent.

        `owed` lists the messages that have failed or that a ban has ended, and `subject` those of one user.
        Raises `NO_QUORUM` with `data["absent"]` if a home does not answer, unless `without` names it.
        """
        homes = None if without is None else [*without]
        wanted = given(workflow=workflow and name_of(workflow), agent=agent, state=state, owed=owed, subject=subject)
        runs = await self._requests.ask("workflows/list", wanted | given(limit=limit, without=homes))
        return [_status_of(run) for run in runs]

    async def delete_ended(self, workflow: Named, *, keep_keys: bool = False, include_owed: bool = False) -> int:
        """Delete the ended runs of a workflow that no open work needs, and return their number.

        This frees their idempotency keys, unless `keep_keys` spares those runs. Owed messages need `include_owed`.
        """
        flags = given(keepKeys=keep_keys or None, includeOwed=include_owed or None)
        reply = await self._requests.ask("workflows/delete", {"ended": True, "workflow": name_of(workflow), **flags})
        return int(reply["deleted"])
