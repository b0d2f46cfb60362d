"""The cluster's configuration: the latest change of each setting, user and key. This module does no I/O.

    {"entries": {"ratelimit.account_ratelimit": {"value": "50", "version": 7, "author": "root", "time": 1798678800,
                                                 "is_adopted": false}},
     "nodes": ["0123456789abcdef"]}

A removal stays as an entry without a value, so that a node which missed it cannot undo it.
"""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from objstore.cluster.configuration.console_sessions import LOGOUTS_ENTRY, LogoutList
from objstore.cluster.strict_json import BadFields, Fields

ENTRIES_MAX = 100_000
VALUE_MAX = 1 << 16


@dataclass(frozen=True, slots=True)
class ConfigEntry:
    """The latest change of one name.

    value: The text of the line, or None after a removal.
    time: The time of the change in Unix seconds. Only the version orders changes.
    is_adopted: A node had the line before it followed the cluster's configuration, so its real age is unknown.
    """

    value: str | None = field(repr=False)
    version: int
    author: str
    time: int
    is_adopted: bool = False


@dataclass(frozen=True, slots=True)
class ClusterConfig:
    """entries: The changes by name. nodes: The ids of the members that follow this configuration."""

    entries: Mapping[str, ConfigEntry] = field(default_factory=dict)
    nodes: frozenset[str] = frozenset()

    @property
    def version(self) -> int:
        return max((entry.version for entry in self.entries.values()), default=0)

    def value(self, name: str) -> str | None:
        entry = self.entries.get(name)
        return None if entry is None else entry.value

    def changed(
        self, values: Mapping[str, str | None], author: str, time: int, *, is_adopted: bool = False
    ) -> ClusterConfig:
        """Returns the next version, or this one if `values` is empty."""
        version = self.version + 1
        entries = {name: ConfigEntry(value, version, author, time, is_adopted) for name, value in values.items()}
        return replace(self, entries={**self.entries, **entries})

    def merged(self, other: ClusterConfig) -> ClusterConfig:
        """Returns the later entry of each name.

        Of two versions of one history, that is the later version. Histories differ only if the register has been lost
        with its drives, and the nodes' copies then restore it in any order. Logouts are also made while the register is
        unavailable, so those of both entries are kept.
        """
        entries = dict(self.entries)
        for name, entry in other.entries.items():
            earlier, later = sorted((entry, entries.get(name, entry)), key=_order)
            entries[name] = _with_logouts_of(later, earlier) if name == LOGOUTS_ENTRY and earlier != later else later
        return ClusterConfig(entries, self.nodes | other.nodes)

    def to_json(self) -> dict[str, Any]:
        entries = {name: asdict(entry) for name, entry in sorted(self.entries.items())}
        return {"entries": entries, "nodes": sorted(self.nodes)}

    def encode(self) -> bytes:
        return json.dumps(self.to_json()).encode()

    @classmethod
    def parse(cls, fields: Fields) -> ClusterConfig:
        """Raises BadFields."""
        entries, nodes = fields.object("entries"), fields.plain().get("nodes")
        if not isinstance(nodes, list) or not all(isinstance(node, str) for node in nodes):
            raise BadFields("configuration: nodes: expected a list of ids")
        return cls({name: _entry(entries.object(name)) for name in entries.names(ENTRIES_MAX)}, frozenset(nodes))


def _with_logouts_of(later: ConfigEntry, earlier: ConfigEntry) -> ConfigEntry:
    own = LogoutList.load(later.value)
    merged = own.merged(LogoutList.load(earlier.value))
    return later if merged == own else replace(later, value=merged.dump(), version=later.version + 1)


def _order(entry: ConfigEntry) -> tuple[int, int, str, str]:
    return entry.version, entry.time, entry.author, repr(entry.value)


def _entry(fields: Fields) -> ConfigEntry:
    value = None if fields.plain().get("value") is None else fields.long_text("value", VALUE_MAX)
    author = fields.long_text("author", VALUE_MAX)
    return ConfigEntry(value, fields.number("version"), author, fields.number("time"), fields.truth("is_adopted"))
