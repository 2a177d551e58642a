"""Barriers, at which agents and people wait for each other."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Literal, Required, TypedDict

from ._fields import Duration, given, milliseconds, refuse_unknown
from ._requests import Requests
from .votes import Participant, Subject, ids_of, speaker


class BarrierTerms(TypedDict, total=False):
    """Who is expected. `deadline` counts from the first arrival. `on_lost` defaults to "wait"."""

    participants: Required[Sequence[Participant]]
    on_lost: Literal["wait", "break", "proceed"]
    minimum: int
    deadline: Duration


@dataclass(frozen=True)
class Passage:
    """A generation of a barrier that has opened. `token` is a fencing token."""

    generation: int
    arrived: int
    missing: list[str]
    token: int


@dataclass(frozen=True)
class BarrierStatus:
    """The generation that the next arrival belongs to."""

    generation: int
    expected: int
    arrived: list[str]
    missing: list[str]


def barrier_fields(terms: BarrierTerms) -> dict[str, Any]:
    refuse_unknown("barrier", terms, BarrierTerms)
    return given(
        participants=ids_of(terms["participants"]),
        onLost=terms.get("on_lost"),
        minimum=terms.get("minimum"),
        deadlineMs=milliseconds(terms.get("deadline")),
    )


def passage_of(record: dict[str, Any]) -> Passage:
    return Passage(record["generation"], record["arrived"], record["missing"], record["token"])


class Barrier:
    """One barrier. Get it from `mesh.barrier` or `mesh.join_barrier`."""

    def __init__(self, requests: Requests, id: str) -> None:
        self.id = id
        self._requests = requests

    async def arrive(self, *, timeout: Duration | None = None, as_: Subject | None = None) -> Passage:
        """Arrive as the token's subject, and wait for the others, by default for an hour. The arrival stays."""
        # The generation keeps a request that is sent again from arriving at the next one.
        generation = (await self.status()).generation
        fields = given(id=self.id, generation=generation, timeoutMs=milliseconds(timeout)) | speaker(as_)
        return passage_of(await self._requests.ask("barriers/arrive", fields))

    async def status(self) -> BarrierStatus:
        """Return who has arrived, and who is missing."""
        status = await self._requests.ask("barriers/status", {"id": self.id})
        return BarrierStatus(status["generation"], status["expected"], status["arrived"], status["missing"])
