"""One copy of an agent's state, which knows whether it has changed."""

from typing import Any

from .._types import convert
from .._values import Exact, dumps, loads


class State:
    def __init__(self, agent: str, stored: object, annotation: Any, *, is_durable: bool) -> None:
        self.agent = agent
        self.is_durable = is_durable
        self.has_list_changes = False
        self.value = convert(stored, annotation, "state")
        self._annotation = annotation
        self.known = self.text()

    @property
    def sent(self) -> object:
        # Without annotations, nothing would turn the text of a UUID back.
        return Exact(self.value) if self._annotation in (Any, dict, dict[str, Any]) else self.value

    def text(self) -> str:
        return dumps(self.sent)

    def has_changed(self) -> bool:
        return self.has_list_changes or self.text() != self.known

    def restore(self) -> None:
        self.value, self.has_list_changes = convert(loads(self.known), self._annotation, "state"), False
