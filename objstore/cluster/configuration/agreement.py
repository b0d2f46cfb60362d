"""The settings that must be the same on all nodes, and the problems that status reports about the configuration.

Status must be quick, so this module has its own table instead of importing the settings classes. A test compares them.
"""

import contextlib
from collections.abc import Iterator, Mapping
from pathlib import Path

from objstore import __version__
from objstore.cluster.configuration.record import read_record
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import scan_servers
from objstore.cluster.state.config_summary import PROBLEMS_MAX, TEXT_MAX, ConfigSummary
from objstore.core.errors import DomainError
from objstore.runtime.config.cluster import LIMITS_SECTION, OWN_SECTION, LimitSettings, OwnSettings
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.factories import parse_use
from objstore.runtime.config.inifile import IniFile, read_ini
from objstore.runtime.config.report import pipeline
from objstore.runtime.config.settings import boolean

_EXPIRY = ("proxy-server", "object-server", "object-expirer", "object-updater")
_RECLAIM = (
    "object-auditor", "object-server", "object-expirer", "object-reconstructor", "object-replicator",
    "container-lifecycle", "container-reconciler", "container-replicator", "container-sharder", "account-replicator",
)  # fmt: skip
AGREED: Mapping[str, tuple[str, tuple[str, ...]]] = {
    "reclaim_age": ("604800", _RECLAIM),
    "expiring_objects_container_divisor": ("86400", _EXPIRY),
    "expiring_objects_account_name": ("expiring_objects", _EXPIRY),
    "encrypt": ("all", ("encryption",)),
    "disable_encryption": ("no", ("encryption",)),
    "active_root_secret_id": ("", ("keymaster",)),
    "reseller_prefix": ("AUTH", ("tempauth",)),
    **{
        key: (OwnSettings.keys()[key].metadata["default"], (OWN_SECTION,))
        for key in ("consistency", "minio_grants", "drop_leading_slash")
    },
} | {key: (item.metadata["default"], (LIMITS_SECTION,)) for key, item in LimitSettings.keys().items()}
"""The default of each setting, and the components that read it. Users see the description in the first of them."""
_ON_EVERY_NODE = {
    key: default for key, (default, readers) in AGREED.items() if readers[0] in (OWN_SECTION, LIMITS_SECTION)
}
"""Every round sends all summaries to all nodes, so they leave out these settings while they have their defaults."""
UNCONFIRMED_FILE = "config.unconfirmed"
"""A file in DIR/run with the reason for which the node refuses clients (admin/node/config_follower.py)."""


def local_summary(directory: ClusterDirectory) -> ConfigSummary:
    """Returns the summary of a directory. Errors are not raised, but reported in the result."""
    problems: list[str] = []
    version, agreed = 0, {}
    with contextlib.suppress(OSError):
        problems += (directory.run / UNCONFIRMED_FILE).read_text(encoding="utf-8").splitlines()
    try:
        record = read_record(directory)
        version = record.config.version
        problems += [f"{name} {reason}" for name, reason in record.problems.items()]
        agreed = _agreed_values(directory)
    except ConfigError as error:
        problems.append(str(error.problems[0]))
    except (DomainError, OSError) as error:
        problems.append(str(error))
    return ConfigSummary(__version__, version, agreed, tuple(map(_line, problems[:PROBLEMS_MAX])))


def config_problems(summaries: Mapping[str, ConfigSummary]) -> Iterator[tuple[str, str]]:
    """Yields (node, message) for each problem in the summaries, which are given by node name, or "" for one machine."""
    for node, summary in summaries.items():
        yield from ((node, f"node {node}: {text}" if node else text) for text in summary.problems)
    # The summary of a node with an earlier version is about to be replaced.
    latest = max((summary.version for summary in summaries.values()), default=0)
    current = {
        node: {**_ON_EVERY_NODE, **summary.agreed}
        for node, summary in summaries.items()
        if summary.agreed and summary.version == latest
    }
    for key in AGREED:
        nodes: dict[str, list[str]] = {}
        for node, agreed in current.items():
            for value in agreed[key].split(" | ") if key in agreed else ():
                nodes.setdefault(value or "empty", []).append(node)
        if len(nodes) > 1:
            listed = (f"{value} on {', '.join(names)}" if any(names) else value for value, names in nodes.items())
            yield "", f"{key} must be the same everywhere, but is {' and '.join(listed)}"


def filter_section(ini: IniFile, name: str) -> str | None:
    """Returns the section of the pipeline's filter with this entry point, or None if the pipeline has none."""
    for section in (f"filter:{each}" for each in pipeline(ini)[:-1]):
        use = ini.entries(section).get("use")
        if use is not None and parse_use(use.value).is_ours and parse_use(use.value).name == name:
            return section
    return None


def _agreed_values(directory: ClusterDirectory) -> dict[str, str]:
    """Returns each setting's value, or its different values separated by " | ". Raises ConfigError."""
    found: dict[str, set[str]] = {}
    for component, pairs in _components(directory):
        for key, (default, readers) in AGREED.items():
            if component in readers:
                found.setdefault(key, set()).add(_canonical(pairs.get(key, default), default))
    return {
        key: _line(" | ".join(sorted(values))) for key, values in found.items() if values != {_ON_EVERY_NODE.get(key)}
    }


def _components(directory: ClusterDirectory) -> Iterator[tuple[str, Mapping[str, str]]]:
    shared = read_ini(directory.swift_conf, "latin-1")
    yield from ((section, shared.own_pairs_only(section)) for section in (OWN_SECTION, LIMITS_SECTION))
    for server in scan_servers(directory):
        ini, kind = server.ini, server.role.removesuffix("-server")
        yield server.role, ini.pairs(f"app:{pipeline(ini)[-1]}")
        yield from ((name, ini.own_pairs(name)) for name in {*_RECLAIM, *_EXPIRY} - {server.role} if kind in name)
        for name in ("encryption", "keymaster", "tempauth"):
            if (section := filter_section(ini, name)) is not None:
                path = ini.pairs(section).get("keymaster_config_path")
                yield name, read_ini(Path(path)).pairs(name) if path and name == "keymaster" else ini.pairs(section)


def _canonical(value: str, default: str) -> str:
    """Returns one spelling for equal values."""
    with contextlib.suppress(ValueError):
        if default == "no":
            return "yes" if boolean.parse(value) else "no"
        if default.isdigit():
            return f"{float(value):.15g}"
    return value.lower() if default in ("all", "available") else value.replace(" ", "")


def _line(text: str) -> str:
    return "".join(each if each.isprintable() else " " for each in text[:TEXT_MAX])
