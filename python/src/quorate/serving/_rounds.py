"""A round in the run that has asked it."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Generic, Protocol, TypeVar, overload

from .._fields import T
from .._records import record
from .._types import convert
from ..rounds import Answered, RoundEnd, Unanswered, answers_in
from ..rules import RoundRule, RuleOutcome
from ._link import Message
from ._work import current


class Reasoned(Protocol):
    """The outcome of a rule of your own: a dataclass or model whose `reason` says why, in one sentence."""

    @property
    def reason(self) -> str: ...


Outcome = TypeVar("Outcome", bound=Reasoned)


@dataclass(frozen=True)
class Seal:
    """The site keeps the answer from its hub until the sites with these `keys` have all committed, or for `hold`."""

    keys: list[str]
    hold: timedelta


@dataclass(frozen=True)
class AskedRound:
    """The round that a method with `answers` is answering."""

    id: str
    name: str
    deadline_at: datetime
    sealed: Seal | None = None


@dataclass(frozen=True)
class Round(Generic[T]):
    """A round that has ended. It has one of `answers` for each participant, in their order."""

    id: str
    name: str
    end: RoundEnd
    answers: list[Answered[T] | Unanswered]

    @overload
    async def decide(self, rule: RoundRule) -> RuleOutcome: ...
    @overload
    async def decide(self, rule: Callable[[list[Answered[T] | Unanswered]], Outcome]) -> Outcome: ...
    async def decide(self, rule: RoundRule | Callable[..., Any]) -> Any:
        """Apply a built-in rule, as in `await round.decide(quorate.schulze())`, or a pure function of the answers.

        The outcome is noted with the round, for the dashboard and exports. Call this in the run that has asked, outside
        of steps. It is not a step, so a deploy may add or remove it.
        """
        work = current()
        if work._type != "run":
            raise RuntimeError("round.decide belongs in the action or workflow that has asked, outside of its steps.")
        if isinstance(rule, RoundRule):
            return record(RuleOutcome, await work._ask("round.decide", self.id, rule))
        if getattr(rule, "__module__", None) == RoundRule.__module__:
            raise TypeError(f"quorate.{rule.__name__} makes a rule. Call it: quorate.{rule.__name__}().")
        outcome = rule(self.answers)
        await work._ask("round.note", self.id, getattr(rule, "__name__", type(rule).__name__), outcome)
        return outcome


def round_of(round: Mapping[str, Any], of: type[T] | None) -> Round[T]:
    return Round(round["id"], round["name"], round["end"], answers_in(round, of))


async def check_answer(kind: object, message: Message) -> Message:
    """Only Python can apply the type of a round, because JSON Schema cannot express a model's validators."""
    try:
        return {"value": convert(message.get("input"), kind, "answer")}
    except Exception as error:  # A model's own validator may raise anything.
        return {"issue": str(error) or type(error).__name__}
