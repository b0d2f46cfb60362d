"""Decides whether a deletion from another cluster ends a legal hold. The module does no I/O.

A cluster deletes a version only after its hold has been lifted, and the tombstone then replaces the record of that. The
deletion therefore stands for the end of every hold that its sender has had. Any other hold belongs to this cluster.
"""

from collections.abc import Mapping

from objstore.client.copying.version import ObjectVersion
from objstore.core.object_lock import ON
from objstore.core.replicas import HOLD_CHANGED, HOLD_RECEIVED, SENDER
from objstore.core.version_names import NULL
from objstore.proxy.object_layer.replicas.headers import described


def hold_mark(version: ObjectVersion, sender: str) -> dict[str, str]:
    """Returns the header that records that the last change of a version's hold has come from this sender."""
    changed = version.hold.changed
    return {HOLD_RECEIVED: f"{changed.normal}:{sender}"} if changed.is_set() else {}


def lifted_hold(headers: Mapping[str, str], sender: str, shared_before_s: float) -> str | None:
    """Returns the value of LIFTED_HOLD if a stored version has a hold that the sender has had, or else None.

    shared_before_s: The sender also has what clients of this cluster have changed before this time.
    """
    version = described("", NULL, headers)
    if mark := hold_mark(version, sender):
        is_received = headers.get(HOLD_RECEIVED) == mark[HOLD_RECEIVED]
    else:
        is_received = version.is_replica and headers.get(SENDER, "") in ("", sender)
    is_shared = max(version.time, version.hold.changed).seconds < shared_before_s
    return headers.get(HOLD_CHANGED, "") if version.hold.value == ON and (is_received or is_shared) else None
