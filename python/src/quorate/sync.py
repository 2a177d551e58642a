"""The blocking client, for scripts, threads and notebooks. It also works inside a running event loop."""

from collections.abc import Generator, Sequence
from ssl import SSLContext
from typing import Self, Unpack

import quorate as aio

from ._blocking import Handle, blocking, giving, iterate, iterating, wait
from ._connection import Token
from ._fields import Duration, T, one_message
from .auctions import AuctionTerms
from .votes import Participant, VoteTerms

# Methods that take a type are written out, since type checkers lose its default in a derived signature.


class Map(Handle[aio.Map[T]]):
    """The blocking `quorate.Map`."""

    get = blocking(aio.Map[T].get)
    entry = blocking(aio.Map[T].entry)
    set = blocking(aio.Map[T].set)
    delete = blocking(aio.Map[T].delete)
    entries = iterating(aio.Map[T].entries)
    watch = iterating(aio.Map[T].watch)


class Queue(Handle[aio.Queue[T]]):
    """The blocking `quorate.Queue`."""

    add = blocking(aio.Queue[T].add)
    result = blocking(aio.Queue[T].result)
    get = blocking(aio.Queue[T].get)
    answer = blocking(aio.Queue[T].answer)
    cancel = blocking(aio.Queue[T].cancel)


class Stream(Handle[aio.Stream[T]]):
    """The blocking `quorate.Stream`."""

    append = blocking(aio.Stream[T].append)
    info = blocking(aio.Stream[T].info)
    read = iterating(aio.Stream[T].read)
    values = iterating(aio.Stream[T].values)
    __iter__ = values


class Streams(Handle[aio.Streams]):
    """The blocking `quorate.Streams`."""

    def get(self, name: str, of: type[T] | None = None) -> Stream[T]:
        return Stream(self._inner.get(name, of=of))


class Variable(Handle[aio.Variable[T]]):
    """The blocking `quorate.Variable`."""

    get = blocking(aio.Variable[T].get)
    set = blocking(aio.Variable[T].set)
    suggest = blocking(aio.Variable[T].suggest)
    report = blocking(aio.Variable[T].report)
    watch = iterating(aio.Variable[T].watch)


class Auction(Handle[aio.Auction[T]]):
    """The blocking `quorate.Auction`."""

    bid = blocking(aio.Auction[T].bid)
    result = blocking(aio.Auction[T].result)
    status = blocking(aio.Auction[T].status)
    watch = iterating(aio.Auction[T].watch)

    @property
    def id(self) -> str:
        return self._inner.id


class Barrier(Handle[aio.Barrier]):
    """The blocking `quorate.Barrier`."""

    arrive = blocking(aio.Barrier.arrive)
    status = blocking(aio.Barrier.status)


class RateLimit(Handle[aio.RateLimit]):
    """The blocking `quorate.RateLimit`."""

    acquire = blocking(aio.RateLimit.acquire)
    pause = blocking(aio.RateLimit.pause)


class Run(Handle[aio.Run[T]]):
    """The blocking `quorate.Run`."""

    result = blocking(aio.Run[T].result)
    status = blocking(aio.Run[T].status)
    signal = blocking(aio.Run[T].signal)
    approve = blocking(aio.Run[T].approve)
    reject = blocking(aio.Run[T].reject)
    cancel = blocking(aio.Run[T].cancel)
    watch = iterating(aio.Run[T].watch)

    @property
    def id(self) -> str:
        return self._inner.id


class Workflows(Handle[aio.Workflows]):
    """The blocking `quorate.Workflows`."""

    list = blocking(aio.Workflows.list)

    def get(self, id: str, *, returns: type[T] | None = None) -> Run[T]:
        return Run(self._inner.get(id, returns=returns))

    def start(
        self, workflow: str, input: object = None, *, id: str | None = None, returns: type[T] | None = None
    ) -> Run[T]:
        return Run(wait(self._inner.start(workflow, input, id=id, returns=returns)))


class Method(Handle[aio.Method]):
    """The blocking `quorate.Method`."""

    def attach(self, idempotency_key: str, *, returns: type[T] | None = None) -> Run[T]:
        return Run(wait(self._inner.attach(idempotency_key, returns=returns)))

    @one_message
    def start(
        self, message: object = ..., /, *, returns: type[T] | None = None, idempotency_key: str | None = None
    ) -> Run[T]:
        return Run(wait(self._inner.start(message, returns=returns, idempotency_key=idempotency_key)))

    @one_message
    def stream(
        self, message: object = ..., /, *, of: type[T] | None = None, timeout: Duration | None = None
    ) -> Generator[T, None, None]:
        return iterate(self._inner.stream(message, of=of, timeout=timeout))

    @one_message
    def __call__(
        self,
        message: object = ...,
        /,
        *,
        returns: type[T] | None = None,
        timeout: Duration | None = None,
        idempotency_key: str | None = None,
    ) -> T:
        return wait(self._inner(message, returns=returns, timeout=timeout, idempotency_key=idempotency_key))


