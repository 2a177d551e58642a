"""Agents, workflows and task workers in Python (docs/guide/python.md). The node keeps all that must last."""

from ._agents import Agent, durable
from ._flow import Approval, Flow
from ._link import NonRetryableError
from ._serving import Serving
from ._work import Work, current

__all__ = ["Agent", "Approval", "Flow", "NonRetryableError", "Serving", "Work", "current", "durable"]
