"""Describes Python names with their signatures, in the format of the files in python/.

A line that starts with a letter names a module. The indented lines below it are the module's definitions:

    LIMIT                             A constant, or any other value.
    read(path, size=, *, mode=)       A function. `=` marks a parameter that has a default.
    Reader(path)                      A class, with the parameters of its constructor.
    Reader.close()                    A method, without `self`.
    Reader.size                       A field, a property, an attribute of an instance, or a member of an enumeration.
    Source: close read                A protocol, with the members that an implementation has.
"""

import dis
import enum
import inspect
from annotationlib import Format, get_annotations
from collections.abc import Iterator
from functools import cache
from itertools import pairwise

_SPECIAL_METHODS = frozenset(
    f"__{name}__" for name in ("bool", "call", "contains", "enter", "exit", "getitem", "iter", "len", "next", "setitem")
)
"""The methods that a program calls through syntax. They are public in spite of their underscores."""


def is_public(name: str) -> bool:
    return not name.startswith("_") or name in _SPECIAL_METHODS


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
            found |= {*vars(base), *get_annotations(base, format=Format.STRING), *getattr(base, "__members__", ())}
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
    listed = list(inspect.signature(function, annotation_format=Format.STRING).parameters.values())
    listed = [it for index, it in enumerate(listed) if index >= skipped or it.kind is it.VAR_POSITIONAL]
    bare = [inspect.Parameter(it.name, it.kind, default=it.empty if it.default is it.empty else 0) for it in listed]
    return str(inspect.Signature(bare)).replace("=0", "=")


def _assigned_attributes(owner: type) -> Iterator[str]:
    """Yields each NAME of a statement `self.NAME = …` in the methods of a class."""
    for method in filter(inspect.isfunction, vars(owner).values()):
        steps = [each for each in dis.get_instructions(inspect.unwrap(method)) if each.opname != "EXTENDED_ARG"]
        for load, store in pairwise(steps):
            # From Python 3.13 on, one instruction can load two variables.
            loaded = load.argval[-1:] if isinstance(load.argval, tuple) else (load.argval,)
            if store.opname == "STORE_ATTR" and loaded == ("self",):
                yield store.argval