class AgentRef(Handle[aio.AgentRef]):
    """The blocking `quorate.AgentRef`."""

    __getitem__ = giving(Method, aio.AgentRef.__getitem__)
    __iter__ = None

    @one_message
    def __call__(
        self, message: object = ..., /, *, returns: type[T] | None = None, timeout: Duration | None = None
    ) -> T:
        return wait(self._inner(message, returns=returns, timeout=timeout))

    def __getattr__(self, method: str) -> Method:
        if method.startswith("_"):
            raise AttributeError(method)
        return self[method]


class Agents(Handle[aio.Agents]):
    """The blocking `quorate.Agents`."""

    find = blocking(aio.Agents.find)
    search = iterating(aio.Agents.search)
    get = giving(AgentRef, aio.Agents.get)
    with_capability = giving(AgentRef, aio.Agents.with_capability)

    def watch(self, kind: str, key: str, *, of: type[T] | None = None) -> Generator[T, None, None]:
        return iterate(self._inner.watch(kind, key, of=of))

    def call_all(
        self,
        /,
        capability: str,
        message: object = None,
        *,
        method: str | None = None,
        returns: type[T] | None = None,
        timeout: Duration | None = None,
        **criteria: object,
    ) -> Generator[aio.Answer[T], None, None]:
        return iterate(
            self._inner.call_all(capability, message, method=method, returns=returns, timeout=timeout, **criteria)
        )


class Lock(Handle[aio.Lock]):
    """The blocking `quorate.Lock`."""

    __exit__ = blocking(aio.Lock.__aexit__)

    def __enter__(self) -> Self:
        wait(self._inner.__aenter__())
        return self

    def check(self) -> None:
        """Raise `GrantLostError` unless the lock is held. The end of the block does so too."""
        self._inner.check()

    @property
    def held(self) -> bool:
        return self._inner.held

    @property
    def token(self) -> int:
        return self._inner.token


class Mesh(Handle[aio.Mesh]):
    """The blocking `quorate.Mesh`."""

    request = blocking(aio.Mesh.request)
    renew_token = blocking(aio.Mesh.renew_token)
    close = blocking(aio.Mesh.close)
    subscribe = iterating(aio.Mesh.subscribe)
    lock = giving(Lock, aio.Mesh.lock)
    rate_limit = giving(RateLimit, aio.Mesh.rate_limit)
    vote = blocking(aio.Mesh.vote)
    open_auctions = blocking(aio.Mesh.open_auctions)
    barrier = giving(Barrier, aio.Mesh.barrier)
    join_barrier = giving(Barrier, aio.Mesh.join_barrier)

    def open_proposals(self, of: type[T] | None = None, *, as_: Participant | None = None) -> list[aio.Proposal[T]]:
        return wait(self._inner.open_proposals(of, as_=as_))

    def decision(
        self, id: str, of: type[T] | None = None, *, timeout: Duration | None = None, certificate: bool = False
    ) -> aio.Decision[T]:
        return wait(self._inner.decision(id, of, timeout=timeout, certificate=certificate))

    def propose(
        self,
        proposal: object,
        *,
        id: str | None = None,
        returns: type[T] | None = None,
        certificate: bool = False,
        **terms: Unpack[VoteTerms],
    ) -> aio.Decision[T]:
        return wait(self._inner.propose(proposal, id=id, returns=returns, certificate=certificate, **terms))

    def auction(self, resource: object, *, id: str | None = None, **terms: Unpack[AuctionTerms]) -> Auction:
        return Auction(wait(self._inner.auction(resource, id=id, **terms)))

    def join_auction(self, id: str, of: type[T] | None = None) -> Auction[T]:
        return Auction(self._inner.join_auction(id, of))

    def stream(
        self,
        agent: str,
        message: object = ...,
        /,
        *,
        method: str | None = None,
        of: type[T] | None = None,
        timeout: Duration | None = None,
    ) -> Generator[T, None, None]:
        return iterate(self._inner.stream(agent, message, method=method, of=of, timeout=timeout))

    def call(
        self,
        agent: str,
        message: object = ...,
        /,
        *,
        method: str | None = None,
        returns: type[T] | None = None,
        timeout: Duration | None = None,
    ) -> T:
        return wait(self._inner.call(agent, message, method=method, returns=returns, timeout=timeout))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def status(self) -> str:
        return self._inner.status

    @property
    def agents(self) -> Agents:
        return Agents(self._inner.agents)

    @property
    def workflows(self) -> Workflows:
        return Workflows(self._inner.workflows)

    @property
    def streams(self) -> Streams:
        return Streams(self._inner.streams)

    def map(self, name: str, of: type[T] | None = None) -> Map[T]:
        return Map(self._inner.map(name, of=of))

    def variable(self, name: str, of: type[T] | None = None) -> Variable[T]:
        return Variable(self._inner.variable(name, of=of))

    def tasks(self, name: str, *, returns: type[T] | None = None) -> Queue[T]:
        return Queue(self._inner.tasks(name, returns=returns))


def connect(
    url: str | Sequence[str] | None = None,
    *,
    token: Token | None = None,
    mesh: str | None = None,
    offline_timeout: Duration = 30,
    ssl: SSLContext | None = None,
) -> Mesh:
    """Like `quorate.connect`, and returns when it is connected. `with` is optional."""
    return Mesh(wait(aio.connect(url, token=token, mesh=mesh, offline_timeout=offline_timeout, ssl=ssl).__aenter__()))
