"""Agents, workflows and task workers in Python (docs/guide/python.md). The node keeps all that must last."""

from ._agents import Agent, bidder, durable, voter
from ._flow import Approval, Flow
from ._handles import FlowVariable, RunLock
from ._link import NonRetryableError
from ._serving import Serving
from ._work import Work, current

__all__ = [
    "Agent",
    "Approval",
    "Flow",
    "FlowVariable",
    "NonRetryableError",
    "RunLock",
    "Serving",
    "Work",
    "bidder",
    "current",
    "durable",
    "voter",
]
