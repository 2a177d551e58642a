"""Call and host the agents, tasks and workflows of a Quorate mesh. Begin with `connect`."""

from .agents import AgentInfo, AgentRef, Agents, Answer, Method
from .auctions import Auction, AuctionResult, AuctionState, AuctionSummary
from .barriers import Barrier, BarrierStatus, Passage
from .errors import (
    AlreadyExistsError,
    ArchiveUnavailableError,
    BarrierBrokenError,
    ConflictError,
    GrantLostError,
    HandlerFailedError,
    InvalidArgumentError,
    LimitExceededError,
    NoMatchError,
    NoQuorumError,
    NotDeliveredError,
    NotFoundError,
    NotPermittedError,
    OutOfRangeError,
    PayloadTooLargeError,
    QuorateError,
    RateLimitedError,
    RejectedError,
    RemoteError,
    StoppedError,
    TimedOutError,
    UnknownOutcomeError,
    UnsupportedValueError,
    WorkflowFailedError,
)
from .locks import Lock
from .maps import Change, Entry, Map
from .mesh import Mesh, connect
from .runs import Delay, Run, RunStatus, Wait, Workflows
from .serving import Agent, Approval, Flow, NonRetryableError, Work, current, durable
from .settings import RateLimit, Variable
from .streams import Stream, StreamEntry, StreamInfo, Streams
from .tasks import Queue, TaskStatus
from .votes import Ballot, Decision, Proposal, Subject, Vote

# isort: split
from . import sync  # It derives its classes from those above.

__all__ = [
    "Agent",
    "AgentInfo",
    "AgentRef",
    "Agents",
    "AlreadyExistsError",
    "Answer",
    "Approval",
    "ArchiveUnavailableError",
    "Auction",
    "AuctionResult",
    "AuctionState",
    "AuctionSummary",
    "Ballot",
    "Barrier",
    "BarrierBrokenError",
    "BarrierStatus",
    "Change",
    "ConflictError",
    "Decision",
    "Delay",
    "Entry",
    "Flow",
    "GrantLostError",
    "HandlerFailedError",
    "InvalidArgumentError",
    "LimitExceededError",
    "Lock",
    "Map",
    "Mesh",
    "Method",
    "NoMatchError",
    "NoQuorumError",
    "NonRetryableError",
    "NotDeliveredError",
    "NotFoundError",
    "NotPermittedError",
    "OutOfRangeError",
    "Passage",
    "PayloadTooLargeError",
    "Proposal",
    "Queue",
    "QuorateError",
    "RateLimit",
    "RateLimitedError",
    "RejectedError",
    "RemoteError",
    "Run",
    "RunStatus",
    "StoppedError",
    "Stream",
    "StreamEntry",
    "StreamInfo",
    "Streams",
    "Subject",
    "TaskStatus",
    "TimedOutError",
    "UnknownOutcomeError",
    "UnsupportedValueError",
    "Variable",
    "Vote",
    "Wait",
    "Work",
    "WorkflowFailedError",
    "Workflows",
    "connect",
    "current",
    "durable",
    "sync",
]
