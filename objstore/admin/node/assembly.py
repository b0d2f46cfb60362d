"""Assembly of a server's WSGI application: the pipeline of its ini file is completed and then built by PasteDeploy."""

import dataclasses
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import objstore.proxy.middleware.pipeline as rules
from objstore.proxy.server.app import app_factory
from objstore.runtime.config.errors import ConfigError, ConfigProblem
from objstore.runtime.config.factories import FILTER_GROUP, installed, parse_use
from objstore.runtime.config.inifile import IniEntry, IniFile, read_ini
from objstore.runtime.config.loader import load_app
from objstore.runtime.config.report import check, pipeline
from objstore.runtime.disk import presence

_PIPELINE = "pipeline:main"
_NOT_INTERNAL = frozenset({"gatekeeper", "tempauth", "keystoneauth", "authtoken"})
"""Filters that would block a daemon's requests.

The gatekeeper strips X-Backend-* headers, and the others require authentication.
"""


def complete_pipeline(ini: IniFile) -> tuple[IniFile, list[str]]:
    """Returns the proxy's configuration with all required filters, and a note for each filter that was inserted.

    Raises ConfigError if the filters are in an unsafe order.
    """
    names, notes = rules.complete(pipeline(ini))
    wrong = rules.problems(names)
    if wrong:
        line = ini.entries(_PIPELINE).get("pipeline")
        place = f"{line.file}:{line.line}" if line is not None else str(ini.path)
        raise ConfigError(
            [ConfigProblem(place, _PIPELINE, "", "", "a different order of filters", text) for text in wrong]
        )
    return _with_pipeline(ini, names), notes


def _with_pipeline(ini: IniFile, names: list[str]) -> IniFile:
    """Returns the configuration with the given pipeline. Filters that have no section get their defaults."""
    sections = dict(ini.sections)
    if _PIPELINE not in sections:
        # The file has only [app:main]. It is renamed, because `main` would be ambiguous next to [pipeline:main].
        names[-1] = "proxy-server"
        sections["app:proxy-server"] = sections.pop("app:main")
    sections[_PIPELINE] = {"pipeline": IniEntry("pipeline", " ".join(names), ini.path, 0)}
    for name in names[:-1]:
        if f"filter:{name}" not in sections:
            egg = f"egg:objstore#{rules.canonical(name)}"
            sections[f"filter:{name}"] = {"use": IniEntry("use", egg, ini.path, 0)}
    return dataclasses.replace(ini, sections=sections)


def build(ini: IniFile, role: str) -> tuple[Any, list[str]]:
    """Returns the WSGI application and notes for the log. Raises ConfigError, which lists every problem."""
    if role != "proxy-server":
        return load_app(ini, filters=_filters(ini)), []
    full, notes = complete_pipeline(ini)
    return load_app(full, filters=_filters(full)), notes


def _filters(ini: IniFile) -> list[str]:
    """Returns the entry point names of the pipeline's filters, regardless of the names of their sections."""
    names = []
    for name in pipeline(ini)[:-1]:
        use = ini.entries(f"filter:{name}").get("use")
        names.append(rules.canonical(parse_use(use.value).name if use is not None else name))
    return names


def internal_pipeline(
    daemon_ini: IniFile,
    swift_dir: Path,
    path: str = "",
    filters: Sequence[str] = (),
    without: Sequence[str] = (),
    *,
    decrypts: bool = False,
) -> Any:
    """Builds the in-process proxy that a daemon uses.

    The configuration comes from the internal-client.conf at `path`. Without a path it comes from the daemon's own file,
    which is where Swift's object-expirer.conf has it. If that file has no proxy either, the proxy runs with its
    defaults.

    filters: Filters that the daemon requires. A missing one is inserted as far inside as possible, but before the
    filters that follow it in this list and before encryption.
    without: Filters that are not allowed, because they would hide data that this daemon must see.
    decrypts: Without a configuration, use the keymaster and encryption filters of the proxy's file in `swift_dir`.
    Raises ConfigError if the file cannot be used or names a filter that is not allowed in an internal pipeline.
    """
    ini = read_ini(Path(path)) if path else daemon_ini
    if not path and not _has_proxy(ini):
        encrypting = _proxy_with_only(swift_dir, (*rules.KEYMASTERS, "encryption")) if decrypts else None
        if encrypting is not None:
            return load_app(_with_filters(encrypting, filters))
        app = app_factory({"swift_dir": str(swift_dir)})
        pipeline_: Any = app
        for name in reversed(filters):
            factory = installed().load(FILTER_GROUP, name)
            assert factory is not None, name
            pipeline_ = factory({"swift_dir": str(swift_dir)})(pipeline_)
        return app.at_the_edge(pipeline_)
    problems = list(check(ini).problems)
    line = ini.entries(_PIPELINE).get("pipeline")
    for name in pipeline(ini):
        if rules.canonical(name) in _NOT_INTERNAL or rules.canonical(name) in without:
            place = f"{line.file}:{line.line}" if line is not None else str(ini.path)
            problems.append(
                ConfigProblem(place, _PIPELINE, "pipeline", name, "an internal pipeline without this filter")
            )
    if problems:
        raise ConfigError(problems)
    return load_app(_with_filters(ini, filters))


def user_pipeline(swift_dir: Path) -> Any:
    """Builds an in-process proxy with those auth filters of the node's proxy that can look up a user by name."""
    with_users = _proxy_with_only(swift_dir, ("ldapauth", "tempauth"))
    return internal_pipeline(IniFile(swift_dir, {}), swift_dir) if with_users is None else load_app(with_users)


def _proxy_with_only(swift_dir: Path, wanted: Sequence[str]) -> IniFile | None:
    """Returns the configuration of the node's proxy with only these filters, or None if it has none of them."""
    paths = [path for name in ("proxy-server.conf.d", "proxy-server.conf") if presence.exists(path := swift_dir / name)]
    if not paths or not os.access(paths[0], os.R_OK):
        return None
    ini = read_ini(paths[0])
    names = pipeline(ini)
    kept = [name for name, entry_point in zip(names, _filters(ini), strict=False) if entry_point in wanted]
    return _with_pipeline(ini, [*kept, names[-1]]) if kept else None


def _with_filters(ini: IniFile, filters: Sequence[str]) -> IniFile:
    """Returns the configuration with the missing `filters` inserted.

    Each one goes before the filters that follow it in `filters`, and before encryption, so that it sees plain text.
    """
    names = list(pipeline(ini))
    for number, name in enumerate(filters):
        known = [rules.canonical(each) for each in names]
        if name not in known:
            inner = {*filters[number + 1 :], *rules.KEYMASTERS, "encryption"}
            names.insert(next((i for i, each in enumerate(known) if each in inner), len(names) - 1), name)
    return ini if names == list(pipeline(ini)) else _with_pipeline(ini, names)


def _has_proxy(ini: IniFile) -> bool:
    for section, entries in ini.sections.items():
        if section.startswith("app:") and "use" in entries:
            found = parse_use(entries["use"].value)
            if found.is_ours and found.name == "proxy":
                return True
    return False
