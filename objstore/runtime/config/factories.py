"""The factories that an ini file can name in `use = egg:…#name`, and the settings class of each.

Factories are the entry points of this distribution. `egg:swift#name` refers to the same factory, so that existing Swift
configuration files keep working.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Protocol
lazy from importlib.metadata import entry_points

from objstore.runtime.config.settings import Settings

DISTRIBUTION = "objstore"
APP_GROUP = "paste.app_factory"
FILTER_GROUP = "paste.filter_factory"
DAEMON_GROUP = "objstore.daemon"
"""The entry point group of daemons. Each name, such as object-updater, is also that of an ini section and a command."""
_EGG = re.compile(r"egg:(?P<distribution>[^#]+)(?:#(?P<name>.+))?")
Factory = Callable[..., Any]


@dataclass(frozen=True, slots=True)
class FactoryReference:
    """A parsed `use` value. `is_ours` is true for a factory of objstore, or one of Swift that objstore replaces."""

    name: str
    is_ours: bool


def parse_use(value: str) -> FactoryReference:
    """Parses the value of a `use` key."""
    match = _EGG.fullmatch(value.strip())
    if match is None:
        return FactoryReference(value, False)
    return FactoryReference(match["name"] or "main", match["distribution"] in (DISTRIBUTION, "swift"))


def our_egg(value: str) -> str:
    """Returns the `use` value for PasteDeploy. egg:swift#x becomes egg:objstore#x, and other values are unchanged."""
    found = parse_use(value)
    return f"egg:{DISTRIBUTION}#{found.name}" if found.is_ours else value


def replacement(key: str, value: str) -> str | None:
    """Returns the name of the objstore factory that replaces one named by `paste.filter_factory = …`, or None.

    Keystone's own filter uses blocking sockets, which would stall every request of a worker.
    """
    return _REPLACED.get(value.strip()) if key == "paste.filter_factory" else None


_REPLACED = {"keystonemiddleware.auth_token:filter_factory": "authtoken"}


class Loadable(Protocol):
    """The part of an entry point's interface that this module uses."""

    def load(self) -> Any:
        """Imports and returns the object that the entry point names."""


class Factories:
    """Factories by group and name. A factory's module is imported on first use."""

    def __init__(self, points: Mapping[str, Mapping[str, Loadable]]) -> None:
        self._points = points

    def names(self, group: str) -> tuple[str, ...]:
        return tuple(sorted(self._points.get(group, {})))

    def load(self, group: str, name: str) -> Factory | None:
        """Returns the factory with this name, or None if there is none."""
        point = self._points.get(group, {}).get(name)
        return point.load() if point is not None else None

    def settings_class(self, group: str, name: str) -> type[Settings] | None:
        """Returns the settings class of a factory, or None if the factory is unknown."""
        found = self.load(group, name)
        return getattr(found, "settings_class", Settings) if found is not None else None


@lru_cache(maxsize=1)
def installed() -> Factories:
    """Returns the factories of this distribution."""
    groups = {}
    for group in (APP_GROUP, FILTER_GROUP, DAEMON_GROUP):
        points = entry_points(group=group)
        groups[group] = {point.name: point for point in points if point.dist and point.dist.name == DISTRIBUTION}
    return Factories(groups)
