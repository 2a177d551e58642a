"""One copy of an agent's state, which knows whether it has changed."""

from typing import Any

from .._definition import Definition
from .._hints import revived
from .._parts import ATOMS, UnknownFields, is_record, parts_of
from .._storing import check_classes, check_same, has_made_defaults
from .._types import convert
from .._values import Exact, Refusal, Whole, dumps, has_types, loads, ordered, with_types
from ..errors import InvalidArgumentError

_UNMIGRATED = "quorate.unmigrated"


class State:
    def __init__(self, agent: str, stored: Any, definition: Definition, *, is_read_only: bool = False) -> None:
        """Raises if the definition cannot open or migrate what is stored."""
        offer = definition.offer
        self.agent = agent
        self.is_read_only = is_read_only
        self._definition = definition
        self._version = offer.get("stateVersion", 1)
        self._annotation = dict if definition.state_type is Any else definition.state_type
        self._published = [*offer.get("publish", ()), *offer.get("metadata", ())]
        # The node wraps an older state, and puts the defaults of `initial_state` beside it.
        old = stored.get(_UNMIGRATED)
        self._defaults = {name: part for name, part in stored.items() if old and name != _UNMIGRATED}
        if old:
            stored = self._migrated(old["state"], old["from"])
        self._load(stored)
        self.has_made_defaults = has_made_defaults(self.value, stored)

    def _migrated(self, stored: object, version: int) -> object:
        if version == self._version or not self._definition.migrate:
            return stored
        state = self._definition.migrate(revived(stored), version)
        if not isinstance(state, dict) and not is_record(state):
            raise TypeError(f"migrate has returned {type(state).__name__} for '{self.agent}'. Return the new state.")
        return loads(dumps(Exact(self._defaults | state if isinstance(state, dict) else state)))

    def to_journal(self) -> object:
        return [self._version, self._loaded or self.known]

    def load_journaled(self, entry: Any) -> None:
        """Release 0.2.0 has journaled the state itself."""
        version, stored = (entry[0], loads(entry[1])) if isinstance(entry, list) else (1, entry)
        self._load(self._migrated(stored, version))

    def _load(self, stored: object) -> None:
        self._has_types = has_types(stored)
        self._unknown = UnknownFields()
        self.value = self._read(stored, self._unknown)
        self._unknown_at_top = self._unknown.of(self.value)
        self._records = self._records_now()
        self.known = self.text()
        # `known` has a UUID in an `Any` field as text. Only actions change a state, and each loads its own.
        self._loaded = dumps(self._with_types()) if self._has_types else None

    def _read(self, stored: object, unknown: UnknownFields | None = None) -> Any:
        return convert(stored, self._annotation, "state", unknown or UnknownFields())

    @property
    def _sent(self) -> object:
        if self._annotation not in (dict, dict[str, Any]) or not isinstance(self.value, dict):
            return Whole(self.value, self._unknown, self._unknown_at_top)
        # No annotation turns a UUID or whole float back. Each field is wrapped, as the node copies them one by one.
        return Exact({name: part if name in self._published else Exact(part) for name, part in self.value.items()})

    def _with_types(self) -> object:
        if isinstance(sent := self._sent, Exact):
            return sent
        unknown = UnknownFields()
        woken = self._read(loads(self.text()), unknown)
        return with_types(sent, Whole(woken, unknown, unknown.of(woken)), self._published)

    def to_store(self) -> object:
        """Raises if the agent could not load it again."""
        sent = self._with_types() if self._has_types else self._sent
        woken = self._read(loads(dumps(sent)))
        try:
            check_same(self.value, woken, "state")
        except InvalidArgumentError:
            check_classes(self.value, woken, "state")
            if self._has_types:
                raise
            self._has_types = True
            return self.to_store()
        self._check_unknown()
        return ordered(sent, self._published)

    def _records_now(self) -> dict[tuple[Any, ...], object]:
        """Return the records within the state by their paths, if a dataclass has unknown fields."""
        records = {}
        pending: list[tuple[tuple[Any, ...], object]] = [((), self.value)] if self._unknown.of_dataclasses else []
        while pending:
            path, value = pending.pop()
            if path and is_record(value):
                records[path] = value
            pending += [((*path, at), part) for at, part in parts_of(value).items() if type(part) not in ATOMS]
        return records

    def _check_unknown(self) -> None:
        """A new dataclass in the place of another may be its copy, which must keep the unknown fields, or not."""
        before, now = self._records, self._records_now()
        lasting = set(map(id, before.values())) & set(map(id, now.values()))
        for path, old in before.items():
            is_replaced = type(new := now.get(path)) is type(old) and lasting.isdisjoint([id(old), id(new)])
            if is_replaced and id(old) in self._unknown.of_dataclasses and not self._unknown.of(new):
                where = "state" + Refusal().at(*path).path
                raise InvalidArgumentError(
                    f"{where} was replaced, which would erase what other code has stored in it: "
                    f"{', '.join(self._unknown.of(old))}. Change it in place, or drop those fields in migrate.",
                    {"path": where},
                )
        self._records = now

    def text(self) -> str:
        return dumps(self._sent)

    def has_changed(self) -> bool:
        return self.text() != self.known
