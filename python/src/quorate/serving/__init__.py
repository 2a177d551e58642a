"""Agents, workflows and task workers in Python (docs/guide/python.md). The node keeps all that must last."""

from ._agents import Agent, action, answers, bidder, on_delete, query, voter
from ._allocation import AcceptedAward, Allocation, Award, Bid, UnawardedLot
from ._defining import agent, worker, workflow
from ._flow import Approval, Flow
from ._handles import FlowVariable, RunLock
from ._link import NonRetryableError, PublicError
from ._messages import Recipient, send, subscribe, unsubscribe
from ._rounds import AskedRound, Round, Seal
from ._serving import Serving
from ._work import Work, current

__all__ = [
    "AcceptedAward",
    "Agent",
    "Allocation",
    "Approval",
    "AskedRound",
    "Award",
    "Bid",
    "Flow",
    "FlowVariable",
    "NonRetryableError",
    "PublicError",
    "Recipient",
    "Round",
    "RunLock",
    "Seal",
    "Serving",
    "UnawardedLot",
    "Work",
    "action",
    "agent",
    "answers",
    "bidder",
    "current",
    "on_delete",
    "query",
    "send",
    "subscribe",
    "unsubscribe",
    "voter",
    "worker",
    "workflow",
]
