"""The package's modules import each other in one direction. Imports in functions and for type checkers count."""

import ast
from collections.abc import Iterator
from graphlib import TopologicalSorter
from importlib.util import resolve_name
from pathlib import Path

SOURCE = Path(__file__).parents[1] / "src"
MODULES = {
    ".".join(path.relative_to(SOURCE).with_suffix("").parts).removesuffix(".__init__"): path
    for path in SOURCE.rglob("*.py")
}


def named_in(path: Path) -> Iterator[str]:
    package = ".".join(path.parent.relative_to(SOURCE).parts)
    for node in ast.walk(ast.parse(path.read_text("utf-8"))):
        if isinstance(node, ast.Import):
            yield from (one.name for one in node.names)
        elif isinstance(node, ast.ImportFrom):
            origin = resolve_name("." * node.level + (node.module or ""), package)
            for one in node.names:
                yield member if (member := f"{origin}.{one.name}") in MODULES else origin


def imported_by(module: str) -> Iterator[str]:
    for name in MODULES.keys() & named_in(MODULES[module]):
        yield name
        # An import from outside a package runs its __init__.py first.
        package = name.rpartition(".")[0]
        if package and not f"{module}.".startswith(f"{package}."):
            yield package


def test_no_module_is_in_a_cycle():
    graph = {module: set(imported_by(module)) for module in MODULES}
    assert "quorate.serving" in graph["quorate.mesh"]
    TopologicalSorter(graph).prepare()  # Its CycleError names the modules.
