"""What users, scripts and files of a release may name, asked of its code: commands, options, settings, entry points,
routes, environment variables and the Python names that its documentation gives to others.

This file needs nothing but an importable objstore, so it runs in the environment of any release from 85a1b8db on:

    CHECKOUT/.venv/bin/python tests/promises/surface.py

A line is a name, and behind `=` what it takes: the text of a setting, or how many values of an option or arguments of a
command ("1", "0-1", "2-" for two or more).
"""

import argparse
import ast
import dataclasses
import importlib
import importlib.util
import pkgutil
import re
import tempfile
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from importlib.metadata import distribution
from pathlib import Path
from typing import Any

import objstore
from objstore.cli.main import COMMANDS
from objstore.object.passes import watchers
from objstore.object.passes.dark_data import DarkDataSettings
from objstore.runtime.clock import SystemClock


def _first(*names: str) -> Any:
    """Returns the first of these modules or "module:name"s that the release has. The current name comes first."""
    for name in names[:-1]:
        with suppress(ImportError, AttributeError):
            return pkgutil.resolve_name(name)
    return pkgutil.resolve_name(names[-1])


# Import only what every release has in the same place, and list everything that has moved here.
_CONFIG = _first("objstore.runtime.config", "objstore.config").__name__
_FILTERS = _first("objstore.proxy.middleware", "objstore.middleware").__name__
_PROXY = _first("objstore.proxy.server", "objstore.proxy").__name__
IGNORED_SWIFT_KEYS = _first(f"{_CONFIG}.server:IGNORED_SWIFT_KEYS", f"{_CONFIG}.server:LEFT_ALONE")
PolicyChoices = _first(f"{_PROXY}.settings:PolicyChoices")
ReconReports = _first(f"{_FILTERS}.monitoring.recon:ReconReports", f"{_FILTERS}.recon:Reports")
ReconSettings = _first(f"{_FILTERS}.monitoring.recon:ReconSettings", f"{_FILTERS}.recon:ReconSettings")
ServerSettings = _first(f"{_CONFIG}.server:ServerSettings")
Settings = _first(f"{_CONFIG}.settings:Settings")
agent = _first("objstore.cluster.agent.app", "objstore.cluster.agent_app")
cluster = _first(f"{_CONFIG}.cluster")
crossdomain = _first(f"{_FILTERS}.web.crossdomain", f"{_FILTERS}.crossdomain")
discovery = _first(f"{_PROXY}.handlers.discovery", f"{_PROXY}.discovery")
dispersion = _first(f"{_CONFIG}.dispersion")
drive_audit = _first(f"{_CONFIG}.drive_audit")
factories = _first(f"{_CONFIG}.factories")
healthcheck = _first(f"{_FILTERS}.monitoring.healthcheck", f"{_FILTERS}.healthcheck")
routing = _first(f"{_PROXY}.routing")

ROOT = Path(objstore.__file__).parents[1]
_SECTIONS: dict[str, type[Settings]] = {
    "DEFAULT": ServerSettings,
    "swift-hash": cluster.HashSettings,
    "storage-policy:N": cluster.PolicySettings,
    "swift-constraints": cluster.LimitSettings,
    "proxy-server:policy:N": PolicyChoices,
    "object-auditor:watcher:objstore#dark_data": DarkDataSettings,
    dispersion.SECTION: dispersion.DispersionSettings,
    drive_audit.SECTION: drive_audit.DriveAuditSettings,
}
"""Those that belong to no factory. N: any number."""
_VARIABLE = re.compile(r"\b(OBJSTORE|OS|ST)_[A-Z_]+|NOTIFY_SOCKET|WATCHDOG_USEC")
_ADVISED_VARIABLE = re.compile(r"\b(OBJSTORE_[A-Z_]+)=")
"""The variable of an option is derived from its flag, and appears in the source only if a message names it."""


