"""Checks a value before it is stored, since its reader can no longer mend it."""

import dataclasses
from collections import deque
from collections.abc import Iterable, Mapping
from typing import Any

from ._types import convert, declared_fields, invalid
from ._values import Exact, Refusal, dumps, loads

_ROWS = (list, tuple, deque)


def check_storable(value: object, annotation: Any, name: str) -> None:
    """Raise `INVALID_ARGUMENT` unless the annotation reads the value back, with the classes that it has now."""
    if annotation is Any:
        return
    restored = convert(loads(dumps(value)), annotation, name)
    try:
        _compare(value.value if isinstance(value, Exact) else value, restored)
    except Refusal as refusal:
        raise invalid(refusal, name) from None


def _class_of(record: object) -> type:
    """To pydantic, `Page[int]` is a subclass of `Page`."""
    return next(kind for kind in type(record).__mro__ if "[" not in kind.__name__)


def _pairs(value: Any, other: Any) -> Iterable[tuple[Any, Any, Any]]:
    """Return each place in two forms of a collection, with what they have there."""
    if isinstance(value, Mapping) and isinstance(other, Mapping):
        if value.keys() == other.keys():
            return ((key, part, other[key]) for key, part in value.items())
        return zip(value, value.values(), other.values(), strict=False)  # The keys were converted.
    if isinstance(value, _ROWS) and isinstance(other, _ROWS):
        return zip(range(len(value)), value, other, strict=False)
    return ()


def _compare(value: Any, restored: Any) -> None:
    parts = _pairs(value, restored)
    fields = declared_fields(type(value))
    if fields is not None and declared_fields(type(restored)) is not None:
        if _class_of(value) is not _class_of(restored):
            raise Refusal(
                f"is of the class {type(value).__name__}, but would be read as {type(restored).__name__}. "
                "A union must name each class, and these must differ in a field, such as a Literal"
            )
        parts = ((name, getattr(value, name, None), getattr(restored, name, None)) for name in fields)
    for place, part, other in parts:
        try:
            _compare(part, other)
        except Refusal as refusal:
            raise refusal.at(place) from None


def has_made_defaults(value: Any, stored: Any) -> bool:
    """Whether a `default_factory` has added to what was stored, so that the next reading may differ."""
    fields = declared_fields(type(value))
    if fields is None or not isinstance(stored, dict):
        return any(has_made_defaults(part, other) for _, part, other in _pairs(value, stored))
    return any(
        has_made_defaults(getattr(value, name), stored[name])
        if name in stored
        else _is_made(getattr(value, name), field)
        for name, field in fields.items()
        if not getattr(field, "exclude", False)
    )


def _is_made(default: Any, field: Any) -> bool:
    factory = field.default_factory
    if factory is type(default) and declared_fields(factory) is not None:
        return has_made_defaults(default, {})
    is_empty = isinstance(default, (*_ROWS, dict, set, frozenset)) and not default
    return factory not in (None, dataclasses.MISSING) and not is_empty
