"""Decides which storage policy wins when two replicas of a container were created with different ones.

The result depends only on the state of the two replicas, so both sides reach the same one. See
doc/formats/databases.md.
"""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class PolicyClaim:
    """The state of one replica that matters for the choice of policy. Timestamps are in their stored form."""

    policy_index: int
    put_timestamp: str
    delete_timestamp: str
    status_changed_at: str
    object_count: int

    @property
    def is_deleted(self) -> bool:
        return not self.object_count and self.delete_timestamp > self.put_timestamp

    @property
    def is_recreated(self) -> bool:
        """Whether the container was deleted and has been created again."""
        return self.put_timestamp > self.delete_timestamp > "0000000000.00000"


def winner(ours: PolicyClaim, theirs: PolicyClaim) -> PolicyClaim:
    """Returns the claim whose policy both replicas adopt."""
    if ours.is_deleted != theirs.is_deleted:
        return theirs if ours.is_deleted else ours
    if ours.is_deleted:
        return max(ours, theirs, key=lambda claim: claim.status_changed_at)
    earlier, later = sorted((ours, theirs), key=lambda claim: claim.status_changed_at)
    if earlier.status_changed_at < max(ours.delete_timestamp, theirs.delete_timestamp) < later.status_changed_at:
        return later  # The earlier claim is that of a container which has since been deleted.
    if ours.is_recreated != theirs.is_recreated:
        recreated, other = (ours, theirs) if ours.is_recreated else (theirs, ours)
        # A re-creation does not count if the other replica has a later deletion.
        if recreated.put_timestamp > other.delete_timestamp:
            return recreated
    return earlier
