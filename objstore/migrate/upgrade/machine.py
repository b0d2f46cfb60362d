"""The files and the drives of one machine. The functions raise ConfigError, DomainError or OSError."""

import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from typing import NamedTuple

from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.health.preflight import DRIVES_S
from objstore.cluster.local.identity import drive_paths, inspecting_guards
from objstore.cluster.local.servers import PROXY_NODE, ServerFile, scan_server, scan_servers
from objstore.cluster.state import members
from objstore.cluster.state.members import Members
from objstore.core.errors import DomainError
from objstore.core.upgrade_steps import EXEMPT_KEY, UpgradeStep
from objstore.migrate.upgrade.old_settings import read_old_settings
from objstore.ring.formats.ring_file import load
from objstore.ring.identity import format_mark
from objstore.ring.model import Ring
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.config.cluster import FILE_NAME, Cluster, load_cluster
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import is_mounted
from objstore.runtime.net.listen import Address
from objstore.runtime.process import expendable
from objstore.runtime.process.supervisor import CannotStart

ROLE = "upgrade"
"""The name of its processes and of their log."""
_SERVER_FILES = ("{}-server.conf", "{}-server.conf.d", "{}-server/*.conf*", "*/{}-server.conf")
SPIN_UP_S = 60.0


class UpgradeRefused(DomainError):
    """The upgrade cannot begin or continue. `lines` name the causes and the next step."""

    def __init__(self, *lines: str) -> None:
        super().__init__("\n".join(lines))
        self.lines = lines


class MachineDrive(NamedTuple):
    """A drive that the rings place on this machine. `name` is NODE/DRIVE."""

    name: str
    path: Path
    servers: tuple[ServerFile, ...]


@dataclass(frozen=True)
class Machine:
    """`etc` has swift.conf. `directory` is None if there are only such files, as in /etc/swift."""

    etc: Path
    directory: ClusterDirectory | None = None

    @classmethod
    def of(cls, directory: ClusterDirectory) -> Machine:
        return cls(directory.etc, directory)

    @classmethod
    def at(cls, swift_dir: Path) -> Machine:
        directory = ClusterDirectory((etc := swift_dir.resolve()).parent)
        return cls(etc, directory if directory.etc == etc and directory.node_names() else None)

    @property
    def command(self) -> str:
        """The command that upgrades this machine."""
        return f"objstore upgrade {f'--cluster {self.directory.root}' if self.directory else f'--conf {self.etc}'}"

    @property
    def cluster(self) -> Cluster:
        return load_cluster(self.etc)

    @property
    def steps(self) -> frozenset[UpgradeStep]:
        """The completed steps."""
        return self.cluster.upgrade_steps

    @property
    def members(self) -> Members | None:
        return members.read(self.etc)

    @property
    def proxy_files(self) -> list[Path]:
        return [path for ending in ("", ".d") if presence.exists(path := self.etc / f"proxy-server.conf{ending}")]

    @property
    def has_keys(self) -> bool:
        return bool(self.proxy_files)

    @cached_property
    def servers(self) -> list[ServerFile]:
        """The storage servers."""
        if self.directory is not None:
            return [each for each in scan_servers(self.directory) if each.node != PROXY_NODE]
        return [
            scan_server(path, f"{kind}-server", "")
            for kind in STORAGE_KINDS
            for path in sorted(
                {path for each in _SERVER_FILES for path in presence.matching(self.etc, each.format(kind))}
            )
        ]

    @cached_property
    def drives(self) -> list[MachineDrive]:
        found: dict[Path, MachineDrive] = {}
        for server in self.servers:
            for path in drive_paths(server):
                name = f"{server.node}/{path.name}" if server.node else str(path)
                known = found.get(path, MachineDrive(name, path, ()))
                found[path] = known._replace(servers=(*known.servers, server))
        return list(found.values())

    def rings(self) -> dict[str, Ring]:
        names = "account", "container", *(policy.ring_name for policy in self.cluster.policies)
        return {name: load(self.etc / f"{name}.ring.gz") for name in names}

    def node_names(self) -> dict[Address, str]:
        """Returns the node of every server that an upgrade of the directory reaches."""
        if (known := self.members) is not None:
            return {address: node.name for node in known.nodes for address in node.server_addresses}
        return {server.address: server.node for server in self.servers if server.node}

    def usable_drives(self, deadline_s: float = SPIN_UP_S) -> list[MachineDrive]:
        """Returns the drives that respond, and that their servers would use. It starts threads."""
        found = call_with_timeout({drive.name: partial(_is_usable, drive) for drive in self.drives}, deadline_s)
        return [drive for drive in self.drives if found.get(drive.name)]

    def old_drives(self, deadline_s: float = DRIVES_S) -> list[MachineDrive]:
        """Returns the usable drives that have the format of an earlier release. It starts threads."""
        calls = {drive.name: partial(_is_old, drive) for drive in self.drives}
        found = call_with_timeout(calls, deadline_s)
        return [drive for drive in self.drives if found.get(drive.name)]


def refuse_old_drives(server: ServerFile) -> None:
    """Raises CannotStart if a server that runs as a service of its own has a drive in an earlier format."""
    drives = [MachineDrive(str(path), path, (server,)) for path in drive_paths(server)]
    calls = {drive.name: partial(_is_old, drive) for drive in drives}
    # The threads run in another process, because a supervisor must have none when it forks.
    found = expendable.result_of(partial(call_with_timeout, calls, DRIVES_S))
    if old := sorted(name for name, is_old in found.items() if is_old):
        advice = f"stop all servers and daemons, and run: {Machine.at(server.swift_dir).command}"
        raise CannotStart([f"{', '.join(old)}: has the format of Swift or of an earlier release; {advice}"])


def refuse_exemptions(etc: Path) -> None:
    """Raises CannotStart if a server that runs as a service of its own would silently ignore unauthenticated_hosts."""
    if read_old_settings(etc).exempt:
        raise CannotStart(
            [f"{etc / FILE_NAME}: has {EXEMPT_KEY} of an earlier release; run: {Machine.at(etc).command}"]
        )


def owner_of(drive: Path) -> os.stat_result | None:
    """Returns the status of a data directory that belongs to a user other than root."""
    return next((status for status in _data_directories(drive) if status.st_uid), None)


def _data_directories(drive: Path) -> Iterator[os.stat_result]:
    for pattern in ("accounts", "containers", "objects*"):
        yield from (path.stat() for path in presence.matching(drive, pattern))


def _is_usable(drive: MachineDrive) -> bool:
    with suppress(OSError):
        checks_mount = any(server.settings.mount_check for server in drive.servers)
        if is_mounted(drive.path) if checks_mount else presence.is_usable_dir(drive.path):
            os.listdir(drive.path)
            guards = inspecting_guards(drive.servers, accepts_old=True)
            return not any(guard.problem(drive.path.name) for guard in guards)
    return False


def _is_old(drive: MachineDrive) -> bool:
    with suppress(OSError):
        return format_mark.is_old(drive.path) and _is_usable(drive)
    return False
