"""Keeps an acknowledged PUT apart from another that has got the same timestamp by chance.

A primary that has the other write refuses this one, and the usual rules for conflicts apply. But a primary that does
not respond may have it too. Reads and replication compare only timestamps, so they would never notice the difference.
A PUT that has missed a primary is therefore stored again with an offset, unless it already has a random one.
With erasure coding, a primary that has refused its fragment counts as missed, because it gets no commit.

A random offset for every PUT would make this unnecessary only for plain objects. The id of a version has no offset, so
a failed write with the greater one would replace the acknowledged version.
"""

from random import randrange

from objstore.core.replicas import JITTER_OFFSETS
from objstore.core.timestamp import Timestamp
from objstore.proxy.server.services import RingLocation
from objstore.proxy.server.write.timestamps import Sent

_FIRST_OFFSET = 3
"""Follows the offsets of may_be_follow_up()."""


class TieBreaker:
    """Remembers the drives that have missed their last PUT. There is one instance per worker."""

    def __init__(self) -> None:
        self.absent: set[int] = set()

    def distinct(self, place: RingLocation, stamp: Timestamp) -> Timestamp:
        """Returns the timestamp for a plain object's PUT, with a random offset if a primary will probably miss it."""
        if self.absent.isdisjoint([node.id for node in place.members]):
            return stamp
        return Timestamp(stamp.ticks, randrange(_FIRST_OFFSET, JITTER_OFFSETS // 2))

    def needs_repeating(self, place: RingLocation, sent: Sent) -> bool:
        """Notes which primaries have responded to a PUT, and returns whether it may have an unnoticed rival."""
        write = sent.write
        if not self.absent and write.quorum.success_count == write.replicas.count:
            return False
        responded = {reply.device for reply in write.replies}
        missing = {node.id for node in place.members} - responded
        self.absent = (self.absent - responded) | missing
        return bool(missing) and write.quorum.has_success and not sent.stamp.offset
