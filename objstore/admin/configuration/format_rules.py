"""The conditions for changing the settings on which the native format of versions (core/entries.py) depends.

stored_format may rise only if every server can read the new format. Neither it nor the consistency may be lowered while
a bucket is native. The functions raise DomainError, ConfigError or OSError.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import closing, suppress

from objstore.admin.check.drives import ClusterDrives
from objstore.admin.configuration.catalog import SettingRefused
from objstore.admin.configuration.node_files import NodeFiles
from objstore.admin.fan_out import query_other_nodes
from objstore.admin.native_buckets import native_buckets, refuse_native
from objstore.admin.reloads import THIS_MACHINE
from objstore.admin.reports.stored_totals import local_drives
from objstore.cluster.agent.client import CoordinatorClient, is_multi_node
from objstore.cluster.agent.rpc import REQUEST_TIMEOUT_S
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.identity import identity_of
from objstore.cluster.local.servers import scan_servers
from objstore.cluster.state import members
from objstore.cluster.state.members import NODES_MAX, ClusterMember
from objstore.config.cluster import OWN_SECTION, load_cluster
from objstore.core.entries import ENTRIES_FORMAT
from objstore.db.location import CONTAINERS
from objstore.http.client.peer_identity import calling_as
from objstore.runtime import green
from objstore.runtime.process import control, lock
from objstore.wire.check import CheckOperation
from objstore.wire.consistency.times import AVAILABLE, STRONG

_FORMAT = f"{OWN_SECTION}.stored_format"
_CONSISTENCY, _PROXY_CONSISTENCY = f"{OWN_SECTION}.consistency", "proxy-server.consistency"
_FIRST_RELEASE = 0, 5
"""The first release that reads ENTRIES_FORMAT."""

Values = Mapping[str, str | None]
"""Valid values by the full names of their settings. None unsets one."""


def check_upgraded(directory: ClusterDirectory, values: Values) -> None:
    """Refuses to confirm the format unless every node and every server in the rings is known to read it."""
    if not _confirms_format(directory, values):
        return
    others = query_other_nodes(directory, _release_of, REQUEST_TIMEOUT_S)
    releases = {**_own_release(directory), **others.good}
    problems = {
        name: f"it runs release {release or '0.3 or earlier'}"
        for name, release in releases.items()
        if tuple(map(int, re.findall(r"\d+", release)[:2])) < _FIRST_RELEASE
    }
    if problems := problems | others.problems or green.in_hub(lambda: _foreign_problems(directory)):
        listed = "; ".join(f"{name}: {problem}" for name, problem in sorted(problems.items()))
        raise SettingRefused(
            f"stored_format={ENTRIES_FORMAT} needs every node to be running release 0.5 or later ({listed}); "
            "nothing was changed"
        )


def endangering_change(directory: ClusterDirectory, values: Values) -> str:
    """Returns the first of the changes that native buckets would not tolerate, as text, or "" if there is none."""
    cluster = load_cluster(directory.etc)
    if cluster.stored_format < ENTRIES_FORMAT:
        return ""
    # An unset returns to each node's own line, which this node does not know.
    is_lowered = {
        _FORMAT: _format_in(values) < ENTRIES_FORMAT,
        _CONSISTENCY: (values.get(_CONSISTENCY) or "").lower() != STRONG,
        _PROXY_CONSISTENCY: (values.get(_PROXY_CONSISTENCY) or "").lower() == AVAILABLE
        or (not cluster.is_strong and (values.get(_PROXY_CONSISTENCY) or "").lower() != STRONG),
    }
    name = next((name for name in values if is_lowered.get(name)), "")
    return name and (f"unsetting {name}" if values[name] is None else f"{name}={values[name]}")


def check_none_native(directory: ClusterDirectory, change: str) -> None:
    """Refuses a change while a bucket is native. A cluster that has never had a bucket need not be running."""
    if not (is_multi_node(directory) or lock.is_held(directory.run)):
        drives = local_drives(directory, "container")
        if all(drive.is_dir() and not any((drive / CONTAINERS).glob("*")) for drive in drives):
            return
    refuse_native(native_buckets(load_cluster(directory.etc), has_had_entries=True), change)


def _confirms_format(directory: ClusterDirectory, values: Values) -> bool:
    """An unset does so too if it restores the line with which the cluster was created."""
    return _FORMAT in values and int(NodeFiles(directory).value_after(values, _FORMAT) or 0) >= ENTRIES_FORMAT


def _format_in(values: Values) -> int:
    return int(values.get(_FORMAT) or 0)


def _release_of(client: CoordinatorClient, node: ClusterMember) -> str:
    rows = client.report(node, "status").objects("nodes", NODES_MAX)
    return min((row.text("release") if "release" in row else "" for row in rows), default="")


def _own_release(directory: ClusterDirectory) -> dict[str, str]:
    """The supervisor may be older than this command. A stopped node has none."""
    with suppress(control.NotRunning):
        return {THIS_MACHINE: control.send_command(directory.run, {"do": "status"}).get("release", "")}
    return {}


def _foreign_problems(directory: ClusterDirectory) -> dict[str, str]:
    """Queries the servers in the rings that belong to no member, such as Swift's. CHECK is as new as the format."""
    cluster, known = load_cluster(directory.etc), members.read(directory.etc)
    own = {server.address for server in scan_servers(directory)}
    own |= {(node.ip, port) for node in (known.nodes if known else ()) for port in node.ports.values()}
    with calling_as(identity_of(cluster)):
        drives = ClusterDrives(cluster, {}, {})
        with closing(drives.client):
            devices = {drive: drives.location(drive).device for drive in drives.all()}
            foreign = [drive for drive, device in devices.items() if (device.ip, device.port) not in own]
            drives.each(foreign, lambda drive: drives.call(drive, CheckOperation.PING))
    return drives.silent
