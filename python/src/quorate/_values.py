"""Values in their JSON form (docs/protocol/values.md).

Each value travels as what is natural in TypeScript. What that would lose is in a *note*, which
nodes keep out of sight: that a list is a set, which numbers in it are floats, the zone of a time.
A bare whole float has nothing to carry a note; see `Exact`. What only an annotation or a state
restores is in a *hint*; see `_hints`.
"""

from __future__ import annotations

import dataclasses
import json
import math
import re
import sys
from base64 import b64decode, b64encode
from collections import deque
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from inspect import isawaitable
from pathlib import Path, PurePath
from typing import Any, NamedTuple
from uuid import UUID
from zoneinfo import ZoneInfo

from ._hints import hint_of, hinted, packed
from ._models import dumped
from ._parts import UnknownFields
from .errors import QuorateError, RemoteError, UnsupportedValueError, from_thrown

_NOTE, _VALUE, _EXACT = "quorate.note", "quorate.value", "quorate.python"
_ORDER, _HINT = "quorate.order", "quorate.hint"
_SAFE = 2**53 - 1
_TOO_LONG = 10**10_000
# The node checks the 64 levels of a value. This ends cycles, and leaves room for a frame.
_MAX_DEPTH = 72
_HALF = re.compile("[\ud800-\udfff]")
_HALVES = re.compile("[\ud800-\udbff][\udc00-\udfff]")
_DURATION = re.compile(r"(-?)PT(\d+(?:\.\d+)?)S")
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND, _MICROSECOND = timedelta(milliseconds=1), timedelta(microseconds=1)
_COLLECTIONS: dict[str, Any] = {"tuple": tuple, "set": set, "frozenset": frozenset}


def _duration(text: str) -> timedelta:
    match = _DURATION.fullmatch(text)
    if match is None:
        raise ValueError(text)
    return int(Decimal(match[1] + match[2]) * 10**6) * _MICROSECOND


TEXTS: dict[type, Callable[[str], Any]] = {
    UUID: UUID,
    Decimal: Decimal,
    Path: Path,
    PurePath: PurePath,
    date: date.fromisoformat,
    time: time.fromisoformat,
    timedelta: _duration,
}
"""The types that travel as text, and how to read them."""
_EXACTS = {kind.__name__: read for kind, read in {**TEXTS, float: float}.items()}


@dataclasses.dataclass(frozen=True, slots=True)
class Exact:
    """Wraps a value that only Python reads, such as the result of a step.

    `loads` returns the value itself, with a bare float and the `TEXTS` intact.
    """

    value: object


@dataclasses.dataclass(frozen=True, slots=True)
class Whole:
    """Wraps a state, which is written with its unknown fields. Those `at_top` stay even if it is a new object."""

    value: object
    unknown: UnknownFields
    at_top: dict[str, Any]


class _Mode(NamedTuple):
    is_exact: bool = False
    unknown: UnknownFields | None = None


_PLAIN, _EXACTLY = _Mode(), _Mode(is_exact=True)


@dataclasses.dataclass(frozen=True, slots=True)
class Foreign:
    """What Python has no value for, such as an invalid Date. It is sent on as it came."""

    json: Any


class Refusal(Exception):
    """Collects the path to a bad part of a value while it unwinds."""

    path = ""

    def at(self, *places: object) -> Refusal:
        for place in reversed(places):
            is_name = isinstance(place, str) and place.isidentifier()
            self.path = (f".{place}" if is_name else f"[{place!r:.64}]") + self.path
        return self

    @property
    def where(self) -> str:
        return self.path.removeprefix(".")[:200]


_encode = json.JSONEncoder(ensure_ascii=False, check_circular=False, separators=(",", ":")).encode


def dumps(value: object) -> str:
    """Write a value. Raises `UNSUPPORTED_VALUE`, which names the field."""
    try:
        text = _encode(_lower(value, 0, _PLAIN))
        if text.isascii() or not _HALF.search(text):
            return text
        if _HALVES.search(text):
            raise Refusal(
                "has two surrogates in a row, which would arrive as one character. "
                "Join them with text.encode('utf-16', 'surrogatepass').decode('utf-16')"
            )
    except Refusal as refusal:
        message = f"This value cannot be sent or stored: {refusal.where or 'it'} {refusal}."
        raise UnsupportedValueError(message, {"path": refusal.where}) from None
    return text.encode(errors="backslashreplace").decode()


