"""Between Python's arguments and the fields of routes."""

import math
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, TypeAlias, TypeVar

from ._types import convert
from .errors import InvalidArgumentError

Duration: TypeAlias = timedelta | float
"""A `timedelta`, or seconds."""

if TYPE_CHECKING:
    import typing_extensions

    T = typing_extensions.TypeVar("T", default=Any)
else:
    T = TypeVar("T")  # Defaults need Python 3.13.


def seconds(duration: Duration) -> float:
    length = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if not isinstance(length, int | float) or not 0 <= length < math.inf:
        raise InvalidArgumentError(f"{duration!r} is not a duration. Give a timedelta or seconds, 0 or more.")
    return length


def milliseconds(duration: Duration | None) -> int | None:
    return None if duration is None else math.ceil(seconds(duration) * 1000)


def moment(since_1970_ms: float) -> datetime:
    return datetime.fromtimestamp(since_1970_ms / 1000, UTC)


def given(**options: object) -> dict[str, Any]:
    """Leave out the options that are None. Not for the user's values, of which None is one."""
    return {name: value for name, value in options.items() if value is not None}


def typed(value: Any, annotation: type[T] | None) -> T:
    result: T = value if annotation is None else convert(value, annotation)
    return result
