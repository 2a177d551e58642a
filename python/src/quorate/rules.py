"""The built-in rules of rounds. Python only names them. The node counts, so all languages get the same outcome."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, TypedDict, Unpack

from ._records import fields_of


class MajorityOptions(TypedDict, total=False):
    """Which answers count.

    Attributes:
        candidates: An answer that names any other is spoiled. Default: all that the answers name, in ascending order.
        field: The field that holds the vote, if answers are dataclasses, models or dicts.
        quorum: The least weight of valid answers for there to be a winner, or a share of all weight, such as "75%".
            Default: more than half of the weight that has not abstained.
        match: "loose" disregards case, spacing and punctuation, so "**Yes.**" counts for "yes".
            Default: "loose" if `candidates` are given, and else "exact".
    """

    candidates: Sequence[str | float | bool]
    field: str
    quorum: float | str
    match: Literal["exact", "loose"]


class RuleOptions(MajorityOptions, total=False):
    """A tie has no winner, unless `candidates` gives an order. `tie_break` chooses either way."""

    tie_break: Literal["first", "none"]


class MedianScoreOptions(MajorityOptions, total=False):
    """With `tie_break="majorityJudgment"`, the scores nearest to the middle decide between equal medians."""

    tie_break: Literal["first", "none", "majorityJudgment"]


@dataclass(frozen=True)
class RoundRule:
    """A built-in rule with its options, for `Round.decide` and the `until` of `Flow.ask`."""

    name: str
    options: Mapping[str, Any]


@dataclass(frozen=True)
class Score:
    """A candidate's votes, points or median, depending on the rule."""

    candidate: Any
    score: float


@dataclass(frozen=True)
class SpoiledAnswer:
    """A participant whose answer the rule cannot count."""

    agent: str | None
    subject: str | None
    weight: float
    cause: str


@dataclass(frozen=True)
class RuleOutcome:
    """What a built-in rule has decided. `winner` is None if nothing has won, and `winners` has all that tie."""

    winner: Any
    winners: list[Any]
    ranking: list[Any]
    scores: list[Score]
    spoiled: list[SpoiledAnswer]
    reason: str
    median: float | None


def majority_vote(**options: Unpack[MajorityOptions]) -> RoundRule:
    """The winner needs more than half of the valid votes. Those who abstain or fail count for neither side."""
    return RoundRule("majorityVote", fields_of("majority_vote", options, MajorityOptions))


def plurality(**options: Unpack[RuleOptions]) -> RoundRule:
    """The candidate with the most votes wins. An answer is a candidate, or a ranking whose first choice counts."""
    return RoundRule("plurality", fields_of("plurality", options, RuleOptions))


def borda(**options: Unpack[RuleOptions]) -> RoundRule:
    """In each ranking, a candidate scores a point for each one below it."""
    return RoundRule("borda", fields_of("borda", options, RuleOptions))


def schulze(**options: Unpack[RuleOptions]) -> RoundRule:
    """Compare the candidates in pairs. An answer is a ranking with the best first, in which a nested list is a tie."""
    return RoundRule("schulze", fields_of("schulze", options, RuleOptions))


def median_score(**options: Unpack[MedianScoreOptions]) -> RoundRule:
    """The highest weighted median wins. An answer is a dict of scores. Plain numbers give only their `median`."""
    return RoundRule("medianScore", fields_of("median_score", options, MedianScoreOptions))
