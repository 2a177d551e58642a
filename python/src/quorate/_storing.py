"""Checks a value before it is stored, since its reader can no longer mend it."""

import dataclasses
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Mapping
from enum import Enum
from numbers import Number
from typing import Any

from ._hints import Hinted, is_array
from ._parts import ATOMS, ROWS, declared_fields, is_model, is_record, parts_of
from ._types import Unresolved, convert, invalid
from ._values import Exact, Refusal, dumps, loads, with_types
from .errors import InvalidArgumentError


def check_storable(value: object, annotation: Any, name: str) -> None:
    """Raise `INVALID_ARGUMENT` unless the annotation reads the value back with its classes."""
    if annotation is Any:
        return
    restored = convert(loads(dumps(value)), annotation, name)
    value = value.value if isinstance(value, Exact) else value
    if annotation is Unresolved:
        _check(_same, value, restored, name, ", since its type cannot be found outside of TYPE_CHECKING")
    else:
        _check(_same_classes, value, restored, name)


def lossless(value: object, annotation: Any, name: str) -> object:
    """Return a form of the value that the annotation reads back exactly, or raise `INVALID_ARGUMENT`."""
    restored = convert(loads(dumps(value)), annotation, name)
    try:
        check_same(value, restored, name)
    except InvalidArgumentError:
        typed = with_types(value, restored)
        check_same(value, convert(loads(dumps(typed)), annotation, name), name)
        return typed
    return value


def check_classes(value: object, restored: object, name: str) -> None:
    """Raise `INVALID_ARGUMENT` if a record has become one of another class."""
    _check(_same_classes, value, restored, name)


def check_same(value: object, restored: object, name: str) -> None:
    """Raise `INVALID_ARGUMENT` unless all parts are equal, and of the same types. Numbers need only be equal."""
    _check(_same, value, restored, name)


def _check(compare: Callable[[Any, Any], None], value: object, restored: object, name: str, why: str = "") -> None:
    try:
        compare(value, restored)
    except Refusal as refusal:
        refusal.args = (f"{refusal}{why}",)
        raise invalid(refusal, name) from None


def _class_of(record: object) -> type:
    """To pydantic, `Page[int]` is a subclass of `Page`."""
    return next(kind for kind in type(record).__mro__ if "[" not in kind.__name__ and not issubclass(kind, Hinted))


def _pairs(value: Any, other: Any) -> Iterable[tuple[Any, Any, Any]]:
    """Return each place in two forms of a collection, with what they have there."""
    if isinstance(value, Mapping) and isinstance(other, Mapping):
        if value.keys() == other.keys():
            return ((key, part, other[key]) for key, part in value.items())
        return zip(value, value.values(), other.values(), strict=False)  # The keys were converted.
    if isinstance(value, ROWS) and isinstance(other, ROWS):
        return zip(range(len(value)), value, other, strict=False)
    return ()


def _same_classes(value: Any, restored: Any) -> None:
    parts = _pairs(value, restored)
    fields = declared_fields(type(value))
    if fields is not None and declared_fields(type(restored)) is not None:
        if _class_of(_normal(value)) is not _class_of(_normal(restored)):
            raise Refusal(
                f"is of the class {type(value).__name__}, but would be read as {type(restored).__name__}. "
                "A union must name each class, and these must differ in a field, such as a Literal"
            )
        parts = ((name, getattr(value, name, None), getattr(restored, name, None)) for name in fields)
    for place, part, other in parts:
        try:
            _same_classes(part, other)
        except Refusal as refusal:
            raise refusal.at(place) from None


def _same(value: Any, restored: Any) -> None:
    if type(value) in ATOMS and type(value) is type(restored) and value == restored:
        return
    value, restored = _normal(value), _normal(restored)
    are_numbers = isinstance(value, Number) and isinstance(restored, Number) and not isinstance(value, Enum)
    if not are_numbers and _class_of(value) is not _class_of(restored):
        raise Refusal(f"is of the type {type(value).__name__}, but would be read as {type(restored).__name__}")
    if isinstance(value, (dict, set, frozenset, *ROWS)) or is_record(value):
        _same_parts(_contents(value), _contents(restored))
    elif is_array(value):
        _same_parts(*({"dtype": str(one.dtype), "shape": one.shape} for one in (value, restored)))
        if value.tobytes() != restored.tobytes():
            _same(value.tolist(), restored.tolist())
    elif value != restored and repr(value) != repr(restored):  # NaN is not equal to itself.
        raise Refusal("would be read as another value")  # Not quoted, since callers see the error.
    _same_parts(_traits(value), _traits(restored))


def _same_parts(parts: dict[Any, Any], others: dict[Any, Any]) -> None:
    places = {place: place for place in others}
    for place, part in parts.items():
        try:
            if place not in places:
                raise Refusal("would be missing when it is read")
            _same(place, places.pop(place))
            _same(part, others[place])
        except Refusal as refusal:
            raise refusal.at(place) from None
    if places:
        raise Refusal("would be added when it is read").at(next(iter(places)))


def _normal(value: Any) -> Any:
    """Return what stands for a value in its own library. Pydantic AI reads each picture as a `BinaryImage`."""
    package = type(value).__module__.partition(".")[0]
    if package == "pydantic_ai" and type(value).__name__ == "BinaryContent":
        return value.narrow_type(value)
    return value.item() if package == "numpy" and not hasattr(value, "__array_finalize__") else value


def _contents(value: Any) -> dict[Any, Any]:
    if isinstance(value, set | frozenset):
        return dict.fromkeys(value)
    if is_model(value):
        return parts_of(value) | (value.__pydantic_private__ or {})
    if not is_record(value):
        return parts_of(value)
    # An attribute that is not a field is not stored. Private ones and cached properties are taken for caches.
    kind, attributes = type(value), getattr(value, "__dict__", {})
    own = {at: one for at, one in attributes.items() if at[0] != "_" and not hasattr(getattr(kind, at, 0), "__get__")}
    return own | parts_of(value)


def _traits(value: Any) -> dict[str, Any]:
    """Return what `==` overlooks, but later code would notice."""
    if isinstance(value, deque):
        return {"maxlen": value.maxlen}
    if isinstance(value, defaultdict):
        make = value.default_factory
        # A lambda comes back as the class in the annotation, which is as good if both make the same.
        return {"default_factory": make if make is None or declared_fields(make) is not None else make()}
    if is_model(value):
        return {"model_fields_set": " ".join(sorted(value.model_fields_set & type(value).model_fields.keys()))}
    return {}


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
    is_empty = isinstance(default, (*ROWS, dict, set, frozenset)) and not default
    return factory not in (None, dataclasses.MISSING) and not is_empty
