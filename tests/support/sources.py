"""The syntax trees of the product's modules, which are parsed once for all tests of a process."""

import ast
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path


@cache
def tree_of(path: Path) -> ast.Module:
    return ast.parse(path.read_text())


def statements(nodes: Iterable[ast.AST]) -> Iterator[ast.AST]:
    """Yields the nodes and all statements inside them. Unlike ast.walk() it skips expressions, which are most nodes."""
    for node in nodes:
        yield node
        for field in ("body", "orelse", "finalbody", "handlers", "cases"):
            yield from statements(getattr(node, field, ()))