def ordered(value: object, shared: Container[str] = ()) -> Foreign:
    """Return a value that only Python reads, with the order of its keys: JavaScript sorts those like '12'.

    Other languages would see that as one more key, so the fields in `shared` go without it.
    """
    plain = json.loads(dumps(value))
    _add_order(plain, shared)
    return Foreign(plain)


def _add_order(part: Any, shared: Container[str] = ()) -> None:
    if type(part) is list:
        for item in part:
            _add_order(item)
    elif type(part) is dict and _is_hinted(part):
        _add_order(part[_VALUE], shared)
    elif type(part) is dict:
        for name, item in part.items():
            if name not in shared:
                _add_order(item)
        if len(part) > 1 and any(map(str.isdecimal, part)):
            part[_ORDER] = [name for name in part if name != _NOTE]


def with_types(value: object, restored: object, shared: Container[str] = ()) -> Foreign:
    """Return a value that is `Exact` where its annotation is too vague, as for a UUID in a field of the type `Any`.

    `restored` is what the annotation has made of its plain form. The other parts stay plain for other languages, and
    so do the fields in `shared`.
    """

    def merged(plain: Any, exact: Any, read: Any, shared: Container[str] = ()) -> Any:
        if exact == read:
            return plain
        if type(plain) is type(exact) is type(read) is list and len(exact) == len(read):
            return list(map(merged, plain, exact, read, strict=False))
        if type(plain) is type(exact) is type(read) is dict and plain.keys() == exact.keys():
            inner = shared if _is_hinted(plain) else ()
            return {
                at: one if at in shared else merged(one, exact[at], read.get(at), inner) for at, one in plain.items()
            }
        return exact

    plain, exact, read = (json.loads(dumps(form)) for form in (value, Exact(value), Exact(restored)))
    return Foreign(merged(plain, exact, read, shared))


def has_types(part: Any) -> bool:
    """Tell whether `loads` has returned one of the `TEXTS`, which only `Exact` keeps."""
    if isinstance(part, dict):
        return any(map(has_types, part.values())) or any(type(key) is not str and has_types(key) for key in part)
    return any(map(has_types, part)) if isinstance(part, (list, tuple, set, frozenset)) else type(part) in TEXTS


def has_hints(text: str) -> bool:
    return f'"{_HINT}":' in text


def without_hints(value: object) -> Foreign:
    """Return a value that the node compares with what release 0.2.0 may have stored."""
    return Foreign(_unhinted(json.loads(dumps(value))))


def strip_hints(text: str) -> str:
    """Return a written value as release 0.2.0 wrote it."""
    return dumps(Foreign(_unhinted(json.loads(text)))) if has_hints(text) else text


def _unhinted(part: Any) -> Any:
    if type(part) is not dict:
        return list(map(_unhinted, part)) if type(part) is list else part
    if not _is_hinted(part):
        return {name: _unhinted(item) for name, item in part.items()}
    is_packed = type(part[_VALUE]) is dict and part[_VALUE].keys() == {"$bytes"}
    return _lower(list(_raise(part)), 0, _PLAIN) if is_packed else _unhinted(part[_VALUE])


def _is_hinted(fields: dict[str, Any]) -> bool:
    return type(fields.get(_HINT)) is str and len(fields) == 2 and _VALUE in fields


def check_pydantic() -> None:
    version = getattr(sys.modules.get("pydantic"), "VERSION", None)
    if version and [int(number) for number in re.findall(r"\d+", version)[:2]] < [2, 11]:
        raise ImportError(f"Quorate needs pydantic 2.11 or newer, but found {version}. Run: pip install -U pydantic")


