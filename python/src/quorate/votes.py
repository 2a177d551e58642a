"""Votes of agents and people."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Generic, Literal, Required, TypeAlias, TypedDict

from ._fields import Duration, T, given, milliseconds, moment, refuse_unknown, typed
from .agents import FoundAgent
from .errors import InvalidArgumentError


@dataclass(frozen=True)
class Subject:
    """A person or program with a token. Its id in outcomes is `subject:NAME`."""

    name: str


Participant: TypeAlias = str | FoundAgent | Subject
"""An agent or its id, or a subject."""

Rule: TypeAlias = Literal["majority", "unanimous"] | Mapping[Literal["quorum", "weighted", "byzantine"], int]


class VoteTerms(TypedDict, total=False):
    """Who votes, and how that is counted. A weight defaults to 1, and `rule` to "majority"."""

    participants: Required[Sequence[Participant]]
    weights: Mapping[str | Subject, int]
    rule: Rule
    zones: Sequence[str]
    deadline: Duration


@dataclass(frozen=True)
class Ballot:
    """A vote. With `value`, it accepts that value instead of the proposed one."""

    accept: bool
    value: object = ...
    reason: str | None = None


@dataclass(frozen=True)
class Vote(Generic[T]):
    """A vote that was cast. A rejection has no value."""

    agent: str
    accept: bool
    value: T | None
    reason: str | None


@dataclass(frozen=True)
class Proposal(Generic[T]):
    """An open vote."""

    id: str
    proposal: T
    participants: list[str]
    votes: list[Vote[T]]
    deadline_at: datetime


@dataclass(frozen=True)
class Decision(Generic[T]):
    """The end of a vote. `value` is what was accepted, and `missing` has those who had not voted by then."""

    id: str
    accepted: bool
    outcome: Literal["accepted", "rejected", "expired", "withdrawn"]
    value: T | None
    votes: list[Vote[T]]
    missing: list[str]
    decided_at: datetime
    certificate: Any = None


def id_of(participant: Participant) -> str:
    if isinstance(participant, Subject):
        return f"subject:{participant.name}"
    return participant.id if isinstance(participant, FoundAgent) else participant


def speaker(as_: Participant | None) -> dict[str, str]:
    return {} if as_ is None else {"as": id_of(as_)}


def ids_of(participants: Iterable[Participant]) -> list[str]:
    if isinstance(participants, str):
        raise TypeError("This takes several participants. Put the id into a list.")
    return [id_of(one) for one in participants]


def weights_by_id(participants: Iterable[Participant], weights: Mapping[Any, float]) -> dict[str, float]:
    by_id = {id_of(one): weight for one, weight in weights.items()}
    if strangers := by_id.keys() - ids_of(participants):
        raise InvalidArgumentError(f"'{min(strangers)}' has a weight, but is no participant. Add it, or leave it out.")
    return by_id


def vote_fields(proposal: object, terms: VoteTerms) -> dict[str, Any]:
    refuse_unknown("propose", terms, VoteTerms)
    named = terms["participants"]
    ids = ids_of(named)
    weights = weights_by_id(ids, terms.get("weights", {}))
    participants = [
        given(agent=id, weight=weights.get(id), zone=one.zone if isinstance(one, FoundAgent) else None)
        for id, one in zip(ids, named, strict=True)
    ]
    options = given(rule=terms.get("rule"), zones=terms.get("zones"), deadlineMs=milliseconds(terms.get("deadline")))
    return {"proposal": proposal, "participants": participants, **options}


def ballot_fields(ballot: object) -> dict[str, Any]:
    if isinstance(ballot, bool):
        return {"accept": ballot}
    if not isinstance(ballot, Ballot):
        raise TypeError(f"A vote is True, False or a quorate.Ballot, and not {type(ballot).__name__}.")
    return given(accept=ballot.accept, reason=ballot.reason) | ({} if ballot.value is ... else {"value": ballot.value})


def _votes_in(record: dict[str, Any], of: type[T] | None) -> list[Vote[T]]:
    return [
        Vote(one["agent"], one["accept"], typed(one.get("value"), of) if one["accept"] else None, one.get("reason"))
        for one in record["votes"]
    ]


def proposal_of(record: dict[str, Any], of: type[T] | None) -> Proposal[T]:
    participants = [one["agent"] for one in record["participants"]]
    proposal = typed(record.get("proposal"), of)
    return Proposal(record["id"], proposal, participants, _votes_in(record, of), moment(record["deadlineAt"]))


def decision_of(record: dict[str, Any], of: type[T] | None) -> Decision[T]:
    return Decision(
        record["id"],
        record["accepted"],
        record["outcome"],
        typed(record.get("value"), of) if record["accepted"] else None,
        _votes_in(record, of),
        record["missing"],
        moment(record["decidedAt"]),
        record.get("certificate"),
    )
