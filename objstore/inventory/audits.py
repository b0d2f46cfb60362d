"""The CHECK operations that audit the file of a database, and compare and correct the contents of its rows."""

from __future__ import annotations

from objstore.ring.reload import ReloadingRing


def has_peers(ring: ReloadingRing) -> bool:
    """Returns whether the databases of a ring have more than one replica, as they may if there is no ring."""
    found = ring.find()
    return found is None or len(found.primaries(0)) > 1
