"""Agents, workflows and task workers in Python (docs/guide/python.md). The node keeps all that must last."""

from ._agents import Agent, action, bidder, durable, query, voter
from ._defining import agent, worker, workflow
from ._flow import Approval, Flow
from ._handles import FlowVariable, RunLock
from ._link import NonRetryableError
from ._messages import Recipient, send, subscribe, unsubscribe
from ._serving import Serving
from ._work import Work, current

__all__ = [
    "Agent",
    "Approval",
    "Flow",
    "FlowVariable",
    "NonRetryableError",
    "Recipient",
    "RunLock",
    "Serving",
    "Work",
    "action",
    "agent",
    "bidder",
    "current",
    "durable",
    "query",
    "send",
    "subscribe",
    "unsubscribe",
    "voter",
    "worker",
    "workflow",
]
