"""How each streamed route continues on another line, so that its loop misses and repeats nothing."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Protocol

from ._values import dumps

Fields = Mapping[str, Any]


class Position(Protocol):
    def is_new(self, item: Fields) -> bool:
        """Note an item, and return whether the loop lacks it."""

    def resume(self) -> Fields:
        """Return the fields of the request that continues."""


class _ByOffset:
    def __init__(self, fields: Fields) -> None:
        self._fields = dict(fields)

    def is_new(self, item: Fields) -> bool:
        self._fields["after"] = item["offset"]
        return True

    def resume(self) -> Fields:
        return self._fields


class _ByVersions:
    def __init__(self, fields: Fields) -> None:
        self._fields = fields
        self._seen = dict(fields.get("seen", {}))

    def is_new(self, item: Fields) -> bool:
        if item["deleted"]:
            self._seen.pop(item["key"], None)
        else:
            self._seen[item["key"]] = item["version"]
        return True

    def resume(self) -> Fields:
        return {**self._fields, "seen": self._seen}


class _ByState:
    """For a route that begins with the present state, which the loop may have already."""

    def __init__(self, part: str | None, fields: Fields) -> None:
        self._part = part
        self._fields = fields
        self._last = ""
        self._is_resumed = False

    def is_new(self, item: Fields) -> bool:
        state = dumps(item.get(self._part) if self._part else item)
        is_new = not self._is_resumed or state != self._last
        self._last, self._is_resumed = state, False
        return is_new

    def resume(self) -> Fields:
        self._is_resumed = True
        return self._fields


POSITIONS: dict[str, Callable[[Fields], Position]] = {
    "streams/read": _ByOffset,
    "map/watch": _ByVersions,
    "agents/watch": partial(_ByState, "state"),
    "variables/watch": partial(_ByState, "value"),
    "workflows/watch": partial(_ByState, None),
    "auction/watch": partial(_ByState, None),
}