def _lower(value: Any, depth: int, mode: _Mode) -> Any:
    kind = type(value)
    if kind is str or kind is bool or value is None:
        return value
    if kind is int:
        if -_SAFE <= value <= _SAFE:
            return value
        if abs(value) >= _TOO_LONG:
            raise Refusal("has more than 10,000 digits. Send its to_bytes()")
        return {"$bigint": str(Decimal(value))}  # str(int) stops at 4,300 digits.
    if kind is float:
        return value if math.isfinite(value) else {"$number": _encode(value)}
    if depth > _MAX_DEPTH:
        raise Refusal("nests deeper than 64 levels, or contains itself. Flatten it")
    if kind is dict:
        return _lower_dict(value, depth, mode)
    if kind is list or kind is tuple or kind is set or kind is frozenset:
        items = _lower_all(enumerate(value), depth, mode)
        if kind is set or kind is frozenset:
            # The order of a set differs between processes, and equal inputs must look equal.
            items.sort(key=lambda item: (0, item) if type(item) is int else (1, _encode(item)))
        return _noted(items, None if kind is list else kind.__name__, _floats(enumerate(items)))
    return _lower_instance(value, depth, mode)


def _lower_all(parts: Iterable[tuple[Any, Any]], depth: int, mode: _Mode) -> list[Any]:
    items = []
    for place, part in parts:
        try:
            items.append(part if type(part) is str else _lower(part, depth + 1, mode))
        except Refusal as refusal:
            raise refusal.at(place) from None
    return items


def _floats(parts: Iterable[tuple[Any, Any]]) -> list[Any]:
    return [place for place, part in parts if type(part) is float and part.is_integer()]


def _noted(plain: Any, kind: str | None, floats: list[Any]) -> Any:
    note: dict[str, Any] = {"type": kind} if kind else {}
    if floats:
        note["floats"] = floats
    return {_VALUE: plain, _NOTE: note} if note else plain


def _is_list_of(kinds: Container[type], items: Any) -> bool:
    return type(items) is list and bool(items) and all(type(item) in kinds for item in items)


def _has_note(fields: dict[str, Any]) -> bool:
    """Tell the note of a dict from the application's own field of that name."""
    note = fields.get(_NOTE)
    return type(note) is dict and len(note) == 1 and _is_list_of([str], note.get("floats"))


def _is_wrapper(fields: dict[str, Any]) -> bool:
    """Tell whether the fields are a list, a map or a time, and a note that fits it."""
    plain, note = fields.get(_VALUE), fields.get(_NOTE)
    if len(fields) != 2 or type(note) is not dict or not note:
        return False
    tags = list(plain) if type(plain) is dict else []
    fits = {
        "time": tags == ["$date"] and type(note.get("time")) is str,
        "type": type(plain) is list and note.get("type") in list(_COLLECTIONS),
        "floats": (type(plain) is list or tags == ["$map"]) and _is_list_of([int, float], note.get("floats")),
    }
    return all(map(fits.get, note))


def _lower_dict(value: dict[Any, Any], depth: int, mode: _Mode) -> Any:
    fields, floats = {}, []
    for name in value:
        if type(name) is not str:
            return _lower_map(value, depth, mode)
    for name, part in value.items():
        if type(part) is not str:
            try:
                part = _lower(part, depth + 1, mode)
            except Refusal as refusal:
                raise refusal.at(name) from None
            if type(part) is float and part.is_integer():
                floats.append(name)
        fields[name] = part
    is_ambiguous = (_NOTE in fields or _VALUE in fields) and (
        floats or _has_note(fields) or _is_wrapper(fields) or _is_hinted(fields)
    )
    if is_ambiguous or _EXACT in fields or _ORDER in fields:
        raise Refusal("has a key that begins with 'quorate.', which is reserved. Rename it")
    if floats:
        fields[_NOTE] = {"floats": sorted(floats)}
    return {"$object": fields} if len(fields) == 1 and name in _TAGS else fields


def _lower_map(value: dict[Any, Any], depth: int, mode: _Mode) -> Any:
    keys = _lower_all(((key, key) for key in value), depth, mode)
    if all(type(key) is str for key in keys) and len(set(keys)) == len(keys):
        return _lower_dict(dict(zip(keys, value.values(), strict=True)), depth, mode)
    if 0 in value and any(repr(key) == "-0.0" for key in keys):
        raise Refusal("has the key -0.0, which a Map of JavaScript cannot hold. Use 0.0")
    pairs = list(zip(keys, _lower_all(value.items(), depth, mode), strict=True))
    return _noted({"$map": pairs}, None, _floats(enumerate(p for pair in pairs for p in pair)))


