"""Ends the markers of incomplete replicas (storage/db/damage.py), and passes on those that have no source.

Every write that a replica has acknowledged is on a majority. The replica therefore has all of them again once it has
received the database from so many intact members that the remaining ones, including itself, are no majority. A stale
member counts unless it is new (losses/inheritance.py). Of three replicas, both others are needed, because a write may
have reached only one of them. Otherwise the marker stays until `objstore check --repair` has restored the rows. See
doc/decisions/0084-lost-databases.md.
"""

import logging
import time
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto

from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.peers.database_replication import CallSucceeded, DatabaseLocation, DatabasePeers
from objstore.backend.peers.failure import NodeFailure
from objstore.core.errors import NotFound
from objstore.core.wire.consistency import backfill
from objstore.core.wire.container_change import is_confirmed
from objstore.core.wire.request import DAMAGED
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation, Ring
from objstore.storage.db import losses
from objstore.storage.db.damage import Loss, MarkerTimes
from objstore.storage.db.database import Database
from objstore.storage.db.replication import outbound

IN_FLIGHT_S = 20.0
"""The age at which a marker may end. A write that the replica has just acknowledged may be on its way to the others."""
_log = logging.getLogger("objstore.replication")


class Refill(Enum):
    """The result of asking the members of a partition to push a database to one of them."""

    COMPLETE = auto()
    """The target has every acknowledged write."""
    NO_SOURCE = auto()
    """All members have responded, but too few of them are intact and have not been replaced."""
    UNDECIDED = auto()


@dataclass(frozen=True, slots=True)
class DatabaseHealer:
    """The methods raise the errors of Database.

    is_strong: Whether only the members of a partition acknowledge writes.
    """

    peers: DatabasePeers
    is_strong: bool = True

    def heal(self, database: Database, ring: Ring, own: int | None) -> bool:
        """Tries to end the markers of a local replica, and returns whether it is complete.

        own: The ID of its drive, or None if the drive has left the ring.
        """
        if (loss := losses.inspect(database)) is Loss.NONE:
            return True
        times, partition = losses.marker_times(database), _partition(database, ring)
        members = ring.members(partition)
        if not any(node.id == own for node in members):
            is_done = self._hand_over(database, loss, members, partition)
        elif len(members) == 1:
            is_done = loss is Loss.ROWS and _is_deleted_for_good(database)
        else:
            assert own is not None
            is_done = _is_settled(times) and self._refill(database, ring, own) is Refill.COMPLETE
        return is_done and losses.end_loss(database, times)

    def backfill(self, database: Database, loss: Loss, ring: Ring, target: ReplicaLocation) -> Refill:
        """Gives a stale replica what a local, incomplete one has lost. If that has no source, it gets the marker."""
        vouches = self._vouches(database, ring, target)
        if vouches is None or not (vouches or _is_settled(losses.marker_times(database))):
            return Refill.UNDECIDED
        result = self._refill(database, ring, target.id, [target.id] * vouches)
        place = DatabaseLocation(target, _partition(database, ring), database.location.hash)
        if result is Refill.NO_SOURCE and not self._mark(place, loss, if_missing=False):
            return Refill.UNDECIDED
        return result

    def _vouches(self, database: Database, ring: Ring, target: ReplicaLocation) -> bool | None:
        """Returns whether a stale replica has all that it has acknowledged, or None if it has not said so yet.

        It shows that like any member, by pushing the database to another one.
        """
        partition = _partition(database, ring)
        other = next(node for node in ring.members(partition) if node.id != target.id)
        headers = backfill.database_headers(other.id, ring.part_power, database.location.hash)
        reply = self.peers.catch_up(target, partition, headers, backfill.encode([partition]))
        if isinstance(reply, NodeFailure):
            return None
        if not reply.is_success:
            return False
        return bool(backfill.confirmed([partition], reply.headers, reply.body)) or None

    def _refill(self, database: Database, ring: Ring, target: int, vouching: Sequence[int] = ()) -> Refill:
        """Asks all other members to push the database to the drive `target`.

        vouching: The IDs of the drives that count without being asked.
        """
        partition, hash_hex = _partition(database, ring), database.location.hash
        members = ring.members(partition)
        headers, body = backfill.database_headers(target, ring.part_power, hash_hex), backfill.encode([partition])
        confirming, has_all_responses = set(vouching), True
        for node in (node for node in members if node.id != target):
            reply = self.peers.catch_up(node, partition, headers, body)
            if isinstance(reply, NodeFailure):
                has_all_responses = False
            elif reply.is_success and backfill.confirmed([partition], reply.headers, reply.body):
                confirming.add(node.id)
            else:
                has_all_responses &= DAMAGED in reply.headers or reply.status == HTTPStatus.CONFLICT
        if includes_every_majority(members, confirming):
            return Refill.COMPLETE
        return Refill.NO_SOURCE if has_all_responses else Refill.UNDECIDED

    def _hand_over(self, database: Database, loss: Loss, members: Sequence[ReplicaLocation], partition: int) -> bool:
        """Returns whether the members need no longer learn of the loss on a drive that is not one of them.

        With strong consistency, such a drive has acknowledged nothing that the backfill of its successor has not
        covered. The exception is the only replica, if it was moved without a backfill.
        """
        if self.is_strong and len(members) > 1:
            return True
        places = [DatabaseLocation(node, partition, database.location.hash) for node in members]
        return all([self._mark(place, loss, if_missing=True) for place in places])

    def _mark(self, place: DatabaseLocation, loss: Loss, *, if_missing: bool) -> bool:
        reply = self.peers.mark_incomplete(place, has_settings=loss is Loss.ROWS, if_missing=if_missing)
        if not isinstance(reply, CallSucceeded):
            _log.warning("hash=%s peer=%s problem=%r: the damage marker was not passed on", place.hash, place, reply)
        return isinstance(reply, CallSucceeded)


def includes_every_majority(members: Sequence[ReplicaLocation], drives: set[int]) -> bool:
    """Returns whether some intact drives, given by their IDs, include a member of every write quorum.

    The destination of a move does not count, because earlier writes have not needed it.
    """
    slots = replica_slots_of(members)
    others = [
        node for node in members if node.id not in drives and (slots.shared is None or node.index != slots.shared)
    ]
    return len(others) < slots.majority


def _is_settled(times: MarkerTimes) -> bool:
    """A time in the future, from a wrong clock, is as good as an old one."""
    return all(abs(time.time() - each / 1e9) >= IN_FLIGHT_S for each in times.values())


def _is_deleted_for_good(database: Database) -> bool:
    """Returns whether no row could bring the container back."""
    datadir = database.location.datadir
    try:
        state = database.read(lambda connection: outbound.local_state(connection, datadir))
    except NotFound:
        return False
    return state.is_deleted and (is_confirmed(state.delete_timestamp) or state.managed.is_retired)


def _partition(database: Database, ring: Ring) -> int:
    return ring.partition(bytes.fromhex(database.location.hash))
