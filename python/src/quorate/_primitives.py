"""The part of `Mesh` that gives locks, maps, votes and the other primitives."""

from typing import Literal, Unpack

from ._declarations import Declarations
from ._definition import name_of
from ._fields import Duration, T, given, moment
from ._records import Named, fields_of
from ._requests import Requests
from .access import Access
from .agents import Agents
from .auctions import Auction, AuctionSummary, AuctionTerms, auction_fields
from .barriers import Barrier, BarrierTerms, barrier_fields
from .breakers import Breaker, BreakerTerms
from .homes import Homes
from .locks import Lock
from .maps import Map
from .rounds import Rounds
from .runs import Workflows
from .schedules import Schedules
from .settings import RateLimit, Variable, Variables
from .streams import Streams
from .votes import (
    Ballot,
    Decision,
    Participant,
    Proposal,
    VoteTerms,
    ballot_fields,
    decision_of,
    proposal_of,
    speaker,
    vote_fields,
)


class Primitives:
    def __init__(self, requests: Requests) -> None:
        self._requests = requests
        self.agents = Agents(requests)
        self.workflows = Workflows(requests)
        self.rounds = Rounds(requests)
        self.streams = Streams(requests)
        self.schedules = Schedules(requests)
        self.homes = Homes(requests)
        self.access = Access(requests)
        self._declarations = Declarations(requests)
        self.variables = Variables(requests, self._declarations)

    def lock(self, name: str, *, timeout: Duration | None = None, lease: Duration = 10) -> Lock:
        """Return a lock for one block, which raises `TimedOutError` if the lock stays taken for `timeout`.

        If this process dies, others get the lock after `lease`.

        The lock is also lost when its node ends, or when no renewal succeeds for `lease`. Raise `lease` if one call
        holds the GIL for more than half of it. Without `timeout`, the wait has no end.
        """
        return Lock(self._requests, name, timeout, lease)

    def variable(self, name: str, of: type[T] | None = None) -> Variable[T]:
        """Return a variable that another process defines. `variables` defines one."""
        return Variable(self._requests, name, of)

    def breaker(
        self,
        agent: str | None = None,
        *,
        kind: Named | None = None,
        capability: str | None = None,
        method: str | None = None,
        **terms: Unpack[BreakerTerms],
    ) -> Breaker:
        """Define a circuit breaker for an agent, or for each one of a kind or with a capability.

        It protects all calls through this connection's node while the mesh is open, and nodes that have the same
        breaker share its state. For `Breaker.call`, `agent` is any name. The definition is sent like those of
        `variables`. The grant needs `manage` on the agent and its fallbacks, and without `agent` on all agents.
        """
        target = given(agent=agent, kind=kind and name_of(kind), capability=capability, method=method)
        options = fields_of("breaker", terms, BreakerTerms)
        return Breaker(self._requests, target, self._declarations.declare("breakers/define", target, options))

    def rate_limit(
        self,
        name: str,
        *,
        per_second: float | None = None,
        burst: int | None = None,
        total: int | None = None,
        per: Literal["hour", "day", "month"] | None = None,
    ) -> RateLimit:
        """Return a rate limit. Without options, the node must have it already.

        If the node's own program has defined the limit, those options apply. Otherwise the first request defines it.
        Different options then raise `ConflictError`, until the limit has been unused for 10 s.
        """
        return RateLimit(
            self._requests, given(name=name, requestsPerSecond=per_second, burst=burst, total=total, per=per)
        )

    def map(self, name: str, of: type[T] | None = None) -> Map[T]:
        """Return a shared map, whose values are read as the type `of`."""
        return Map(self._requests, name, of)

    async def open_proposals(self, of: type[T] | None = None, *, as_: Participant | None = None) -> list[Proposal[T]]:
        """Return the open votes that invite the token's subject, oldest first.

        A client with a grant takes part only as its subject, and does not find what invites only others. A connection
        without a grant has no subject, and names the participant in `as_`.
        """
        return [proposal_of(one, of) for one in await self._requests.ask("votes/list", speaker(as_))]

    async def vote(self, id: str, ballot: bool | Ballot, *, as_: Participant | None = None) -> None:
        """Cast the vote of the token's subject, which is final."""
        await self._requests.ask("votes/cast", ballot_fields(ballot) | given(id=id) | speaker(as_))

    async def decision(
        self, id: str, of: type[T] | None = None, *, timeout: Duration | None = None, certificate: bool = False
    ) -> Decision[T]:
        """Wait for the end of a vote, through any outage."""
        fields = {"id": id, "certificate": certificate}
        return decision_of(await self._requests.ask("votes/result", fields, timeout=timeout), of)

    async def propose(
        self,
        proposal: object,
        *,
        id: str | None = None,
        returns: type[T] | None = None,
        certificate: bool = False,
        **terms: Unpack[VoteTerms],
    ) -> Decision[T]:
        """Open a vote, and wait for its decision. The vote goes on if this is cancelled.

        The grant needs `manage` on the id, and `invite` on each agent. So does `auction`.
        """
        fields = vote_fields(proposal, terms) | given(id=id, certificate=certificate)
        return decision_of(await self._requests.ask("votes/propose", fields), returns)

    async def open_auctions(self, *, as_: Participant | None = None) -> list[AuctionSummary]:
        """Return the open auctions in which the token's subject may bid, oldest first."""
        found = await self._requests.ask("auction/list", speaker(as_))
        return [AuctionSummary(one["id"], one["mechanism"], one["phase"], moment(one["endsAt"])) for one in found]

    def join_auction(self, id: str, of: type[T] | None = None) -> Auction[T]:
        """Return an auction that somebody has opened."""
        return Auction(self._requests, id, of)

    async def auction(self, resource: object, *, id: str | None = None, **terms: Unpack[AuctionTerms]) -> Auction:
        """Open an auction. The same `id` and terms refer to the same one."""
        opened = await self._requests.ask("auction/open", auction_fields(resource, terms) | given(id=id))
        return self.join_auction(opened["id"])

    def join_barrier(self, id: str) -> Barrier:
        """Return a barrier that somebody has created."""
        return Barrier(self._requests, id)

    async def barrier(self, id: str, **terms: Unpack[BarrierTerms]) -> Barrier:
        """Create a barrier, unless it exists with these terms. It is removed after an hour without arrivals."""
        await self._requests.ask("barriers/open", barrier_fields(terms) | {"id": id})
        return self.join_barrier(id)
