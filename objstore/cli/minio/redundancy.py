"""The scheme of a cluster that `objstore server` creates. This module does no I/O.

It has the parity that MinIO chooses for the same drives. A write needs one fragment more here than a read, so the
scheme has fewer data fragments where writes would otherwise stop with one node, and three drives get replicas.
"""

from collections.abc import Sequence

from objstore.cluster.policies.advice import REPLICAS
from objstore.cluster.policies.guarantees import Scheme, placement_refusal, predicted_guarantees
from objstore.core.policy import ErasureScheme
from objstore.ring.model import Device

_FRAGMENTS_MAX = 16
"""The size of MinIO's largest erasure set."""
_PARITY_FROM_DRIVES = ((8, 4), (6, 3), (4, 2))


def scheme_for(drive_counts: Sequence[int], parity: int | None) -> Scheme:
    """Returns the scheme for nodes with these numbers of drives.

    parity: The operator's choice, or None for MinIO's default. Raises ValueError if MinIO would refuse it too.
    """
    places = [(node, drive) for node, count in enumerate(drive_counts) for drive in range(count)]
    devices = [Device(id, 1, node, "", 0, "", 0, f"d{drive}", 1.0) for id, (node, drive) in enumerate(places)]
    width = min(len(devices), _FRAGMENTS_MAX)
    if parity is not None and parity > width // 2:
        raise ValueError(f"expected a parity of at most {width // 2} for {len(devices)} drive(s)")
    if parity == 0:
        return 1.0
    replicas = min(REPLICAS, float(len(drive_counts) if len(drive_counts) > 1 else len(devices)))
    parity = parity or next((found for drives, found in _PARITY_FROM_DRIVES if len(devices) >= drives), 0)
    node_failures = min(1, predicted_guarantees(replicas, devices, {}).nodes.writes) if len(drive_counts) > 1 else 0
    for data in range(width - parity, max(parity, 2) - 1, -1) if parity else ():
        scheme = ErasureScheme(data, parity)
        if not placement_refusal(scheme, devices):
            if not node_failures or predicted_guarantees(scheme, devices, {}).nodes.writes >= node_failures:
                return scheme
    return replicas
