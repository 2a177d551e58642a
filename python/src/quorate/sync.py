"""The blocking client, for scripts, threads and notebooks. It also works inside a running event loop.

Each class has the methods of its namesake in `quorate`, without `await`. It cannot serve. Type checkers cannot follow
its handle of an agent's class, whose calls are checked when they run.
"""

# python/tests/sync_stub.py makes the types, in sync.pyi.

from typing import Any

from . import (
    access,
    agents,
    auctions,
    barriers,
    breakers,
    handles,
    homes,
    locks,
    maps,
    mesh,
    rounds,
    runs,
    schedules,
    settings,
    streams,
    tasks,
)
from ._blocking import mirror, wait

Access = mirror(access.Access)
Action = mirror(handles.Action)
AgentRef = mirror(agents.AgentRef)
Agents = mirror(agents.Agents)
Auction = mirror(auctions.Auction)
Barrier = mirror(barriers.Barrier)
Breaker = mirror(breakers.Breaker)
Homes = mirror(homes.Homes)
Lock = mirror(locks.Lock)
Map = mirror(maps.Map)
Mesh = mirror(mesh.Mesh)
Method = mirror(agents.Method)
Query = mirror(handles.Query)
Queue = mirror(tasks.Queue)
RateLimit = mirror(settings.RateLimit)
Rounds = mirror(rounds.Rounds)
Run = mirror(runs.Run)
Schedules = mirror(schedules.Schedules)
Stream = mirror(streams.Stream)
StreamingQuery = mirror(handles.StreamingQuery)
Streams = mirror(streams.Streams)
TypedQueue = mirror(tasks.TypedQueue)
Variable = mirror(settings.Variable)
Variables = mirror(settings.Variables)
Workflows = mirror(runs.Workflows)


def connect(*url: Any, **options: Any) -> Mesh:
    """Like `quorate.connect`, and returns when it is connected. `with` is optional."""
    opening = mesh.connect(*url, **options)

    async def opened() -> mesh.Mesh:
        return await opening

    return Mesh(wait(opened()))
