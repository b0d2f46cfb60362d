"""Resolution of objstore-init's arguments to servers, daemons and their configurations. Only file names are read.

A server's configuration is the first of these that exists:

    <swift dir>/object-server.conf            a file
    <swift dir>/object-server.conf.d          a directory of *.conf files, read as one
    <swift dir>/object-server/1.conf, …       several files or N.conf.d directories, with one process each

A daemon uses its server's configuration. A separate object-expirer.conf or container-reconciler.conf takes precedence.
"""

import fnmatch
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from objstore.runtime.config.factories import DAEMON_GROUP, installed
from objstore.runtime.config.server import ROLE_PORTS
from objstore.runtime.disk import presence
from objstore.runtime.process.pid_files import PidFile

GROUPS = ("all", "main", "rest")


class UnknownServer(Exception):
    pass


@dataclass(frozen=True, slots=True)
class ControlTarget:
    """One server or daemon. `number` selects one configuration, as in object-server.1; "" selects all of them."""

    server: str
    number: str = ""


def main_servers() -> tuple[str, ...]:
    return tuple(ROLE_PORTS)


def daemon_names() -> tuple[str, ...]:
    return installed().names(DAEMON_GROUP)


def parse_targets(words: Iterable[str]) -> tuple[list[ControlTarget], bool]:
    """Returns the targets that the arguments select, and whether all of them were named explicitly.

    An argument is a group, a name (`object` means object-server), a name with a configuration number, or a pattern with
    * and ?. Raises UnknownServer.
    """
    known = (*main_servers(), *daemon_names())
    groups = {"all": known, "main": main_servers(), "rest": daemon_names()}
    found: dict[ControlTarget, None] = {}
    is_by_name = True
    for word in words:
        if word in groups:
            is_by_name = False
            found |= dict.fromkeys(ControlTarget(name) for name in groups[word])
        elif any(each in word for each in "*?["):
            is_by_name = False
            names = [name for name in known if fnmatch.fnmatchcase(name, word)]
            if not names:
                raise UnknownServer(f"{word}: no server or daemon matches; the known names are {', '.join(known)}")
            found |= dict.fromkeys(map(ControlTarget, names))
        else:
            found[_named(word, known)] = None
    return list(found), is_by_name


def _named(word: str, known: Sequence[str]) -> ControlTarget:
    name, _, number = word.partition(".")
    for full in (name, f"{name}-server"):
        if full in known:
            return ControlTarget(full, number)
    raise UnknownServer(f"{word}: expected {', '.join(GROUPS)}, or one of {', '.join(known)}")


def configurations(server: str, swift_dir: Path) -> list[tuple[str, Path]]:
    """Returns (number, path) for each configuration of a server.

    The number is "" if there is a single configuration.
    """
    for name in _sources(server):
        for single in (swift_dir / f"{name}.conf", swift_dir / f"{name}.conf.d"):
            if presence.exists(single):
                return [("", single)]
        several = {
            path.name.removesuffix(".d").removesuffix(".conf"): path
            for path in presence.matching(swift_dir / name, "*")
            if path.name.endswith((".conf", ".conf.d"))
        }
        if several:
            return sorted(several.items(), key=lambda item: (len(item[0]), item[0]))
    return []


def _sources(server: str) -> tuple[str, ...]:
    if server in ROLE_PORTS:
        return (server,)
    own = (server,) if server in ("object-expirer", "container-reconciler") else ()
    return (*own, f"{server.partition('-')[0]}-server")


def pid_files(one: ControlTarget, swift_dir: Path, run_dir: Path, config_number: int | None) -> list[PidFile]:
    """Returns a pid file for each configuration. config_number selects only the n-th one, counting from 1."""
    found = [
        PidFile(run_dir / one.server / f"{number}.pid" if number else run_dir / f"{one.server}.pid", one.server, conf)
        for number, conf in configurations(one.server, swift_dir)
        if one.number in ("", number)
    ]
    return found if config_number is None else found[config_number - 1 : config_number]