@dataclass(frozen=True, slots=True)
class Offer:
    """Something a release has. takes: the text behind `=`. accepts(text): whether it takes what an older one took."""

    takes: str | None = None
    accepts: Callable[[str], bool] = bool


def offers() -> dict[str, Offer]:
    """By name."""
    found: dict[str, Offer] = {}
    for part in (_files, _entry_points, _commands, _settings, _routes, _variables, _python_names):
        found.update(part())
    return found


def line(name: str, offer: Offer) -> str:
    return name if offer.takes is None else f"{name} = {offer.takes}".rstrip()


def _files() -> Iterator[tuple[str, Offer]]:
    """What people call by its path, or copy and link."""
    for pattern in ("bin/*", "etc/*", "etc/systemd/*"):
        yield from ((f"file {path.relative_to(ROOT)}", Offer()) for path in ROOT.glob(pattern) if path.is_file())


def _entry_points() -> Iterator[tuple[str, Offer]]:
    yield from ((f"entry point {point.group} {point.name}", Offer()) for point in distribution("objstore").entry_points)


# Commands


class _Caught(BaseException):
    """Ends a command where it would read its arguments."""


def _parser(main: Callable[[list[str]], object], argv: list[str]) -> argparse.ArgumentParser:
    """Of a command, whatever it is built by."""
    caught = []

    def catch(parser: argparse.ArgumentParser, *_: object, **__: object) -> None:
        caught.append(parser)
        raise _Caught

    originals = {name: getattr(argparse.ArgumentParser, name) for name in ("parse_args", "parse_intermixed_args")}
    for name in originals:
        setattr(argparse.ArgumentParser, name, catch)
    try:
        main(argv)
    except _Caught:
        pass
    finally:
        for name, original in originals.items():
            setattr(argparse.ArgumentParser, name, original)
    return caught[0]


def _commands() -> Iterator[tuple[str, Offer]]:
    for point in distribution("objstore").entry_points.select(group="console_scripts"):
        main = point.load()
        if point.name == "objstore":
            yield from _exit_codes("objstore", importlib.import_module(point.module).__doc__ or "")
            yield from _command("objstore", _parser(main, []))
            for name in COMMANDS:
                yield from _command(f"objstore {name}", _parser(main, [name]))
        else:
            yield from _command(point.name, _parser(main, []))


def _command(path: str, parser: argparse.ArgumentParser) -> Iterator[tuple[str, Offer]]:
    least, most = 0, 0.0
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for name, sub in action.choices.items():
                yield from _command(f"{path} {name}", sub)
            continue
        fewest, largest = _value_count(action)
        for flag in action.option_strings:
            yield f"option {path} {flag}", _count(fewest, largest)
        if not action.option_strings:
            least, most = least + fewest, most + largest
        # The longest of its names stands for all of them.
        by = max(action.option_strings, key=len, default="")
        yield from ((" ".join(f"choice {path} {by} {each}".split()), Offer()) for each in action.choices or ())
    yield f"command {path}", _count(least, most)
    yield from _exit_codes(path, parser.epilog or "")


def _exit_codes(path: str, text: str) -> Iterator[tuple[str, Offer]]:
    documented = text.partition("Exit codes:")[2]
    yield from ((f"exit code {path} {code}", Offer()) for code in re.findall(r"\b(?:[012]|78|130)\b", documented))


def _value_count(action: argparse.Action) -> tuple[int, float]:
    """How many values an option or argument takes: at least, at most."""
    many = float("inf")
    if action.nargs is None:
        return 1, 1
    if isinstance(action.nargs, int):
        return action.nargs, action.nargs
    return {"?": (0, 1), "*": (0, many), "+": (1, many), "...": (0, many)}[action.nargs]


def _count(least: int, most: float) -> Offer:
    def accepts(text: str) -> bool:
        first, dash, last = text.partition("-")
        return least <= int(first) and (float(last or "inf") if dash else int(first)) <= most

    if least == most:
        return Offer(str(least), accepts)
    return Offer(f"{least}-{'' if most == float('inf') else int(most)}", accepts)


