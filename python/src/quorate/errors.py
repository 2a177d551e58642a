"""The exceptions. Each has a `code` of docs/reference/errors.md, and the usual codes have a class."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any


class QuorateError(Exception):
    """An expected failure, with a stable `code`, and details in `data`."""

    code: str = "INTERNAL"

    def __init__(self, message: str, data: Mapping[str, Any] | None = None) -> None:
        super().__init__(message)
        self.data = dict(data or {})

    @property
    def reason(self) -> str | None:
        """Tells the causes of one code apart."""
        return self.data.get("reason")

    @property
    def retry_after(self) -> timedelta | None:
        """How long to wait before another attempt, if that is known."""
        wait = self.data.get("retryAfterMs")
        return None if wait is None else timedelta(milliseconds=wait)


class RemoteError(Exception):
    """What code in another process has raised. `name` is its class there."""

    _base: str | None = None

    def __init__(self, name: str, message: str, code: object = None, fields: Mapping[str, Any] | None = None) -> None:
        super().__init__(name, message)
        self.name = name
        self.message = message
        self.code = code
        self.fields = dict(fields or {})

    def __str__(self) -> str:
        return f"{self.name}: {self.message}"


class InvalidArgumentError(QuorateError, ValueError):
    """An argument is not valid."""

    code = "INVALID_ARGUMENT"


class UnsupportedValueError(QuorateError, TypeError):
    """The value cannot travel."""

    code = "UNSUPPORTED_VALUE"


class PayloadTooLargeError(QuorateError):
    """The request or value is above its limit."""

    code = "PAYLOAD_TOO_LARGE"


class StoppedError(QuorateError):
    """The connection is closed, or the node has stopped."""

    code = "STOPPED"


class NoMatchError(QuorateError):
    """No agent matches the criteria."""

    code = "NO_MATCH"


class LimitExceededError(QuorateError):
    """The mesh has reached a limit, such as its quota."""

    code = "LIMIT_EXCEEDED"


class NotDeliveredError(QuorateError):
    """The request has not arrived, so it is safe to repeat."""

    code = "NOT_DELIVERED"


class RejectedError(QuorateError):
    """The agent did not take the message."""

    code = "REJECTED"


class UnknownOutcomeError(QuorateError):
    """No answer came, and the request may have had its effect."""

    code = "UNKNOWN_OUTCOME"


class HandlerFailedError(QuorateError):
    """An agent or task has raised an error, which is the `__cause__`."""

    code = "HANDLER_FAILED"


class WorkflowFailedError(QuorateError):
    """The run has failed, or was cancelled."""

    code = "WORKFLOW_FAILED"


class NoQuorumError(QuorateError):
    """Too few validators answer. Nothing has changed."""

    code = "NO_QUORUM"


class ArchiveUnavailableError(QuorateError):
    """The value is kept in the archive, which cannot be read now."""

    code = "ARCHIVE_UNAVAILABLE"


class NotFoundError(QuorateError, LookupError):
    """There is no such thing."""

    code = "NOT_FOUND"


class AlreadyExistsError(QuorateError):
    """The id or key is in use with another input."""

    code = "ALREADY_EXISTS"


class NotPermittedError(QuorateError):
    """The token is refused, or does not grant this."""

    code = "NOT_PERMITTED"


class TimedOutError(QuorateError, TimeoutError):
    """The deadline has passed."""

    code = "TIMED_OUT"


class GrantLostError(QuorateError):
    """The lock or task is no longer yours."""

    code = "GRANT_LOST"


class BarrierBrokenError(QuorateError):
    """A generation of a barrier has ended without opening."""

    code = "BARRIER_BROKEN"


class ConflictError(QuorateError):
    """The value has changed since you read it."""

    code = "CONFLICT"


class OutOfRangeError(QuorateError):
    """The variable does not allow the value, or the stream no longer has the offset."""

    code = "OUT_OF_RANGE"


class RateLimitedError(QuorateError):
    """A limit is used up. See `retry_after`."""

    code = "RATE_LIMITED"


_BY_CODE = {kind.code: kind for kind in QuorateError.__subclasses__()}


def from_code(code: str, message: str, data: Mapping[str, Any] | None = None) -> QuorateError:
    """Return an exception of the class that has this code."""
    error = _BY_CODE.get(code, QuorateError)(message, data)
    error.code = code
    return error


def from_problem(problem: Mapping[str, Any]) -> QuorateError:
    """Return the exception for the `error` of a frame."""
    code = "HANDLER_FAILED" if problem["code"] == "INTERNAL" else problem["code"]
    error = from_code(code, problem["detail"], problem.get("data"))
    error.__cause__ = from_thrown(problem["cause"]) if problem.get("cause") else None
    return error


def from_thrown(thrown: Mapping[str, Any]) -> Exception:
    """Return the exception for an error that has travelled, with its causes."""
    error: Exception
    if thrown["name"] == "QuorateError" and thrown.get("code"):
        error = from_code(thrown["code"], thrown["message"], thrown.get("data"))
    else:
        error = RemoteError(thrown["name"], thrown["message"], thrown.get("code"), thrown.get("fields"))
        error._base = thrown.get("base")
    error.__cause__ = from_thrown(thrown["cause"]) if thrown.get("cause") else None
    return error
