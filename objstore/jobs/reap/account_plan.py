"""Pure rules that decide which node reaps each container of a deleted account.

The account's primaries divide its containers by a hash of the name, so that they do not duplicate work. An unavailable
node would leave its share undone, so every node reaps all containers once the account has been due for a while.
"""

import hashlib
from collections.abc import Sequence

SHARED_FOR_S = 3600.0
"""How long after an account becomes due each node reaps only its own share."""


def is_reaped_locally(container: str, index: int, primary_count: int, overdue_s: float) -> bool:
    """Returns whether this node reaps a container.

    index: This node's index among the account's primaries.
    overdue_s: The time since the account became due for reaping.
    """
    if overdue_s >= SHARED_FOR_S:
        return True
    digest = hashlib.md5(container.encode("utf-8", "surrogateescape"), usedforsecurity=False).digest()
    return int.from_bytes(digest, "big") % primary_count == index


def targets_for_replica[T](targets: Sequence[T], place: int, place_count: int) -> list[T]:
    """Returns the update targets for the replica at index `place` of `place_count`.

    Together the replicas update all targets, and each replica updates at least one.
    """
    return list(targets[place::place_count]) or [targets[place % len(targets)]]
