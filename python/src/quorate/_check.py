"""The process of `quorate check app.py`. It serves the files' definitions to a node that only replays."""

import asyncio
import importlib
import logging
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from types import FunctionType

from . import Mesh, connect
from ._definition import Definition, _own_definition
from ._values import loads
from .serving._defining import agent
from .serving._serving import key_of
from .serving._state import State


def _import(file: Path) -> None:
    """Import a file under the name that it has in its package, so that its relative imports work."""
    root = next(folder for folder in file.parents if not (folder / "__init__.py").exists())
    sys.path.insert(0, str(root))
    importlib.import_module(".".join(file.relative_to(root).with_suffix("").parts).removesuffix(".__init__"))


def _definitions() -> Iterator[Definition]:
    for module in list(sys.modules.values()):
        for value in list(getattr(module, "__dict__", {}).values()):
            if type(value) is Mesh:
                yield from value._definitions.values()
            elif issubclass(type(value), FunctionType | type) and (definition := _own_definition(value)):
                yield definition


async def _serve(opener: str, definitions: list[Definition], ready: int) -> None:
    kinds = {one.name: one for one in definitions if one.kind}

    async def problem_of(kind: str, agent: str, state: str) -> str | None:
        try:
            State(agent, loads(state), kinds[kind])
        except Exception as error:  # `migrate` may raise anything.
            return f"{type(error).__name__}: {error}"
        return None

    async with connect() as mesh:
        for definition in definitions:
            mesh._definitions.setdefault(key_of(definition), definition)
        mesh.host(agent(opener)(problem_of))
        async with mesh.serving(drain_timeout=0):
            os.write(ready, b"ready\n")
            await asyncio.to_thread(sys.stdin.read)  # It ends with the command.


def main(opener: str, *files: str) -> None:
    # What the application prints must not be taken for the word to the command.
    ready = os.dup(1)
    os.dup2(2, 1)
    for file in files:
        _import(Path(file).resolve())
    found = {id(one.offer): one for one in _definitions() if one.offer["type"] in ("kind", "workflow")}
    if not found:
        sys.exit("Nothing to check: define it at the top level of a module, with @quorate.workflow or @quorate.agent.")
    logging.getLogger("quorate").setLevel(logging.CRITICAL)  # No real run fails here, and the report has the errors.
    asyncio.run(_serve(opener, [*found.values()], ready))


if __name__ == "__main__":
    main(*sys.argv[1:])
