"""`connect`, and the mesh that it returns."""

import asyncio
import os
import re
from collections.abc import AsyncGenerator, Generator, Sequence
from ssl import SSLContext
from typing import Any, Literal, Self, Unpack

from ._background import spawn
from ._connection import Connection, Token
from ._dialing import Addresses, Dialer
from ._fields import Duration, T, given, moment, seconds
from ._local import LocalNodes
from ._requests import Requests
from .agents import Agents
from .auctions import Auction, AuctionSummary, AuctionTerms, auction_fields
from .barriers import Barrier, BarrierTerms, barrier_fields
from .errors import InvalidArgumentError
from .locks import Lock
from .maps import Map
from .runs import Workflows
from .serving import Serving
from .settings import RateLimit, Variable
from .streams import Streams
from .tasks import Queue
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


class Mesh(Serving):
    """A connection to a mesh. Any task, thread or event loop of the process may use it.

    The socket and all renewals have their own thread, so a blocked event loop loses no lease. One native call that
    holds the GIL for two heartbeats (30 s) can lose the connection. After a `fork`, connect again.

    After a lost connection, streams miss and repeat nothing, and no write happens twice. A call or write that was sent
    and then times out raises `UnknownOutcomeError`. Cancelling a task cancels its request.
    """

    def __init__(self, requests: Requests) -> None:
        self._requests = requests
        self._connection = requests.connection
        self.agents = Agents(requests)
        self.workflows = Workflows(requests)
        self.streams = Streams(requests)

    async def __aenter__(self) -> Self:
        try:
            await self._requests.connected()
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __await__(self) -> Generator[Any, None, Self]:
        return self.__aenter__().__await__()

    async def close(self) -> None:
        """End the connection. Watches end, and open requests fail."""
        await self._connection.close()

    @property
    def status(self) -> Literal["connecting", "connected", "closed"]:
        """The state of the connection. The logger `quorate` reports its changes."""
        if self._connection.is_closed:
            return "closed"
        line = self._connection.line
        return "connected" if line and not line.is_lost else "connecting"

    async def renew_token(self) -> None:
        """Call the token function now, for a grant that has changed."""
        await asyncio.shield(asyncio.wrap_future(spawn(self._connection.renew())))

    async def call(
        self,
        agent: str,
        message: object = ...,
        /,
        *,
        method: str | None = None,
        returns: type[T] | None = None,
        timeout: Duration | None = None,
    ) -> T:
        """Call an agent by its id, and return the reply as the type `returns`."""
        return await self.agents.get(agent)[method](message, returns=returns, timeout=timeout)

    def stream(
        self,
        agent: str,
        message: object = ...,
        /,
        *,
        method: str | None = None,
        of: type[T] | None = None,
        timeout: Duration | None = None,
    ) -> AsyncGenerator[T, None]:
        """Call an agent, and yield the items of its streamed reply."""
        return self.agents.get(agent)[method].stream(message, of=of, timeout=timeout)

    def tasks(self, name: str, *, returns: type[T] | None = None) -> Queue[T]:
        """Return a queue of tasks."""
        return Queue(self._requests, name, returns)

    def lock(self, name: str, *, timeout: Duration | None = None, lease: Duration = 10) -> Lock:
        """Return a lock for one block, which raises `TimedOutError` if the lock stays taken for `timeout`.

        If this process dies, others get the lock after `lease`.

        The lock is also lost when its node ends, or when no renewal succeeds for `lease`. Raise `lease` if one call
        holds the GIL for more than half of it. Without `timeout`, the wait has no end.
        """
        return Lock(self._requests, name, timeout, lease)

    def variable(self, name: str, of: type[T] | None = None) -> Variable[T]:
        """Return a variable that a member defines."""
        return Variable(self._requests, name, of)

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

    async def request(
        self, route: str, /, *, timeout: Duration | None = None, idempotency_key: str | None = None, **fields: Any
    ) -> Any:
        """Return the reply of any route of the HTTP API. `if_version` stands for `ifVersion`, and `as_` for `as`."""
        return await self._requests.ask(route, _in_camel_case(fields), timeout=timeout, key=idempotency_key)

    def subscribe(self, route: str, /, **fields: Any) -> AsyncGenerator[Any, None]:
        """Like `request`, for a route with several replies."""
        return self._requests.loop(route, _in_camel_case(fields))


def _in_camel_case(fields: dict[str, Any]) -> dict[str, Any]:
    return {re.sub("_(.?)", lambda found: found[1].upper(), name): value for name, value in fields.items()}


def connect(
    url: str | Sequence[str] | None = None,
    *,
    token: Token | None = None,
    mesh: str | None = None,
    offline_timeout: Duration = 30,
    ssl: SSLContext | None = None,
) -> Mesh:
    """Connect to a mesh, with `async with` or `await`.

    Without an address, it uses the control socket of `quorate up`, which is not possible on Windows. `QUORATE_URL` can
    hold several addresses with commas. The token is a granted one, or the HTTP API's own. An `async` token function
    runs on your event loop.

    Args:
        url: One or more nodes, tried in turn. Default: `QUORATE_URL`, else this user's node on this machine.
        token: A token, or a function that is asked for a new one in time. Default: `QUORATE_TOKEN`.
        mesh: Which mesh of this machine, if there is no `url`. Default: the only one, else "default".
        offline_timeout: How long a request waits for a connection.
        ssl: For `wss` with your own certificate authority.
    """
    url = os.environ.get("QUORATE_URL") or None if url is None else url
    inherited = os.environ.get("QUORATE_TOKEN", "")
    # `quorate lock` puts its fencing token, a number, into the same variable.
    if token is None and inherited and not inherited.isdigit():
        token = inherited
    dialer: Dialer = (
        LocalNodes(mesh) if url is None else Addresses(url.split(",") if isinstance(url, str) else url, ssl)
    )
    if url is not None and token is None:
        raise InvalidArgumentError("An address needs a token. Pass token=, or set QUORATE_TOKEN.")
    return Mesh(Requests(Connection(dialer, token), seconds(offline_timeout)))
