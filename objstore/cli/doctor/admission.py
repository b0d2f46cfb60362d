"""The doctor's checks of which hosts may connect to the storage servers (cluster/local/peer_allowlist.py) and to
rsync."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from objstore.cli.doctor.checks import DoctorFinding
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local import rsyncd
from objstore.cluster.local.peer_allowlist import allowlist_of
from objstore.cluster.local.servers import PROXY_NODE, ServerFile
from objstore.cluster.trust.live_traffic import read_policy
from objstore.core.addresses import is_loopback
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.net.listen import format_address

_KEY_HOLDERS = "cluster-key"


def check_admission(servers: Sequence[ServerFile]) -> Iterator[DoctorFinding]:
    """Yields one finding if storage servers that are reachable from other hosts admit every address."""
    open_ones = [
        server
        for server in servers
        if server.node != PROXY_NODE and allowlist_of(server) is None and not is_loopback(server.address[0])
        if not _key_holders(server.swift_dir)
    ]
    if open_ones:
        where = ", ".join(f"{server.role} {format_address(server.address)}" for server in open_ones[:3])
        more = f" and {len(open_ones) - 3} more" if len(open_ones) > 3 else ""
        yield DoctorFinding(
            "admission",
            f"any host that can reach these storage servers can read and write their data: {where}{more}",
            "set admit = rings in [DEFAULT] of their files, and admit_hosts = ADDRESS … for proxies outside the rings",
        )


def admitted(servers: Sequence[ServerFile]) -> list[str]:
    """Returns the addresses and networks that any local storage server admits.

    "all" stands for an unrestricted server.
    """
    found: dict[str, None] = {}
    for server in servers:
        if server.node != PROXY_NODE:
            gate = allowlist_of(server)
            found |= dict.fromkeys(_key_holders(server.swift_dir) or (["all"] if gate is None else gate.addresses()))
    return list(found)


def admitted_to_rsync(directory: ClusterDirectory) -> list[str]:
    """Returns the addresses and networks that the directory's rsync daemon admits, or [] if none is configured."""
    if holders := _key_holders(directory.etc):
        return holders if holders == [_KEY_HOLDERS] and not read_policy(directory.etc).encrypts else holders[1:]
    try:
        return rsyncd.allowed((directory.etc / rsyncd.FILE_NAME).read_text(encoding="utf-8", errors="replace"))
    except OSError:
        return []


def _key_holders(swift_dir: Path) -> list[str]:
    """Returns who is admitted if the cluster key is required, and [] otherwise."""
    try:
        policy = read_policy(swift_dir)
    except ConfigError:
        return []
    return [_KEY_HOLDERS] if policy.mode.requires_key else []
