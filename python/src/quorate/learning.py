"""The trials of variables that learn, and what those variables know."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Generic, Literal, NotRequired, TypeAlias, TypedDict

from ._fields import Duration, T, moment, typed

Rating: TypeAlias = float | Literal["failed"]
"""A score from 0 (worst) to 1 (best), or with a goal any number. "failed" counts as a bad score."""

MeasuredRating: TypeAlias = Mapping[str, Rating]
"""A "score" and the variable's measures, of which any may be missing. A later rating replaces only what it names."""

Among: TypeAlias = Sequence[str | bool] | Mapping[str, Sequence[str | bool]]
"""Some of a variable's choices. If several settings of a joint variable have choices, list them by setting."""


class LearnOptions(TypedDict):
    """What a variable learns, if its scores are not from 0 to 1. `unit` is that of the scores.

    `failed_score` is what a failed trial scores, in that unit. Without it, failures worsen a value's own mean steeply.
    """

    goal: Literal["highest", "lowest"]
    unit: NotRequired[str]
    failed_score: NotRequired[float]


class BoundedLearnOptions(TypedDict):
    """Scores go from 0 to 1, and a failed trial scores `failed_score` instead of 0. That may be below 0."""

    failed_score: float


class UnratedOptions(TypedDict):
    """A trial without a rating counts as `score` once it is as old as `after`. A later rating replaces that score."""

    score: float
    after: Duration


class MeasureOptions(TypedDict, total=False):
    """A number that is measured in trials. A choice whose mean is clearly beyond `min` or `max` is excluded."""

    unit: str
    min: float
    max: float


@dataclass(frozen=True)
class MeasureStanding(Generic[T]):
    """The mean of one measure of one choice, its 95% interval, and the limit that it clearly breaks, if any."""

    value: T
    trials: int
    mean: float
    interval: tuple[float, float]
    breaks: Literal["max", "min"] | None


@dataclass(frozen=True)
class Measure(Generic[T]):
    """One of a variable's measures, with each choice that was measured."""

    name: str
    unit: str | None
    min: float | None
    max: float | None
    choices: tuple[MeasureStanding[T], ...]


@dataclass(frozen=True)
class Trial(Generic[T]):
    """A value to try. `id` is the ticket for `rate`, and the trial is pending until then.

    `probability` is the chance with which this request got this value, after `among` and brakes. It is None if a search
    has picked the value, as for a number, and for trials that release 0.4.0 has issued. `content` is what `add` has
    given the choice. It comes only with the verb `read`.
    """

    id: str
    value: T
    probability: float | None = field(default=None, compare=False)
    content: str | None = field(default=None, compare=False, repr=False)


@dataclass(frozen=True)
class Brake:
    """A bound on how often a value is used. `share` is its largest share of the trials."""

    kind: Literal["disabled", "capped", "pinned"]
    value: Any
    share: float
    setting: str | None = None


@dataclass(frozen=True)
class Floor:
    """The least share of the trials that a choice gets."""

    value: Any
    share: float
    setting: str | None = None


@dataclass(frozen=True)
class BrakeStatus:
    """All brakes of a variable. `warnings` name those that cannot hold, such as a pin of an unknown value."""

    brakes: tuple[Brake, ...]
    warnings: tuple[str, ...]
    floors: tuple[Floor, ...] = ()


@dataclass(frozen=True)
class ChoiceStatus(BrakeStatus):
    """The present `choices` of an extensible variable, the `retired` ones that it remembers, and their brakes."""

    choices: tuple[str, ...] = ()
    retired: tuple[str, ...] = ()


@dataclass(frozen=True)
class RatingResult:
    """Whether a rating has counted.

    If not, the trial was issued before the latest `coordinate`, or the variable no longer allows its value.
    """

    counted: bool
    reason: Literal["overruled", "removed"] | None = None


@dataclass(frozen=True)
class ValueStanding(Generic[T]):
    """What is known of one value.

    `mean` is its expected score, and `interval` the 95% credible interval of that. Both are None without evidence.
    `chance` is the probability that it is the best of the listed values. It is no test: to decide, use `verdict`.
    `avoided` says why a choice gets few trials: its ratings are overdue, or a limit on a measure has excluded it.
    """

    value: T
    trials: int
    pending: int
    failed: int
    mean: float | None
    interval: tuple[float, float] | None
    chance: float
    avoided: Literal["overdue", "excluded"] | None = None


