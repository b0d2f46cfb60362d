"""The conditions for lowering the consistency, on which some features of versioned buckets depend.

It may not be lowered while such a bucket has object lock or snapshots or is being moved, or while the cluster has such
buckets together with storage classes or a second site. The functions raise DomainError, ConfigError or OSError.
"""

from collections.abc import Mapping

from objstore.admin.reports.stored_totals import local_drives
from objstore.admin.versioned_buckets import ConsistencyNeeded, listed, needs_strong_consistency, versioned_buckets
from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.core.wire.consistency.times import AVAILABLE, STRONG
from objstore.runtime.config.cluster import OWN_SECTION, load_cluster
from objstore.runtime.config.site import SiteFile
from objstore.runtime.disk import presence
from objstore.runtime.process import lock
from objstore.storage.db.location import CONTAINERS

_CONSISTENCY, _PROXY_CONSISTENCY = f"{OWN_SECTION}.consistency", "proxy-server.consistency"


def endangering_change(directory: ClusterDirectory, values: Mapping[str, str | None]) -> str:
    """Describes the change that may lower the consistency, or returns "" if there is none.

    values: Valid values by the full names of their settings. None unsets one.
    """
    # An unset returns to each node's own line, which this node does not know.
    of_cluster, of_proxy = ((values.get(name) or "").lower() for name in (_CONSISTENCY, _PROXY_CONSISTENCY))
    is_lowered = {
        _CONSISTENCY: of_cluster != STRONG,
        _PROXY_CONSISTENCY: of_proxy == AVAILABLE or (of_proxy != STRONG and not load_cluster(directory.etc).is_strong),
    }
    for name in values:
        if is_lowered.get(name):
            return f"unsetting {name}" if values[name] is None else f"{name}={values[name]}"
    return ""


def check_tolerated(directory: ClusterDirectory, change: str) -> None:
    """Refuses a change that a bucket would not tolerate. A cluster without buckets need not be running."""
    if not (is_multi_node(directory) or lock.is_held(directory.run)):
        drives = local_drives(directory, "container")
        if all(presence.is_usable_dir(drive) and not any((drive / CONTAINERS).glob("*")) for drive in drives):
            return
    cluster = load_cluster(directory.etc)
    if SiteFile(directory.etc).current().role or cluster.policies.by_class:
        if versioned_buckets(cluster):
            feature = "storage classes, which need" if cluster.policies.by_class else "a second site, which needs"
            raise ConsistencyNeeded(f"{change} is not possible: the cluster has {feature} strong consistency")
    elif buckets := versioned_buckets(cluster, where=needs_strong_consistency):
        raise ConsistencyNeeded(
            f"{change} is not possible while buckets have object lock or snapshots, or are being moved: "
            f"{listed(buckets)}; these features need strong consistency"
        )
