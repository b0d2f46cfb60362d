"""The part of the state of bucket replication that a write needs (object_layer/versions/replicated.py)."""

from typing import Protocol

from objstore.core.timestamp import Timestamp

BUCKET_REPLICATION = "objstore.bucket_replication"
"""A function that returns the BucketReplication for an environ. It is set before the first filter runs."""


class UnsentDeletions(Protocol):
    def old_deletion(self, account: str, bucket: str, key: str) -> Timestamp:
        """Returns the timestamp in the row of a deleted key if a destination is far behind, and otherwise ZERO.

        That row is kept until it has been sent, but the object's tombstone is not. Raises DomainError.
        """
