"""Rules that keep the source tree easy to search and its folders easy to read. They are checked on the syntax trees."""

import ast
from collections import defaultdict
from functools import cache
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

import pytest

from tests.support.sources import statements, tree_of

ROOT = Path(__file__).parents[2]


@cache
def modules():
    """Returns the syntax tree of each module, by the parts of its path."""
    paths = sorted((ROOT / "objstore").rglob("*.py"))
    assert paths
    return {path.relative_to(ROOT).with_suffix("").parts: tree_of(path) for path in paths}


def imported_modules(tree):
    for node in statements([tree]):
        if isinstance(node, ast.ImportFrom):
            package = tuple(node.module.split("."))
            for alias in node.names:
                yield next((each for each in [(*package, alias.name), package] if each in modules()), None)


def test_each_public_class_name_is_defined_once():
    places = defaultdict(list)
    for parts, tree in modules().items():
        for node in tree.body:
            if isinstance(node, ast.ClassDef) and not node.name.startswith("_"):
                places[node.name].append("/".join(parts))
    assert not {name: found for name, found in places.items() if len(found) > 1}


@pytest.mark.parametrize("of_folders", [False, True], ids=["modules", "sibling folders"])
def test_imports_form_no_cycle(of_folders):
    graph = defaultdict(set)
    for source, tree in modules().items():
        for target in filter(None, imported_modules(tree)):
            depth = next(
                (index for index, pair in enumerate(zip(source, target, strict=False)) if len(set(pair)) > 1), 0
            )
            if not of_folders:
                graph["/".join(source)].add("/".join(target))
            elif depth < min(len(source), len(target)) - 1:
                graph["/".join(source[: depth + 1])].add("/".join(target[: depth + 1]))
    assert graph
    try:
        TopologicalSorter(graph).prepare()
    except CycleError as error:
        pytest.fail(f"these import each other: {error.args[1]}")