def _lower_instance(value: Any, depth: int, mode: _Mode) -> Any:
    if isinstance(value, bytes | bytearray | memoryview):
        return {"$bytes": b64encode(bytes(value)).decode()}
    if isinstance(value, Exact):
        inner = _lower(value.value, depth, _EXACTLY)
        return {_EXACT: ["float", repr(inner)]} if _floats([(0, inner)]) else inner
    if isinstance(value, Whole):
        data: Any = value.value
        if value.at_top and isinstance(data := _data_of(data, value.unknown), dict):
            data.update(value.at_top | data)
        return _lower(data, depth, mode._replace(unknown=value.unknown))
    if isinstance(value, Foreign):
        return value.json
    if isinstance(value, datetime):
        return _lower_datetime(value)
    if isinstance(value, BaseException):
        return {"$error": _lower(_thrown(value), depth, _PLAIN)}
    for kind in TEXTS:
        if isinstance(value, kind):
            text = str(value)
            if isinstance(value, timedelta):
                seconds = Decimal(abs(value) // _MICROSECOND) / 10**6
                text = f"{'-' * (value.days < 0)}PT{seconds:f}S"
            return {_EXACT: [kind.__name__, text]} if mode.is_exact else text
    hint = hint_of(value)
    data = _lower((hint and packed(value)) or _data_of(value, mode.unknown), depth, mode)
    return {_HINT: hint, _VALUE: data} if hint else data


def _data_of(value: Any, unknown: UnknownFields | None) -> Any:
    kind = type(value)
    package = kind.__module__.partition(".")[0]
    if isinstance(value, Enum):
        return value.value
    if dataclasses.is_dataclass(kind):
        fields = {field.name: getattr(value, field.name) for field in dataclasses.fields(kind)}
        return fields | unknown.of(value) if unknown else fields
    if hasattr(kind, "model_dump"):
        return dumped(value, unknown)
    if package == "numpy" and hasattr(value, "dtype"):
        # tolist() would turn times into bare integers, and keeps long doubles as they are.
        if value.dtype.kind not in "biufUSOT" or value.dtype.char == "g":
            raise Refusal(f"has the dtype {value.dtype}. Convert it with astype(float) or astype(str)")
        return value.tolist()
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, list | deque):
        return list(value)
    if isinstance(value, str):
        return str.__str__(value)
    for base in (int, float, *_COLLECTIONS.values()):
        if isinstance(value, base):
            return base(value)
    if package == "ipaddress" or hasattr(kind, "unicode_string"):  # The URLs of pydantic.
        return str(value)
    if hasattr(kind, "__fields__"):  # A model of pydantic 1.
        check_pydantic()
    advice = "Send plain data, a dataclass or a pydantic model"
    if isawaitable(value):
        advice = "Await it first"
    elif isinstance(value, Iterator):
        advice = "Make a list of it"
    elif hasattr(kind, "tolist"):
        advice = "Send its tolist()"
    raise Refusal(f"is of the type {kind.__name__}. {advice}")


def _instant(value: datetime) -> datetime:
    """Return what a Date holds. A naive time counts as UTC, so that all machines agree."""
    aware = value.replace(tzinfo=UTC) if value.utcoffset() is None else value
    return _EPOCH + (aware - _EPOCH) // _MILLISECOND * _MILLISECOND


def _lower_datetime(value: datetime) -> Any:
    try:
        plain = {"$date": _instant(value).isoformat(timespec="milliseconds")[:-6] + "Z"}
    except OverflowError:
        raise Refusal("is outside the years 1 to 9999 in UTC. Give it the zone UTC") from None
    text = value.isoformat()
    if isinstance(value.tzinfo, ZoneInfo) and value.tzinfo.key:
        text += f"[{value.tzinfo.key}]"
    is_date = text.endswith("+00:00") and value.microsecond % 1000 == 0
    return plain if is_date else {_VALUE: plain, _NOTE: {"time": text}}


