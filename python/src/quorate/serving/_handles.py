"""The locks and variables of a flow. Each of their calls is in the journal."""

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any, Generic

from .._fields import Duration, T, given, milliseconds, typed
from .._records import record
from ..learning import (
    Among,
    ChoiceStatus,
    MeasuredRating,
    Rating,
    RatingResult,
    Trial,
    VariableVerdict,
    choices_of,
    trial_of,
    verdict_of,
)
from ._run import Run


@dataclass(frozen=True)
class RunLock:
    """A lock or permit of a run. Its fencing token is higher than every earlier holder's, and the same in a replay."""

    name: str
    token: int


@asynccontextmanager
async def holding(run: Run, kind: str, name: str, timeout: Duration | None, **terms: object) -> AsyncIterator[RunLock]:
    wait = milliseconds(timeout)
    number, token = run.begin_wait(kind, name=name, options=given(timeoutMs=wait or None, wait=wait != 0, **terms))
    lock = RunLock(name, await token)
    try:
        yield lock
    finally:
        await run.call("release", lock=number)[1]


class FlowVariable(Generic[T]):
    """A variable in a run. A replay reads what the first execution has read. Get one from `flow.variable`."""

    def __init__(self, run: Run, name: str, of: type[T] | None) -> None:
        self.name = name
        self._run = run
        self._of = of

    async def get(self, *, context: str | None = None) -> T:
        """Return the value. For a variable that learns, that is the best one so far."""
        return typed(await self._run.call("get", name=self.name, **given(context=context))[1], self._of)

    async def trial(
        self,
        *,
        context: str | None = None,
        among: Among | None = None,
        user: str | None = None,
        previous: str | None = None,
        subject: str | None = None,
    ) -> Trial[T]:
        """Return a value to try, with its ticket. The options are those of `Variable.trial`."""
        options = given(context=context, among=among, user=user, previous=previous, subject=subject)
        return trial_of(await self._run.call("trial", name=self.name, options=options)[1], self._of)

    async def rate(self, id: str, rating: Rating | MeasuredRating, *, subject: str | None = None) -> RatingResult:
        """Rate a trial of this variable, whichever run has made it. The latest rating counts.

        With `subject`, the ticket must have been issued for that client. A host without `manage` on the variable cannot
        name a subject, and rates only the trials of the run's subject, or its own if the run has none.
        """
        _, reply = self._run.call("rate", name=self.name, ticket=id, score=rating, **given(subject=subject))
        return record(RatingResult, await reply)

    async def verdict(
        self, *, among: Sequence[str | bool] | None = None, context: str | None = None, margin: float | None = None
    ) -> VariableVerdict[T]:
        """Say whether one choice is better than the others. The options are those of `Variable.verdict`."""
        options = given(among=among, context=context, margin=margin)
        return verdict_of(await self._run.call("verdict", name=self.name, options=options)[1], self._of)

    async def add(
        self,
        choice: str,
        *,
        content: str | None = None,
        cap: float | None = None,
        floor: float | None = None,
        reason: str | None = None,
    ) -> ChoiceStatus:
        """Add a choice to an extensible variable. The options are those of `Variable.add`."""
        options = given(content=content, cap=cap, floor=floor, reason=reason)
        return choices_of(await self._of_choice("addChoice", choice, options=options))

    async def retire(self, choice: str, *, reason: str | None = None) -> ChoiceStatus:
        """Take a choice out of use, and keep its evidence."""
        return choices_of(await self._of_choice("retireChoice", choice, options=given(reason=reason)))

    async def content(self, choice: str) -> str | None:
        """Return the content of a choice, if it has one."""
        content: str | None = await self._of_choice("content", choice)
        return content

    async def suggest(self) -> T:
        """Like `trial`, but without a ticket. Pass the value to `report`."""
        return typed(await self._run.call("suggest", name=self.name)[1], self._of)

    async def report(self, score: float | Mapping[str, float], *, value: T, context: str | None = None) -> None:
        """Report the score of a `value` that was tried without a ticket. It counts once."""
        await self._run.call("report", name=self.name, score=score, value=value, **given(context=context))[1]

    async def _of_choice(self, call: str, choice: str, **fields: Any) -> Any:
        return await self._run.call(call, name=self.name, choice=choice, **fields)[1]
