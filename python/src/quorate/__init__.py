"""Call and host the agents, tasks and workflows of a Quorate mesh. Begin with `connect`."""

from .agents import AgentInfo, AgentRef, Agents, Answer, Method
from .errors import (
    AlreadyExistsError,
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
from .runs import Run, RunStatus, Wait, Workflows
from .settings import RateLimit, Variable
from .streams import Stream, StreamEntry, StreamInfo, Streams
from .tasks import Queue, TaskStatus

# isort: split
from . import sync  # It derives its classes from those above.

__all__ = [
    "AgentInfo",
    "AgentRef",
    "Agents",
    "AlreadyExistsError",
    "Answer",
    "Change",
    "ConflictError",
    "Entry",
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
    "NotDeliveredError",
    "NotFoundError",
    "NotPermittedError",
    "OutOfRangeError",
    "PayloadTooLargeError",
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
    "TaskStatus",
    "TimedOutError",
    "UnknownOutcomeError",
    "UnsupportedValueError",
    "Variable",
    "Wait",
    "WorkflowFailedError",
    "Workflows",
    "connect",
    "sync",
]
