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


WRITE_PATH = (
    "proxy/object_layer/", "proxy/adapter/", "proxy/middleware/objects/", "proxy/middleware/encryption/", "proxy/s3/",
    "jobs/lifecycle/", "jobs/reap/uploads",
    *(f"proxy/server/handlers/object_{name}" for name in ("put", "write", "change")),
    *(f"proxy/server/{name}/" for name in ("write", "consistency", "moves", "policy_types")),
)  # fmt: skip
CLOCK_READERS = {
    "proxy/adapter/store": "the ids of versions and uploads",
    "proxy/adapter/order": "the timestamp of an order",
    "proxy/server/write/timestamps": "the timestamp of a write without an order",
    "proxy/object_layer/events": "the rows of event queues, which are not objects",
    "proxy/adapter/event_details": "the times in events",
    "proxy/object_layer/optional_events": "the times in events",
    "jobs/lifecycle/clock": "it is a clock",
}


def attributes_in(*prefixes):
    """Yields (module, node) for each use of an attribute in the modules with these prefixes."""
    for parts, tree in modules().items():
        if (module := "/".join(parts[1:])).startswith(prefixes):
            yield from ((module, node) for node in ast.walk(tree) if isinstance(node, ast.Attribute))


def test_only_the_store_and_one_module_of_the_proxy_take_timestamps_from_a_clock():
    """Other modules may measure ages with `now().seconds`, as long as they make no timestamp of the result."""
    found = list(attributes_in(*WRITE_PATH))
    ages = {node.value.func for _, node in found if node.attr == "seconds" and isinstance(node.value, ast.Call)}
    reads = [(module, node) for module, node in found if node.attr == "now" and "clock" in ast.unparse(node).lower()]
    readers = {module for module, node in reads if node not in ages}
    readers |= {module for module, node in found if node.attr == "from_seconds"}
    assert "proxy/adapter/store" in readers
    assert readers <= CLOCK_READERS.keys()


def test_only_the_store_reads_the_status_of_a_result():
    assert {
        module
        for module, node in attributes_in("proxy/object_layer/", "proxy/adapter/")
        if node.attr in ("status", "is_success") and getattr(node.value, "attr", "") == "response"
    } == {"proxy/adapter/store"}


def rules_of_the_object_layer():
    """Yields (module, name) for each name or attribute in the object layer, without legacy versioning."""
    for parts, tree in modules().items():
        if (module := "/".join(parts[1:])).startswith("proxy/object_layer/") and module != "proxy/object_layer/legacy":
            for node in ast.walk(tree):
                if isinstance(node, ast.Name | ast.Attribute | ast.arg):
                    yield module, next(getattr(node, each) for each in ("id", "attr", "arg") if hasattr(node, each))


def test_the_environ_ends_in_the_adapter():
    """The rules neither hold an environ, nor build or send a WSGI request. The adapter does that for them."""
    names = list(rules_of_the_object_layer())
    assert len({module for module, _ in names}) > 30
    of_wsgi = {"Request", "call", "forward", "unbound", "redirected", "redirected_to", "at_version", "list_page"}
    assert not {(module, name) for module, name in names if "environ" in name.lower() or name in of_wsgi}