def _thrown(error: BaseException, causes: int = 8) -> dict[str, Any]:
    """Other attributes of an exception may hold credentials."""
    thrown: dict[str, Any] = {"name": type(error).__name__, "message": str(error)}
    if isinstance(error, QuorateError):
        thrown |= {"name": "QuorateError", "data": error.data}
    if isinstance(error, RemoteError):
        thrown = {"name": error.name, "message": error.message, **({"fields": error.fields} if error.fields else {})}
        if error._base:
            thrown["base"] = error._base
    if isinstance(code := getattr(error, "code", None), str):
        thrown["code"] = code
    if error.__cause__ and causes:
        thrown["cause"] = _thrown(error.__cause__, causes - 1)
    return thrown


def _integer(digits: str) -> int | float:
    """Large integers have a tag, so digits beyond the safe range stand for a double."""
    number = int(digits)
    return number if -_SAFE <= number <= _SAFE and digits != "-0" else float(digits)


_decode = json.JSONDecoder(parse_int=_integer).decode


def loads(text: str) -> Any:
    """Read what a node or `dumps` has written."""
    value = _decode(text)
    return _raise(value) if '"$' in text or '"quorate.' in text else value


def _raise(part: Any) -> Any:
    if type(part) is list:
        return [_raise(item) if type(item) in (list, dict) else item for item in part]
    if type(part) is not dict:
        return part
    try:
        if len(part) == 1:
            [(name, content)] = part.items()
            if name in _TAGS:
                return _TAGS[name](content)
        if _HINT in part and _is_hinted(part):
            return hinted(_raise(part[_VALUE]), part[_HINT])
        if _NOTE in part and _is_wrapper(part):
            return _restored(_raise(part[_VALUE]), part[_NOTE])
    except ValueError, TypeError, LookupError, ArithmeticError, AttributeError:
        # Raising would fail the whole frame, whose request is not known yet.
        return Foreign(part)
    return _raise_fields(part)


def _raise_fields(fields: dict[str, Any]) -> dict[str, Any]:
    if type(order := fields.get(_ORDER)) is list:
        fields = {name: None for name in order if type(name) is str and name in fields} | fields
        del fields[_ORDER]
    return {name: _raise(part) for name, part in fields.items() if name != _NOTE or not _has_note(fields)}


def _raise_map(pairs: list[Any]) -> dict[Any, Any]:
    entries = dict(_raise(pairs))
    if len(entries) != len(pairs):
        raise ValueError("Two keys are equal in Python, as True and 1 are.")
    return entries


def _restored(value: Any, note: dict[str, Any]) -> Any:
    """Apply a note, unless TypeScript has changed the value so that it no longer fits."""
    if type(value) is list and note.get("type") in _COLLECTIONS:
        try:
            items = _COLLECTIONS[note["type"]](value)
        except TypeError:  # A set of dataclasses, which are dicts until they are converted.
            return value
        return items if len(items) == len(value) else value
    if type(value) is datetime:
        text, _, zone = note["time"].removesuffix("]").partition("[")
        moment = datetime.fromisoformat(text)
        if _instant(moment) == value:
            return _in_zone(moment, zone) if zone else moment
    return value


def _in_zone(moment: datetime, name: str) -> datetime:
    """Keep the bare offset if this machine lacks the zone, or has other rules for it."""
    try:
        zone = ZoneInfo(name)
    except LookupError, OSError:
        return moment
    zoned = (moment.replace(tzinfo=zone, fold=fold) for fold in (0, 1))
    return next((one for one in zoned if one.utcoffset() == moment.utcoffset()), moment)


_TAGS: dict[str, Callable[[Any], Any]] = {
    "$bytes": b64decode,
    "$date": datetime.fromisoformat,
    "$bigint": lambda digits: int(Decimal(digits)),
    "$number": float,
    "$map": _raise_map,
    "$error": lambda thrown: from_thrown(_raise(thrown)),
    "$object": _raise_fields,
    _EXACT: lambda pair: _EXACTS[pair[0]](pair[1]),
}
