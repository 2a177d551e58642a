"""The blocking client, for scripts, threads and notebooks. It also works inside a running event loop.

Each class has the methods of its namesake in `quorate`, without `await`. It cannot serve. Type checkers cannot follow
its handle of an agent's class, whose calls are checked when they run.
"""

# python/tests/sync_stub.py makes the types, in sync.pyi.

from typing import Any

import quorate as aio

from ._blocking import mirror, wait

Access = mirror(aio.Access)
Action = mirror(aio.Action)
AgentRef = mirror(aio.AgentRef)
Agents = mirror(aio.Agents)
Auction = mirror(aio.Auction)
Barrier = mirror(aio.Barrier)
Breaker = mirror(aio.Breaker)
Homes = mirror(aio.Homes)
Lock = mirror(aio.Lock)
Map = mirror(aio.Map)
Mesh = mirror(aio.Mesh)
Method = mirror(aio.Method)
Query = mirror(aio.Query)
Queue = mirror(aio.Queue)
RateLimit = mirror(aio.RateLimit)
Rounds = mirror(aio.Rounds)
Run = mirror(aio.Run)
Schedules = mirror(aio.Schedules)
Stream = mirror(aio.Stream)
StreamingQuery = mirror(aio.StreamingQuery)
Streams = mirror(aio.Streams)
TypedQueue = mirror(aio.TypedQueue)
Variable = mirror(aio.Variable)
Variables = mirror(aio.Variables)
Workflows = mirror(aio.Workflows)


def connect(*url: Any, **options: Any) -> Mesh:
    """Like `quorate.connect`, and returns when it is connected. `with` is optional."""
    mesh = aio.connect(*url, **options)

    async def opened() -> aio.Mesh:
        return await mesh

    return Mesh(wait(opened()))
