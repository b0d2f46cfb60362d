"""An import hook that resolves the old names in moved_names.py, with a DeprecationWarning for each use.

An old module path gives the same module object as the new path, so classes keep their identity and a module's state
exists once. `python -m OLD_PATH` runs the new module. The `objstore` package installs the hook when it is imported.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Callable, Sequence
from functools import partial, wraps
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any

from objstore.compatibility.changed_calls import CALLS, ChangedCall
from objstore.compatibility.moved_names import ARGUMENTS, ATTRIBUTES, COMMANDS, FIELDS, MODULES, NAMES, NEXT_PART_POWER

_NOW_PACKAGES = frozenset(MODULES) & {new.rpartition(".")[0] for new in MODULES.values()}
"""The old module paths that are packages now, such as objstore.cli.doctor.command. They offer the names of the old
module."""
_AMENDED = _NOW_PACKAGES.union(NAMES, ATTRIBUTES, ARGUMENTS, CALLS, FIELDS, NEXT_PART_POWER)
_COMMAND_SOURCE = """\
import sys
from {module} import {function} as main
if __name__ == "__main__":
    sys.exit(main())
"""


def install() -> None:
    """Puts the hook in front of Python's own finders."""
    if not any(isinstance(finder, _Finder) for finder in sys.meta_path):
        sys.meta_path.insert(0, _Finder())


class _Finder:
    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if name in _AMENDED:
            spec = PathFinder.find_spec(name, path, target)
            if spec is not None and isinstance(spec.loader, SourceFileLoader):
                spec.loader = _AmendingLoader(name, spec.loader.path)
            return spec
        # For a package, `python -m` runs the submodule __main__.
        parent, _, leaf = name.rpartition(".")
        old = parent if leaf == "__main__" and parent in _NOW_PACKAGES else name
        if old not in MODULES and old not in COMMANDS:
            return None
        # importlib.abc.Loader is only needed for the annotation, and importing it would slow down every command.
        return ModuleSpec(name, _AliasLoader(old), origin=name)  # type: ignore[arg-type]


class _AliasLoader:
    """Loads an old module path."""

    def __init__(self, old: str) -> None:
        self._old = old

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        if self._old in COMMANDS:
            _warn(f"{self._old}:main", COMMANDS[self._old])
            exec(self.get_code(module.__name__), vars(module))
        else:
            _warn(self._old, MODULES[self._old])
            # The import system returns whatever is in sys.modules afterwards.
            sys.modules[module.__name__] = import_module(MODULES[self._old])

    def get_code(self, name: str) -> CodeType:
        """Returns the code that `python -m` runs."""
        if self._old in COMMANDS:
            module, _, function = COMMANDS[self._old].partition(":")
            return compile(_COMMAND_SOURCE.format(module=module, function=function), f"<{name}>", "exec")
        spec = find_spec(MODULES[self._old])
        assert spec is not None and isinstance(spec.loader, SourceFileLoader)
        code = spec.loader.get_code(spec.name)
        assert code is not None
        return code


