"""How a message becomes the arguments of a handler, and the schema that tells callers so."""

import inspect
from annotationlib import Format, get_annotations
from collections.abc import Callable
from functools import partial
from typing import Any

from ._fields import given
from ._types import Unresolved, annotations_of, convert, schema_of
from .errors import InvalidArgumentError


def parameters_of(function: Callable[..., Any]) -> list[inspect.Parameter]:
    """Unlike `inspect.signature`, this accepts annotations with names that do not exist at run time."""
    return list(inspect.signature(function, annotation_format=Format.FORWARDREF).parameters.values())


def resolved(annotation: Any, function: Any, otherwise: Any = None) -> Any:
    """Resolve one annotation, since others may name what is imported only for type checkers."""
    if annotation is inspect.Parameter.empty:
        return Any
    if isinstance(annotation, type):
        return annotation
    holder = type("<holder>", (), {"__annotations__": {"it": annotation}})
    try:
        return annotations_of(holder, getattr(inspect.unwrap(function), "__globals__", {}))["it"]
    except NameError as error:
        if otherwise:
            return otherwise
        raise TypeError(f"Cannot read an annotation of {function}: {error}. Define that at the top level.") from None


def result_type(function: Any) -> Any:
    while isinstance(function, partial):
        function = function.func
    if not inspect.isroutine(function):
        return Any
    return resolved(get_annotations(function, format=Format.FORWARDREF).get("return", Any), function, Unresolved)


class Signature:
    """One parameter gets the message. Several, or keyword-only ones, get its fields."""

    def __init__(self, function: Callable[..., Any], skip: int = 0) -> None:
        every = parameters_of(function)
        if len(every) < skip:
            raise TypeError(
                f"{function} has too few parameters. Begin with self in a method, then flow in a voter or bidder."
            )
        self.function = function
        inner = inspect.unwrap(function)
        self.streams = inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner)
        parameters = [one for one in every[skip:] if one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)]
        self._hints = {one.name: resolved(one.annotation, function) for one in parameters}
        self._required = [one.name for one in parameters if one.default is one.empty]
        is_whole = len(parameters) == 1 and parameters[0].kind != inspect.Parameter.KEYWORD_ONLY
        self._whole = parameters[0].name if is_whole else None

    def describe(self) -> dict[str, Any]:
        schemas = {name: schema_of(hint) for name, hint in self._hints.items()}
        fields = {"type": "object", "properties": schemas, "required": self._required}
        summary = (inspect.getdoc(self.function) or "").partition("\n\n")[0]
        schema = schemas[self._whole] if self._whole else fields
        return given(description=summary or None, inputSchema=schema, streams=self.streams)

    def bind(self, message: Any, *first: object) -> Callable[[], Any]:
        if not self._hints or (message is None and not self._required):
            return partial(self.function, *first)
        if self._whole:
            return partial(self.function, *first, convert(message, self._hints[self._whole], self._whole))
        if not isinstance(message, dict) or not set(self._required) <= message.keys() <= self._hints.keys():
            names = ", ".join(name if name in self._required else f"optionally {name}" for name in self._hints)
            raise InvalidArgumentError(f"The message does not fit its handler. Send an object with the fields {names}.")
        fields = {name: convert(value, self._hints[name], name) for name, value in message.items()}
        return partial(self.function, *first, **fields)
