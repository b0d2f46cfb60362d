"""Loading of a WSGI application from an ini file through PasteDeploy.

Operators rely on three differences from plain PasteDeploy:

- A conf.d directory is read as one file.
- `egg:swift#x` means `egg:objstore#x`.
- A % in a value is literal, except in %(name)s.
"""

from collections.abc import Iterable
from inspect import isfunction
from typing import Any

from paste.deploy.loadwsgi import APP, FILTER, PIPELINE, ConfigLoader, NicerConfigParser

from objstore.runtime.config.factories import DISTRIBUTION, our_egg, replacement
from objstore.runtime.config.inifile import DEFAULT, IniFile


def load_app(ini: IniFile, name: str = "main", filters: Iterable[str] | None = None) -> Any:
    """Builds the application that a file describes, wrapped in its filters.

    Applications and filters can define these optional hooks:

    - take_access_keys(): A filter receives the `access_keys` attributes of the filters and the application inside it.
      An application receives all of them.
    - stands_behind(filters): The application receives the names in `filters`, if the caller has given them.
    - at_the_edge(pipeline): The application receives the finished pipeline and returns the callable for the server, so
      that it can put its services in front of its own filters. This hook is called last.

    Raises ConfigError from the factories, and LookupError for a name that has no section.
    """
    context = _Loader(ini).get_context(APP, name, {})
    if context.object_type is not PIPELINE:
        return context.create()
    innermost = context.app_context.create()
    pipeline = innermost
    access_keys: list[Any] = [innermost.access_keys] if hasattr(innermost, "access_keys") else []
    for filter_context in reversed(context.filter_contexts):
        factory = filter_context.create()
        # A third party's filter gets the application itself, because it may inspect it.
        module = getattr(factory, "__module__", None) or ""
        pipeline = factory(_as_method(pipeline) if module.startswith("objstore.") else pipeline)
        if hasattr(pipeline, "access_keys"):
            access_keys.append(pipeline.access_keys)
        if hasattr(pipeline, "take_access_keys"):
            pipeline.take_access_keys(access_keys)
    if hasattr(innermost, "take_access_keys"):
        innermost.take_access_keys(access_keys)
    stands_behind = getattr(innermost, "stands_behind", None)
    if stands_behind is not None and filters is not None:
        stands_behind(filters)
    at_the_edge = getattr(innermost, "at_the_edge", None)
    return pipeline if at_the_edge is None else at_the_edge(pipeline)


def _as_method(app: Any) -> Any:
    """Returns the bound __call__ of an instance, which the interpreter calls without recursing through C."""
    return app.__call__ if isfunction(type(app).__call__) else app


def load_filters(ini: IniFile, names: Iterable[str], app: Any) -> Any:
    """Wraps another application in some filters of a file, listed outermost first. Raises the same errors as
    load_app()."""
    loader = _Loader(ini)
    for name in reversed(list(names)):
        app = loader.get_context(FILTER, name, {}).create()(app)
    return app


class _Loader(ConfigLoader):  # type: ignore[misc]  # paste is untyped
    """A PasteDeploy loader that uses the result of read_ini()."""

    def __init__(self, ini: IniFile) -> None:
        self.filename = str(ini.path)
        defaults = {"here": str(ini.here), "__file__": str(ini.path), **ini.pairs(DEFAULT)}
        self.parser = NicerConfigParser(self.filename, defaults=defaults, interpolation=None)
        self.parser.optionxform = str
        for section, entries in ini.sections.items():
            self.parser.add_section(section)
            values = ini.pairs(section)
            for key, entry in entries.items():
                if key in defaults and not entry.is_set:
                    continue
                value = our_egg(values[key]) if key == "use" else values[key]
                ours = replacement(key, value)
                if ours is not None:
                    key, value = "use", f"egg:{DISTRIBUTION}#{ours}"
                self.parser.set(section, f"set {key}" if entry.is_set else key, value)
