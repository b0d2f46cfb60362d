"""The rsync_module template of every replicator, which names the rsync daemon and module that hold a peer's drives.

The fields are ip, port, replication_ip, replication_port, region, zone, device and meta. IPv6 addresses are put in
brackets. A template must name a daemon, as HOST::MODULE or rsync://HOST[:PORT]/MODULE. Anything that rsync would treat
as a local directory or an ssh host is refused. See doc/formats/replication.md.
"""

import re
import shutil

from objstore.ring.model import ReplicaLocation

PROGRAM = "rsync"
CLUSTER_OPTION = "--suffix=.objstore-"
"""Carries the sender's cluster ID to the daemon's check (cluster/local/rsyncd.py). rsync has no option for such a
purpose; this one reaches the daemon and has no effect without --backup, so daemons without the check accept it too."""
REFUSAL = "objstore refuses this transfer: "
"""Precedes the reason when that check fails."""
_MODULE = re.compile(r"(?:rsync://[^\s/]+/[^\s]+|[^\s:/-][^\s/]*::[^\s]+|\[[0-9a-fA-F:]+\]::[^\s]+)\Z")
_FIELDS = ("ip", "port", "replication_ip", "replication_port", "region", "zone", "device", "meta")


def module_of(template: str, node: ReplicaLocation) -> str:
    """Returns the module that holds a peer's drives, without a trailing slash.

    Raises ValueError if the result is not a module of a daemon. The fields come from the ring, whose content must never
    become an option or a command.
    """
    device = node.device
    module = template.format(
        ip=_bracketed(device.ip),
        port=device.port,
        replication_ip=_bracketed(device.replication_ip),
        replication_port=device.replication_port,
        region=device.region,
        zone=device.zone,
        device=device.device,
        meta=device.meta,
    ).rstrip("/")
    if _MODULE.match(module) is None or "/../" in f"{module}/":
        raise ValueError(f"{module!r} is not a module of an rsync daemon")
    return module


def checked_module(template: str) -> str:
    """Validates and returns a template from the settings. Raises ValueError."""
    try:
        sample = template.format(**dict.fromkeys(_FIELDS, "1"))
    except (KeyError, IndexError, AttributeError) as error:
        raise ValueError(f"unknown field {error}") from None
    if _MODULE.match(sample) is None:
        raise ValueError("it is neither HOST::MODULE nor rsync://HOST:PORT/MODULE")
    return template


def cluster_options(cluster: str) -> list[str]:
    """Returns the rsync options that carry the sender's cluster ID, or none if the ID is ""."""
    return [f"{CLUSTER_OPTION}{cluster}"] if cluster else []


def is_installed() -> bool:
    return shutil.which(PROGRAM) is not None


def _bracketed(ip: str) -> str:
    return f"[{ip}]" if ":" in ip else ip
