"""The quorum rule: how many replicas of a partition are enough. Pure.

Every other module takes these numbers from here, which tests/unit/backend/consistency/test_quorum_rule.py enforces.

    replicas        1  2  3  4  5
    quorum_size     1  1  2  2  3    half, rounded up, as in Swift
    majority        1  2  2  3  3    more than half, so that any two majorities share a replica

    scheme                  2+2  3+2  4+2  3+3  5+3  8+4
    fragment_write_quorum     3    4    5    4    6    9    one more than the data fragments
    fragment_read_quorum      2    3    4    3    5    8    the data fragments

write_quorum.py, read_quorum.py and fragment_quorum.py decide which responses count, and joint_quorum.py how a moving
replica counts.
"""

from objstore.core.policy import ErasureScheme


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


def fragment_write_quorum(scheme: ErasureScheme) -> int:
    """Returns the number of drives that must accept a write of an erasure-coded object before it is acknowledged.

    The object then survives the loss of one more drive. The quorum is also a majority, which makes a difference only
    for a scheme with more parity fragments than data fragments.
    """
    return max(scheme.data_fragments + 1, majority(scheme.fragment_count))


def fragment_read_quorum(scheme: ErasureScheme, *, is_last_resort: bool = True) -> int:
    """Returns the number of drives that a strong read must hear: enough to decode, and one of every majority.

    is_last_resort: No further drive responds. Otherwise the read hears a majority, so that any two reads share a drive.
    """
    return max(scheme.data_fragments, required_replicas(scheme.fragment_count, is_strong=not is_last_resort))


def vouching_count(replica_count: int, scheme: ErasureScheme | None = None) -> int:
    """Returns the number of replica slots of which one has taken part in every acknowledged write."""
    of_put = replica_count if scheme is None else fragment_write_quorum(scheme)
    return replica_count - min(majority(replica_count), of_put) + 1
