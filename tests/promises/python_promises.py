"""Compares this checkout with the Python names and signatures that the files in python/ record.

python/RELEASE.txt has the lines of python_api.py that a release added or changed. 0.5.txt has all names that
doc/python.md listed in that release, and later files have those that it gains.
"""

import importlib
import inspect
import pkgutil
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

import objstore
from tests.promises import python_api

FOLDER = Path(__file__).with_name("python")
PAGE = Path(__file__).parents[2] / "doc" / "python.md"
PROVIDED = {"objstore.http.wsgi.environ:InfoService"}
"""The protocols that only the proxy implements. Filters call them, so they may gain members and optional parameters."""

_RESTORE = "Restore it."
_ADAPT = "Keep the old parameters in their order, and put new ones last, with defaults."
_SEPARATE = "An implementation that was written for the release lacks it."


class Promise(NamedTuple):
    """One line of a release's file. `line` is empty for the module itself."""

    release: str
    module: str
    line: str

    @property
    def name(self) -> str:
        return re.split("[(:]", self.line)[0]

    @property
    def parameters(self) -> str:
        return "".join(self.line.partition("(")[1:])


class Breach(NamedTuple):
    """A promise that is not kept."""

    key: str
    problem: str
    advice: str


def parse(release: str, text: str) -> Iterator[Promise]:
    module = ""
    for line in text.splitlines():
        if line.startswith(" "):
            yield Promise(release, module, line[1:])
        elif not line.startswith("#"):
            module = line
            yield Promise(release, module, "")


def read() -> list[Promise]:
    return [each for path in sorted(FOLDER.glob("*.txt")) for each in parse(path.stem, path.read_text())]


def documented() -> list[tuple[str, str]]:
    """Returns (module, name) for each name in the page's tables. A row has a module, and then names."""
    rows = re.findall(r"^\| `(objstore[\w.]*)` \|([^|]*)\|", PAGE.read_text(), re.MULTILINE)
    return [(module, name) for module, names in rows for name in re.findall(r"`([\w.]+)(?:\([^`]*\))?`", names)]


def unrecorded() -> list[Promise]:
    """Returns the promises of this release: the documented names, in the forms that no file has yet."""
    release, known = objstore.__version__.rpartition(".")[0], {each[1:] for each in read()}
    found = []
    for module, name in documented():
        top = name.partition(".")[0]
        lines = python_api.describe(top, pkgutil.resolve_name(f"{module}:{top}"), module)
        found += [promise for line in lines if (promise := Promise(release, module, line)).name == name]
    return [each for each in found if each[1:] not in known]


def record(promises: Iterable[Promise]) -> None:
    for promise in promises:
        with open(FOLDER / f"{promise.release}.txt", "a") as file:
            file.write(f"{promise.module}\n {promise.line}\n")


def breaches(promises: Iterable[Promise]) -> list[Breach]:
    return list({each.key: each for promise in promises for each in _breaches(promise)}.values())


def report(found: Iterable[Breach]) -> str:
    """Returns the breaches, grouped by what to do about them."""
    groups: dict[str, list[str]] = {}
    for each in found:
        groups.setdefault(each.advice, []).append(f"  {each.key}: {each.problem}\n")
    listed = "".join(f"{''.join(lines)}{advice}\n\n" for advice, lines in groups.items())
    return f'Programs for earlier releases would fail:\n\n{listed}See "Python names" in doc/changing.md.'


def accepts(new: str, old: str) -> bool:
    """Returns whether the parameters `new` take every call that `old` took, with the same meaning."""
    now, then = _Parameters.of(new), _Parameters.of(re.sub(r"(, _\w+=)+\)", ")", old))  # Private fields come last.
    pairs = list(zip(then.positional, now.positional, strict=False))
    # A parameter whose name is private or positional-only is identified by its position.
    renamed = {was: name for was, name in pairs if was.startswith("_") or was not in then.keywords}
    return (
        all(renamed.get(was, was) == name for was, name in pairs)
        and (len(then.positional) <= len(now.positional) or "*" in now.variadic)
        and ({name for name in then.keywords if name[0] != "_"} <= now.keywords or "**" in now.variadic)
        and now.required <= {renamed.get(name, name) for name in then.required}
        and then.variadic <= now.variadic
    )


class _Parameters(NamedTuple):
    positional: list[str]
    keywords: set[str]
    required: set[str]
    variadic: set[str]

    @classmethod
    def of(cls, text: str) -> _Parameters:
        found, is_positional = cls([], set(), set(), set()), True
        for word in filter(None, text.strip("()").split(", ")):
            if word == "/":
                found.keywords.clear()
            elif word.startswith("*"):
                is_positional = False
                found.variadic.update(re.findall(r"\*+(?=\w)", word))
            else:
                found.positional.extend([word.rstrip("=")] * is_positional)
                found.keywords.add(word.rstrip("="))
                found.required.update([word] * (not word.endswith("=")))
        return found


def _breaches(promise: Promise) -> Iterator[Breach]:
    key, (top, _, member) = f"{promise.release} {promise.module}:{promise.name}", promise.name.partition(".")
    try:
        module = importlib.import_module(promise.module)
        value = getattr(module, top) if top else module
    except (ModuleNotFoundError, AttributeError) as error:
        if isinstance(error, ModuleNotFoundError) and not error.name.startswith("objstore"):
            raise
        if not member:
            yield Breach(key.rstrip(":"), "is gone", _RESTORE)
        return
    if member and not hasattr(value, member) and member not in python_api.members(value):
        yield Breach(key, "is gone", _RESTORE)
        return
    if promise.parameters:
        current = python_api.method_parameters(value, member) if member else python_api.parameters(value)
        if not (current and accepts(current, promise.parameters)):
            yield Breach(key, f"took {promise.parameters}, but takes {current or 'no call'}", _ADAPT)
    elif member and python_api.method_parameters(value, member):
        yield Breach(key, "was a value, but is a method", _RESTORE)
    if python_api.is_protocol(value) and f"{value.__module__}:{value.__name__}" not in PROVIDED:
        for added in _added_to_protocol(promise, value, member):
            problem = f"is not in the protocol of release {promise.release}"
            yield Breach(f"{value.__module__}:{value.__name__}.{added}", problem, _SEPARATE)


def _added_to_protocol(promise: Promise, protocol: type, member: str) -> list[str]:
    """Returns the members, or the parameters of one method, that the product may use and the release did not have."""
    if ":" in promise.line:
        return sorted(python_api.members(protocol) - set(promise.line.split()[1:]))
    if not (promise.parameters and inspect.isfunction(method := inspect.getattr_static(protocol, member, None))):
        return []
    now = _Parameters.of(python_api.signature_text(inspect.unwrap(method), skipped=1))
    return [f"{member}({name})" for name in sorted(now.keywords - _Parameters.of(promise.parameters).keywords)]
