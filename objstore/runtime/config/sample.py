"""The generator of the annotated samples in etc/: python -m objstore.runtime.config.sample DIRECTORY

A sample shows every key of the settings classes with its default, commented out. The uncommented lines are the minimum
that a file needs. A test compares the files in etc/ with this module's output.
"""

import dataclasses
import inspect
import sys
import textwrap
from collections.abc import Iterator, Sequence
from pathlib import Path

from objstore.runtime.config import dispersion, drive_audit
from objstore.runtime.config.cluster import HashSettings, LimitSettings, OwnSettings, PolicySettings
from objstore.runtime.config.factories import APP_GROUP, DAEMON_GROUP, FILTER_GROUP, Factories, installed
from objstore.runtime.config.filters import Filter, default_pipeline, filters_of
from objstore.runtime.config.server import CLIENT_FACING_ROLES, ROLE_PORTS, ServerSettings
from objstore.runtime.config.settings import Settings

_WIDTH = 118
_CONSOLE = "console"
_STORAGE_KEYS = frozenset({"devices", "mount_check", "recon_cache_path"})
_HEAD = """\
# {title}
# Generated from the settings (python -m objstore.runtime.config.sample etc); every key is shown with its default.
"""
_TITLES = {
    "proxy-server": "The proxy server, to which clients connect.",
    "account-server": "The account server of a storage node.",
    "container-server": "The container server of a storage node.",
    "object-server": "The object server of a storage node.",
    "console": "The browser console, which serves its pages and the administration API.",
    "dispersion": "Settings of objstore-dispersion-populate and objstore-dispersion-report.",
    "drive-audit": "Settings of objstore-drive-audit, which searches the kernel log for drive errors.",
    "swift": "swift.conf: settings that all servers share. The file is the same on every node, and is read as Latin-1.",
}
_USERS = """
# user_<account>_<user> = <key> [group ...]
# user_admin_admin = a-long-random-key .admin
"""


def samples(known: Factories | None = None) -> dict[str, str]:
    """Returns the text of every sample, by file name."""
    factories = known or installed()
    texts = {f"{name}.conf-sample": _server(name, factories) for name in ROLE_PORTS if name != _CONSOLE}
    texts[f"{_CONSOLE}.conf-sample"] = _console(factories)
    texts["swift.conf-sample"] = _swift()
    texts["dispersion.conf-sample"] = _tool("dispersion", dispersion.SECTION, dispersion.DispersionSettings)
    texts["drive-audit.conf-sample"] = _tool("drive-audit", drive_audit.SECTION, drive_audit.DriveAuditSettings)
    return texts


def _server(name: str, factories: Factories) -> str:
    app = name.removesuffix("-server")
    filters = filters_of(app)
    left_out = _STORAGE_KEYS if name in CLIENT_FACING_ROLES else frozenset()
    parts = [_HEAD.format(title=_TITLES[name]), _section("DEFAULT", ServerSettings, left_out=left_out)]
    parts.append(f"[pipeline:main]\npipeline = {' '.join(default_pipeline(app))}\n")
    parts.append(_paste_section(f"app:{name}", app, factories.settings_class(APP_GROUP, app)))
    parts += [_filter(each, factories) for each in filters if each.is_default]
    parts.append("# The following filters have no effect until they are added to the pipeline.\n")
    parts += [_filter(each, factories) for each in filters if not each.is_default]
    for daemon in factories.names(DAEMON_GROUP):
        if daemon.partition("-")[0] == app:
            settings = factories.settings_class(DAEMON_GROUP, daemon)
            parts.append(_section(daemon, settings or Settings))
    return "\n".join(parts)


def _console(factories: Factories) -> str:
    """Returns the console's sample, which has no filters."""
    server = _section("DEFAULT", ServerSettings, left_out=_STORAGE_KEYS)
    app = _paste_section("app:main", _CONSOLE, factories.settings_class(APP_GROUP, _CONSOLE))
    return "\n".join([_HEAD.format(title=_TITLES[_CONSOLE]), server, app])


def _filter(each: Filter, factories: Factories) -> str:
    return _paste_section(f"filter:{each.title}", each.name, factories.settings_class(FILTER_GROUP, each.name))


def _tool(name: str, section: str, settings: type[Settings]) -> str:
    return "\n".join([_HEAD.format(title=_TITLES[name]), _section(section, settings)])


def _swift() -> str:
    head = _HEAD.format(title=_TITLES["swift"])
    policy = _section("storage-policy:0", PolicySettings)
    others = _section("swift-constraints", LimitSettings), _section("objstore", OwnSettings)
    return "\n".join([head, _section("swift-hash", HashSettings), policy, *others])


def _paste_section(section: str, factory: str, settings: type[Settings] | None) -> str:
    text = _section(section, settings or Settings, [f"use = egg:objstore#{factory}"])
    return text + _USERS if factory == "tempauth" else text


def _section(
    section: str, settings: type[Settings], lines: Sequence[str] = (), left_out: frozenset[str] = frozenset()
) -> str:
    """Returns the text of a section: the class's docstring, the header, `lines` unchanged, and then every key."""
    text = list(_comment(_own_doc(settings)))
    text += [f"[{section}]", *lines]
    fields = [item for item in settings.keys().values() if item.name not in left_out and item.metadata["is_used"]]
    text += _keys(item for item in fields if not item.metadata["advanced"])
    advanced = [item for item in fields if item.metadata["advanced"]]
    if advanced:
        text += ["", "# Advanced settings:", *_keys(iter(advanced))]
    return "\n".join(text) + "\n"


def _keys(fields: Iterator[dataclasses.Field[object]]) -> Iterator[str]:
    for item in fields:
        kind = item.metadata["kind"]
        expected = "" if kind.parse is str else f" Expected: {kind.expected}."
        yield from _comment(item.metadata["doc"] + expected)
        yield f"# {item.name} = {item.metadata['default']}".rstrip()


def _own_doc(settings: type[Settings]) -> str:
    """Returns the docstring of a class, or '' if it is the one that dataclass generates."""
    doc = settings.__doc__ or ""
    if settings is Settings or doc.startswith(f"{settings.__name__}("):
        return ""
    return inspect.cleandoc(doc).replace("\n", " ")


def _comment(text: str) -> Iterator[str]:
    yield from (f"# {line}" for line in textwrap.wrap(text, _WIDTH))


def main(argv: Sequence[str]) -> int:
    """Writes all samples to a directory."""
    if len(argv) != 1:
        print("usage: python -m objstore.runtime.config.sample DIRECTORY", file=sys.stderr)
        return 2
    directory = Path(argv[0])
    directory.mkdir(exist_ok=True)
    for name, text in samples().items():
        (directory / name).write_text(text, encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
