"""The usable capacity of each storage policy: the size of the objects that fit, after redundancy. No I/O."""

from collections.abc import Iterable, Mapping
from typing import Any

from objstore.cluster.health.availability import UPLOAD_MIN_BYTES
from objstore.cluster.policies.guarantees import describe_scheme
from objstore.core.policy import Policy
from objstore.ring.model import Ring


def usable_capacity(policy: Policy, ring: Ring, drives: Iterable[Mapping[str, Any]]) -> dict[str, Any] | None:
    """Returns a policy's `size_bytes` and `free_bytes`, or None if none of its drives is available.

    drives: The drives of a cluster report, with the partitions that each ring has `assigned` to them.

    Every drive receives its share of each upload, so the first one to be full sets the limit. Policies that share
    drives share their space, so their figures do not add up. Uploads cannot use a drive's reserve.
    """
    stored = policy.erasure.data_fragments if policy.erasure else 1
    usable = [each for each in drives if not each["problem"] and each.get("assigned", {}).get(policy.ring_name)]
    if not usable:
        return None

    def limit(key: str) -> int:
        # Each drive reports its whole file system, which several drives may share.
        per_partition = (
            max(0, each[key] - each["reserved_bytes"]) / each["sharing"] / each["assigned"][policy.ring_name]
            for each in usable
        )
        return int(round(stored * ring.partition_count * min(per_partition)))

    return {
        "policy": policy.name,
        "scheme": describe_scheme(policy.erasure or ring.replica_count),
        "is_default": policy.is_default,
        "size_bytes": limit("size_bytes"),
        "free_bytes": free_bytes if (free_bytes := limit("free_bytes")) >= UPLOAD_MIN_BYTES else 0,
    }