@dataclass(frozen=True)
class TrafficPeriod:
    """How the trials of one period were divided. `shares` are in the order of `Learnt.choices`."""

    since: datetime
    until: datetime
    trials: int
    shares: tuple[float, ...]


@dataclass(frozen=True)
class Learnt(Generic[T]):
    """The score that the value is expected to get, and the trials that say so.

    `choices` has every choice, or the leading values of a number or a joint variable, the best first. `traffic` begins
    with the oldest period. `agents` is a lower bound, because agents are counted in a few groups.
    """

    score: float
    trials: int
    agents: int
    goal: Literal["highest", "lowest"] = "highest"
    unit: str | None = None
    choices: tuple[ValueStanding[T], ...] = ()
    traffic: tuple[TrafficPeriod, ...] = ()
    contexts: tuple[str, ...] = ()


@dataclass(frozen=True)
class VerdictRival(Generic[T]):
    """How another choice compares with the leading one.

    `lead` is by how much the leading choice is better, in the units of the scores, and `interval` bounds that. Both are
    None until the two have ratings.
    """

    value: T
    is_beaten: bool
    lead: float | None
    interval: tuple[float, float] | None


@dataclass(frozen=True)
class VariableVerdict(Generic[T]):
    """What the trials prove. `value` is the leading choice, whose lead may be luck while the verdict is "unknown".

    It is "better" if it beats all `rivals`, and "equal" if each unbeaten one is within `margin` of it.
    The choices in `excluded` break a limit on a measure, and are not compared.
    """

    is_: Literal["better", "equal", "unknown"]
    value: T
    rivals: tuple[VerdictRival[T], ...]
    margin: float
    summary: str
    excluded: tuple[T, ...] = ()


def verdict_of(reply: Any, of: type[T] | None) -> VariableVerdict[T]:
    rivals = (
        VerdictRival(typed(one["value"], of), one["isBeaten"], one.get("lead"), _interval_of(one))
        for one in reply["rivals"]
    )
    value, excluded = typed(reply["value"], of), tuple(typed(one, of) for one in reply.get("excluded", ()))
    return VariableVerdict(reply["is"], value, tuple(rivals), reply["margin"], reply["summary"], excluded)


def _interval_of(reply: Any) -> tuple[float, float] | None:
    interval = reply.get("interval")
    return (interval[0], interval[1]) if interval else None


def trial_of(reply: Any, of: type[T] | None) -> Trial[T]:
    return Trial(reply["id"], typed(reply["value"], of), reply.get("probability"), reply.get("content"))


def brakes_of(reply: Any) -> BrakeStatus:
    brakes = (Brake(one["kind"], one["value"], one["share"], one.get("setting")) for one in reply.get("brakes", ()))
    floors = (Floor(one["value"], one["share"], one.get("setting")) for one in reply.get("floors", ()))
    return BrakeStatus(tuple(brakes), tuple(reply.get("warnings", ())), tuple(floors))


def choices_of(reply: Any) -> ChoiceStatus:
    status = brakes_of(reply)
    lists = tuple(reply.get("choices", ())), tuple(reply.get("retired", ()))
    return ChoiceStatus(status.brakes, status.warnings, status.floors, *lists)


def learnt_of(reply: Any, of: type[T] | None) -> Learnt[T]:
    return Learnt(
        score=reply["score"],
        trials=reply["trials"],
        agents=reply["agents"],
        goal=reply["goal"],
        unit=reply.get("unit"),
        choices=tuple(_standing_of(one, of) for one in reply["choices"]),
        traffic=tuple(map(_period_of, reply["traffic"])),
        contexts=tuple(reply["contexts"]),
    )


def measure_of(reply: Any, of: type[T] | None) -> Measure[T]:
    choices = (
        MeasureStanding(typed(one["value"], of), one["trials"], one["mean"], (*one["interval"],), one.get("breaks"))
        for one in reply["choices"]
    )
    return Measure(reply["name"], reply.get("unit"), reply.get("min"), reply.get("max"), tuple(choices))


def _standing_of(reply: Any, of: type[T] | None) -> ValueStanding[T]:
    return ValueStanding(
        value=typed(reply["value"], of),
        trials=reply["trials"],
        pending=reply["pending"],
        failed=reply["failed"],
        mean=reply.get("mean"),
        interval=_interval_of(reply),
        chance=reply["chance"],
        avoided=reply.get("avoided"),
    )


def _period_of(reply: Any) -> TrafficPeriod:
    return TrafficPeriod(moment(reply["from"]), moment(reply["until"]), reply["trials"], tuple(reply["shares"]))
