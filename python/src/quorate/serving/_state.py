"""One copy of an agent's state, which knows whether it has changed."""

from collections.abc import Container
from typing import Any

from .._storing import check_storable, has_made_defaults
from .._types import convert
from .._values import Exact, dumps, loads, ordered


class State:
    def __init__(
        self,
        agent: str,
        stored: object,
        annotation: Any,
        published: Container[str],
        *,
        is_durable: bool,
        is_read_only: bool,
    ) -> None:
        self.agent = agent
        self.is_durable = is_durable
        self.is_read_only = is_read_only
        self._annotation = dict if annotation is Any else annotation
        self._published = published
        self.load(stored)
        self.has_made_defaults = has_made_defaults(self.value, stored)

    def load(self, stored: object) -> None:
        self.value, self.has_list_changes = convert(stored, self._annotation, "state"), False
        self.known = self.text()

    @property
    def _sent(self) -> object:
        if self._annotation not in (dict, dict[str, Any]) or not isinstance(self.value, dict):
            return self.value
        # No annotation turns a UUID or whole float back. Each field is wrapped, as the node copies them one by one.
        return Exact({name: part if name in self._published else Exact(part) for name, part in self.value.items()})

    def to_store(self) -> object:
        """Raises if the agent could not load it again."""
        check_storable(self._sent, self._annotation, "state")
        return ordered(self._sent, self._published)

    def text(self) -> str:
        return dumps(self._sent)

    def has_changed(self) -> bool:
        return self.has_list_changes or self.text() != self.known

    def restore(self) -> None:
        self.load(loads(self.known))
