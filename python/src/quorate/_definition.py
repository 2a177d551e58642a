"""What a decorator has found out about an agent, a workflow or a worker. Hosts and callers both read it."""

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any, TypeVar, cast

from ._signature import Signature, result_type

Code = TypeVar("Code", bound=Callable[..., Any])

_MARK = "_quorate_definition"
_DECORATORS = {"agent": "agent", "kind": "agent", "workflow": "workflow", "queue": "worker"}


@dataclass
class Definition:
    offer: dict[str, Any]
    methods: Mapping[str, Signature]
    kind: type | None = None
    state_type: Any = Any
    migrate: Callable[[Any, int], Any] | None = None
    plain_class: type | None = None
    receiver: tuple[object, ...] = ()  # The instance of `plain_class`, once it is hosted.
    is_lenient: bool = False  # It has the rules of `mesh.workflow`.

    @property
    def name(self) -> str:
        return str(self.offer["name"])

    @cached_property
    def actions(self) -> dict[str, Callable[..., Any]]:
        offered = self.offer.get("methods", {})
        return {name: self.methods[name].function for name, method in offered.items() if method["durable"]}

    def serves(self, message: Mapping[str, Any]) -> bool:
        offer = self.offer
        return "version" not in offer or bool(offer["since"] <= message["version"] <= offer["version"])

    def result_type(self, method: str = "") -> Any:
        return result_type(self.methods[method].function)


def marked[Code: Callable[..., Any]](code: Code, definition: Definition) -> Code:
    """A function or class stays itself, so tests can call it, and pickle finds it."""
    if earlier := _own_definition(code):
        raise TypeError(f"{code} is defined as '{earlier.name}' already. For a second name, wrap or subclass it.")
    holder = code if inspect.isfunction(code) or inspect.isclass(code) else partial(code)
    setattr(holder, _MARK, (holder, definition))
    return cast(Code, holder)


def _own_definition(code: object) -> Definition | None:
    # A subclass inherits the mark, and `functools.wraps` copies it.
    holder, definition = getattr(code, _MARK, (None, None))
    return definition if holder is code else None


def definition_of(code: object, decorator: str | None = None) -> Definition:
    definition = _own_definition(code)
    if definition is None or decorator not in (None, _DECORATORS[definition.offer["type"]]):
        wanted = decorator or "agent, @quorate.workflow or @quorate.worker"
        raise TypeError(f"{code!r} is not such a definition. Its topmost decorator must be @quorate.{wanted}.")
    return definition


def name_of(code: object) -> str:
    return code if isinstance(code, str) else definition_of(code).name
