"""Describes the public Python names of the objstore that it imports, with their signatures.

This file needs nothing but an importable objstore with its optional packages, so it runs in the environment of any
release. It has produced the files in python/:

    CHECKOUT/.venv/bin/python -P tests/promises/python_api.py

A line that starts with a letter names a module. The indented lines below it are the module's definitions:

    LIMIT                             A constant, or any other value.
    read(path, size=, *, mode=)       A function. `=` marks a parameter that has a default.
    Reader(path)                      A class, with the parameters of its constructor.
    Reader.close()                    A method, without `self`.
    Reader.size                       A field, a property, an attribute of an instance, or a member of an enumeration.
    Source: close read                A protocol, with the members that an implementation has.
"""

from __future__ import annotations

import ast
import dis
import enum
import importlib
import inspect
from collections.abc import Iterator
from functools import cache
from itertools import pairwise
from pathlib import Path
from types import ModuleType

_SPECIAL_METHODS = frozenset(
    f"__{name}__" for name in ("bool", "call", "contains", "enter", "exit", "getitem", "iter", "len", "next", "setitem")
)
"""The methods that a program calls through syntax. They are public in spite of their underscores."""


def is_public(name: str) -> bool:
    return not name.startswith("_") or name in _SPECIAL_METHODS


def describe_module(module: ModuleType) -> Iterator[str]:
    """Yields a line for each public definition, and for each imported name that the module exports explicitly."""
    defined = _defined_names(ast.parse(Path(module.__file__).read_text()).body)
    for name in sorted({*defined, *vars(module).get("__all__", ())}):
        if is_public(name) and name in vars(module):
            yield from describe(name, vars(module)[name], module.__name__)


def describe(name: str, value: object, module: str) -> Iterator[str]:
    """Yields the lines of one definition. An alias of a class from another module gets only its name."""
    if not isinstance(value, type) or value.__module__ != module:
        yield name + (parameters(value) if inspect.isfunction(inspect.unwrap(value)) else "")
        return
    if is_protocol(value):
        yield f"{name}: {' '.join(sorted(members(value)))}".rstrip()
    else:
        yield name + parameters(value)
    for member in sorted(members(value)):
        yield f"{name}.{member}{method_parameters(value, member)}"


def is_protocol(value: object) -> bool:
    return isinstance(value, type) and vars(value).get("_is_protocol", False)


@cache
def members(owner: type) -> frozenset[str]:
    """Returns the public members that a class has from objstore's code, including the attributes of its instances."""
    found = set()
    for base in owner.__mro__:
        if base.__module__.partition(".")[0] == "objstore":
            found |= {*vars(base), *vars(base).get("__annotations__", ()), *getattr(base, "__members__", ())}
            found |= set(_assigned_attributes(base))
    return frozenset(filter(is_public, found))


def parameters(value: object) -> str:
    """Returns the parameters of a function or a constructor as "(a, b=)", or "" if objstore does not define them."""
    if isinstance(value, type):
        if issubclass(value, enum.Enum) or is_protocol(value):
            return ""
        if inspect.isfunction(value.__init__) and value.__init__.__module__ != "typing":
            return signature_text(value.__init__, skipped=1)
        if inspect.isfunction(value.__new__):
            return signature_text(value.__new__, skipped=1)
        return "()" if value.__init__ is object.__init__ and value.__new__ is object.__new__ else ""
    return signature_text(value, skipped=0)


def method_parameters(owner: type, name: str) -> str:
    """Works like parameters() for a method. Returns "" for any other member."""
    found = inspect.getattr_static(owner, name, None)
    function = found.__func__ if isinstance(found, staticmethod | classmethod) else found
    return signature_text(function, skipped=not isinstance(found, staticmethod)) if inspect.isfunction(function) else ""


def signature_text(function: object, skipped: int) -> str:
    """Returns the parameters of a function, except the first `skipped`."""
    listed = list(inspect.signature(function).parameters.values())
    listed = [it for index, it in enumerate(listed) if index >= skipped or it.kind is it.VAR_POSITIONAL]
    bare = [inspect.Parameter(it.name, it.kind, default=it.empty if it.default is it.empty else 0) for it in listed]
    return str(inspect.Signature(bare)).replace("=0", "=")


def _defined_names(statements: list[ast.stmt]) -> Iterator[str]:
    for node in statements:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            yield node.name
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
                names = (each for each in ast.walk(target) if isinstance(each, ast.Name))
                yield from (each.id for each in names if isinstance(each.ctx, ast.Store))
        elif isinstance(node, ast.ImportFrom):
            yield from (each.name for each in node.names if each.asname == each.name)
        elif isinstance(node, ast.If | ast.Try):
            yield from _defined_names(node.body + node.orelse)


def _assigned_attributes(owner: type) -> Iterator[str]:
    """Yields each NAME of a statement `self.NAME = …` in the methods of a class."""
    for method in filter(inspect.isfunction, vars(owner).values()):
        steps = [each for each in dis.get_instructions(inspect.unwrap(method)) if each.opname != "EXTENDED_ARG"]
        for load, store in pairwise(steps):
            # From Python 3.13 on, one instruction can load two variables.
            loaded = load.argval[-1:] if isinstance(load.argval, tuple) else (load.argval,)
            if store.opname == "STORE_ATTR" and loaded == ("self",):
                yield store.argval


def _modules() -> Iterator[ModuleType]:
    top = Path(importlib.import_module("objstore").__file__).parent
    for path in sorted(top.rglob("*.py")):
        parts = [part for part in path.relative_to(top.parent).with_suffix("").parts if part != "__init__"]
        # The definitions in objstore.compatibility are promised by their old names, not by their present ones.
        if all(map(is_public, parts)) and "compatibility" not in parts:
            yield importlib.import_module(".".join(parts))


if __name__ == "__main__":
    for each_module in _modules():
        print(each_module.__name__, *describe_module(each_module), sep="\n ")