# Settings


def _settings() -> Iterator[tuple[str, Offer]]:
    yield from ((f"setting [DEFAULT] {key}", Offer()) for key in IGNORED_SWIFT_KEYS)
    sections = dict(_SECTIONS)
    found = factories.installed()
    for group, head in (
        (factories.APP_GROUP, "app:"),
        (factories.FILTER_GROUP, "filter:"),
        (factories.DAEMON_GROUP, ""),
    ):
        for name in found.names(group):
            sections[head + name] = found.settings_class(group, name) or Settings
    for section, settings_class in sections.items():
        for key, field in settings_class.keys().items():
            yield f"setting [{section}] {key}", _setting(field)
        for prefix in settings_class.WILDCARDS:
            yield f"setting [{section}] {prefix}…", Offer()


def _setting(field: dataclasses.Field[Any]) -> Offer:
    def accepts(text: str) -> bool:
        try:
            field.metadata["kind"].parse(text)
        except ValueError:
            return False
        return True

    return Offer(field.metadata["default"], accepts)


# The rest


def _routes() -> Iterator[tuple[str, Offer]]:
    for method, path in (*agent.ROUTES, agent._HEALTH, agent._JOIN):
        yield f"route agent {method} {path}", Offer()
    console = importlib.import_module("objstore.console.app")
    # Earlier releases had one table.
    for method, path in (*console.ROUTES, *getattr(console, "ADMINISTRATION", ())):
        yield f"route console {method} {path}", Offer()
    for method in routing.METHODS.split(", "):
        yield f"route proxy {method} /v1/…", Offer()
    yield from ((f"route proxy GET {path}", Offer()) for path in (discovery.PATH, healthcheck._PATH, crossdomain.PATH))
    for report in ReconReports(ReconSettings(), Path("/"), SystemClock()).by_path:
        yield f"route storage server GET /recon/{report}", Offer()
    with tempfile.TemporaryDirectory() as swift_dir:
        Path(swift_dir, cluster.FILE_NAME).write_text("[swift-hash]\nswift_hash_path_suffix = any\n")
        for kind in ("account", "container", "object"):
            factory = factories.installed().load(factories.APP_GROUP, kind)
            assert factory is not None
            for method in factory({"swift_dir": swift_dir})._handlers:
                yield f"route {kind} server {method}", Offer()


def _variables() -> Iterator[tuple[str, Offer]]:
    """Of the environment."""
    for path in (ROOT / "objstore").rglob("*.py"):
        text = path.read_text()
        for node in ast.walk(ast.parse(text)) if _VARIABLE.search(text) else ():
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                names = [node.value] if _VARIABLE.fullmatch(node.value) else _ADVISED_VARIABLE.findall(node.value)
                yield from ((f"variable {name}", Offer()) for name in names)
    for path in (ROOT / "bin").iterdir():
        yield from ((f"variable {found[0]}", Offer()) for found in _VARIABLE.finditer(path.read_text()))


def _python_names() -> Iterator[tuple[str, Offer]]:
    """Those that documentation gives to people who change an installation, and to writers of audit watchers."""
    for name in ("KEEP", "DELETE", "QUARANTINE", "GROUP"):
        value = getattr(watchers, name)
        yield f"python {watchers.__name__}.{name}", Offer(value, value.__eq__)
    for noun in (watchers.SeenObject, watchers.WatcherContext):
        for field in dataclasses.fields(noun):
            yield f"python {watchers.__name__}.{noun.__name__}.{field.name}", Offer()


if __name__ == "__main__":
    with suppress(ImportError, AttributeError, TypeError):  # Only since 0.7 do the factories need an identity.
        peers = importlib.import_module("objstore.http.client.peer_identity")
        peers._current.set(peers.ClusterIdentity("", None))
    print("\n".join(sorted(line(name, offer) for name, offer in offers().items())))
