"""The quorum rule: how many replicas of a partition are enough. Pure.

Every other module takes these numbers from here, which tests/unit/consistency/test_quorum_rule.py enforces.

    replicas        1  2  3  4  5
    quorum_size     1  1  2  2  3    half, rounded up, as in Swift
    majority        1  2  2  3  3    more than half, so that any two majorities share a replica

write_quorum.py and read_quorum.py decide which responses count, and joint_quorum.py how a moving replica counts.
"""

from __future__ import annotations


def quorum_size(replica_count: int) -> int:
    """Returns the size of a quorum without strong consistency: half of the replicas, rounded up.

    replica_count: The replicas of the ring, at least 1.
    """
    assert replica_count >= 1
    return (replica_count + 1) // 2


def majority(replica_count: int) -> int:
    """Returns the smallest number above half of the replicas."""
    return replica_count // 2 + 1


def required_replicas(replica_count: int, *, is_strong: bool) -> int:
    """Returns the number of replicas that must accept a write before it is acknowledged."""
    return majority(replica_count) if is_strong else quorum_size(replica_count)