class _AmendingLoader(SourceFileLoader):
    """Loads a current module and adds the old names of its definitions, of their attributes and of their arguments."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        if self.name in NAMES or self.name in _NOW_PACKAGES:
            vars(module)["__getattr__"] = partial(_old_name, self.name)
        for qualified, new in ATTRIBUTES.get(self.name, {}).items():
            owner, _, old = qualified.partition(".")
            setattr(getattr(module, owner), old, _OldAttribute(f"{self.name}.{qualified}", new))
        for qualified, row in CALLS.get(self.name, {}).items():
            owner, _, method = qualified.partition(".")
            found = getattr(module, owner)
            holder, key = (found, method or "__init__") if isinstance(found, type) else (module, owner)
            setattr(holder, key, _with_adapter(getattr(holder, key), f"{self.name}.{qualified}", row))
        for qualified, new in FIELDS.get(self.name, {}).items():
            owner, _, old = qualified.partition(".")
            found = getattr(module, owner)
            holder, key = (found, "__init__") if isinstance(found, type) else (module, owner)
            if holder is found:
                setattr(found, old, _OldAttribute(f"{self.name}.{qualified}", new))
            setattr(holder, key, _with_old_keyword(getattr(holder, key), f"{self.name}.{owner}", old, new))
        for name, released in ARGUMENTS.get(self.name, {}).items():
            found = getattr(module, name)
            holder, key = (found, "__init__") if isinstance(found, type) else (module, name)
            released = f"self {released}" if holder is found else released
            setattr(holder, key, _with_old_arguments(getattr(holder, key), f"{self.name}.{name}", released))
        for qualified, position in NEXT_PART_POWER.get(self.name, {}).items():
            owner, _, method = qualified.partition(".")
            found = getattr(module, owner)
            setattr(found, method, _with_next_part_power(getattr(found, method), f"{self.name}.{qualified}", position))


def _with_adapter(function: Callable[..., Any], name: str, row: ChangedCall) -> Callable[..., Any]:
    """Returns a function that passes released calls to the adapter of a row of CALLS."""
    is_released = row.is_released

    @wraps(function)
    def call(*args: Any, **kwargs: Any) -> Any:
        try:
            if is_released is None or not is_released(*args, **kwargs):
                return function(*args, **kwargs)
        except TypeError as error:
            # Refused arguments leave no frame of the callee in the traceback.
            if (error.__traceback__ and error.__traceback__.tb_next) or not _takes(adapter(row), args, kwargs):
                raise
        _warn(f"this form of a call to {name}", "its current parameters")
        return adapter(row)(function, *args, **kwargs)

    return call


def adapter(row: ChangedCall) -> Any:
    """Returns the adapter of a row of CALLS."""
    return _resolve(f"objstore.compatibility.{row.adapter}")


def _takes(function: Callable[..., Any], args: Sequence[Any], kwargs: dict[str, Any]) -> bool:
    try:
        import_module("inspect").signature(function).bind(None, *args, **kwargs)
    except TypeError:
        return False
    return True


def _with_old_keyword(function: Callable[..., Any], name: str, old: str, new: str) -> Callable[..., Any]:
    """Returns a function that also accepts the old name of one parameter."""

    @wraps(function)
    def call(*args: Any, **kwargs: Any) -> Any:
        if old in kwargs:
            _warn(f"{name}({old}=...)", f"{name}({new}=...)")
            kwargs[new] = kwargs.pop(old)
        return function(*args, **kwargs)

    return call


def _with_old_arguments(function: Callable[..., Any], name: str, released: str) -> Callable[..., Any]:
    """Returns a function that also accepts the released parameters, which are a row of ARGUMENTS."""
    old = [word.partition(".")[0] for word in released.split()]
    telltale, attribute = next(word for word in released.split() if "." in word).split(".")
    current = function.__code__.co_varnames[: function.__code__.co_argcount]

    @wraps(function)
    def call(*args: Any, **kwargs: Any) -> Any:
        given = dict(zip(old, args, strict=False), **kwargs)
        if not hasattr(given.get(telltale), attribute):
            return function(*args, **kwargs)
        _warn(f"{name}({', '.join(old)})", f"{name}({', '.join(current)})")
        return function(**_resolve("objstore.compatibility.retired_arguments:current_arguments")(given, current))

    return call


def _with_next_part_power(method: Callable[..., Any], name: str, position: int | None) -> Callable[..., Any]:
    """Returns a method that also accepts the released parameter, which is a row of NEXT_PART_POWER."""

    @wraps(method)
    def call(self: object, *args: Any, **kwargs: Any) -> Any:
        if "next_part_power" in kwargs:
            power = kwargs.pop("next_part_power")
        elif position is not None and len(args) > position and isinstance(args[position], int | None):
            power, args = args[position], args[:position] + args[position + 1 :]
        else:
            return method(self, *args, **kwargs)
        _warn(f"{name}(next_part_power=...)", "Engine.link_ahead()")
        result = method(self, *args, **kwargs)
        if power is not None:
            _resolve("objstore.compatibility.retired_arguments:link_ahead")(self, args, kwargs, power)
        return result

    if position is None:
        # create_autospec() and other programs that check a call against the signature must see the parameter.
        inspect = import_module("inspect")
        released = inspect.Parameter("next_part_power", inspect.Parameter.KEYWORD_ONLY, default=None)
        signature = inspect.signature(method)
        vars(call)["__signature__"] = signature.replace(parameters=[*signature.parameters.values(), released])
    return call


def _old_name(module: str, name: str) -> Any:
    """Returns the value of an old module-level name. This is the module's __getattr__ (PEP 562)."""
    home = MODULES[module] if module in _NOW_PACKAGES else module
    new = NAMES.get(home, {}).get(name)
    if new is None:
        # `from package import submodule` asks for the attribute first, and must go on to import the submodule.
        is_forwarded = home != module and not name.startswith("_") and find_spec(f"{module}.{name}") is None
        if not is_forwarded or name not in vars(import_module(home)):
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        new = name
    target = new if ":" in new else f"{home}:{new}"
    _warn(f"{module}:{name}", target)
    return _resolve(target)


class _OldAttribute:
    """A descriptor that forwards the old name of a method or attribute to the new one.

    new: The attribute's new name, or "module:name" for a property or a function that takes the instance.
    """

    def __init__(self, old: str, new: str) -> None:
        self._old = old
        self._new = new

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is not None:
            _warn(self._old, self._new)
        if ":" in self._new:
            return self if instance is None else _resolve(self._new).__get__(instance, owner)
        return getattr(owner, self._new, self) if instance is None else getattr(instance, self._new)

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """Serves a call through the class, as in Class.old(instance)."""
        _warn(self._old, self._new)
        return _resolve(self._new)(*args, **kwargs)


def _resolve(target: str) -> Any:
    module, _, name = target.partition(":")
    return getattr(import_module(module), name)


def _warn(old: str, new: str) -> None:
    warnings.warn(f"{old} is deprecated; use {new}", DeprecationWarning, stacklevel=3)
