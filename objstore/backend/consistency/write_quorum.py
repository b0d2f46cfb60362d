"""The status of a write, decided from the statuses of its replicas. Pure.

A write has one slot per replica. A slot holds the status of its primary, or of the handoff that replaced it, and a
success is never overwritten. The client gets a success only if a quorum of slots succeeded: half the replicas, rounded
up (2 of 3, 2 of 4, 1 of 2). Client errors (4xx) need a quorum too, because one lagging replica must not decide for all.
Without any quorum the status is 503: the write may or may not survive, and the client retries.

A 404 from a handoff says nothing about the object, which lives on the primary that the handoff replaces, so it does not
count towards a 404. A DELETE takes effect even where there is no object, because its tombstone hides a copy that
arrives later. Every 404 therefore counts towards its quorum, and one replica that had the object is enough for 204,
since reads would have found it there.

A 404 from primaries does not prove absence either if another replica has the object: all its copies may be on handoffs
that stored them while the primaries were down. A POST of an object therefore ignores 404s once there is a success
(`ignores_404_after_success`); without a quorum of successes, its outcome is unknown. With strong consistency it also
does not return 404 while a response is outstanding (`needs_all`): a PUT may be on its way to that replica, and the POST
would become visible with it.

A replica that responds to an object write with 409 has a newer state from a concurrent write. That is the same as if
the write had been stored and replaced at once. If no status has a quorum, such replicas therefore count as successes
(`counts_newer_as_stored`). For containers and accounts, 409 has other meanings.

    statuses of 3 slots   result
    201 201 -             201   (the proxy waits briefly for the third, which cannot change the result)
    201 507 -             undecided
    201 507 507           503
    404 404 204           404, or 204 for a DELETE
    404 404 202           503 for a POST of an object
    404 204 503           503, or 204 for a DELETE: deleted on one replica and absent on another
    201 409 -             503, or 201 for an object: one replica stored it, another has a newer one
    404 404* 404*         503 (* from handoffs; two primaries did not respond, so the client retries)

With strong consistency (`is_strong`), every majority must include every acknowledged write (read_quorum.py). A quorum
is then a majority (3 of 4, 2 of 2), and handoffs do not count, although they keep what they store. A stale primary
(in_sync_replicas.py) may have lost a later write, or the rows of a container that is being deleted, so its status
counts only once all others have responded. Even then it does not override a primary that found nothing to change: the
replicas that succeeded may have missed a DELETE, and the stale one may have lost it.

See doc/formats/servers.md.
"""

from collections import Counter
from collections.abc import Iterable

from objstore.backend.consistency.quorum import required_replicas
from objstore.http.status import HTTPStatus, is_success

_CLASSES = (2, 3, 4)
_HANDOFF_NOT_FOUND = -int(HTTPStatus.NOT_FOUND)
"""Represents a handoff's 404, so that it belongs to no status class."""


def is_done(method: str, status: int) -> bool:
    """Returns whether this status means that the write was applied. A DELETE writes a tombstone even with 404."""
    return is_success(status) or (method == "DELETE" and status == HTTPStatus.NOT_FOUND)


class WriteQuorum:
    """The statuses of one write, and the rules for counting them.

    required: The size of the quorum, if it is not that of a replicated write.
    counts_404_as_deleted: Given one success, every 404 counts as a success (DELETE of an object).
    ignores_404_after_success: Given one success, a 404 does not count (POST of an object).
    counts_newer_as_stored: Given one success and no other quorum, a 409 counts as a success (objects).
    is_strong: Applies the rules of strong consistency; see the module's docstring.
    is_promised: Servers store the write only under their promise (proxy/server/consistency/promises.py). A 409 means
    that the promise has ended, and counts as a success if there is another success.
    """

    __slots__ = (
        "_slots",
        "_counts_404_as_deleted",
        "_ignores_404_after_success",
        "_counts_newer_as_stored",
        "is_strong",
        "is_promised",
        "quorum",
        "success_count",
        "_held",
    )

    def __init__(
        self,
        slot_count: int,
        required: int = 0,
        *,
        counts_404_as_deleted: bool = False,
        ignores_404_after_success: bool = False,
        counts_newer_as_stored: bool = False,
        is_strong: bool = False,
    ) -> None:
        self._slots: list[int] = [0] * slot_count
        self._counts_404_as_deleted = counts_404_as_deleted
        self._ignores_404_after_success = ignores_404_after_success
        self._counts_newer_as_stored = counts_newer_as_stored and not is_strong
        self.is_strong = is_strong
        self.is_promised = False
        self.quorum = required or required_replicas(slot_count, is_strong=is_strong)
        self.success_count = 0
        self._held: dict[int, int] = {}

    def record(self, slot: int, status: int, *, is_primary: bool = True, has_vote: bool = True) -> None:
        """Records the final status of a slot's replica.

        A success is kept. A later status replaces any other, except that a handoff's 404 does not replace a primary's
        status.
        """
        if self.is_strong and is_primary and not has_vote:
            self._held[slot] = status
        else:
            self._count(slot, status, is_primary)
        if self._held and self._may_count_held():
            held, self._held = self._held, {}
            for each, held_status in held.items():
                self._count(each, held_status, True)

    def hold(self, slot: int) -> None:
        """Stops counting a slot whose primary has turned out to be stale."""
        self._held[slot], self._slots[slot] = self._slots[slot], 0
        self.success_count -= is_success(self._held[slot])

    def counts_as_deleted(self, status: int) -> bool:
        return self._counts_404_as_deleted and status == HTTPStatus.NOT_FOUND

    def _may_count_held(self) -> bool:
        """Returns whether the statuses of stale primaries may count.

        They may when all slots have responded, unless an in-sync primary found nothing where another succeeded. That
        exception does not apply to a DELETE of an object, which is stored in any case.
        """
        if not all(slot in self._held or self._has_responded(slot) for slot in range(len(self._slots))):
            return False
        statuses = [*self._slots, *self._held.values()]
        is_contradicted = HTTPStatus.NOT_FOUND in self._slots and any(map(is_success, statuses))
        return self._counts_404_as_deleted or not is_contradicted

    def _count(self, slot: int, status: int, is_primary: bool) -> None:
        if is_success(self._slots[slot]) or (self.is_strong and not is_primary):
            return
        if is_primary or status != HTTPStatus.NOT_FOUND:
            self._slots[slot] = status
            self.success_count += is_success(status)
        elif not self._has_responded(slot):
            self._slots[slot] = _HANDOFF_NOT_FOUND

    @property
    def has_success(self) -> bool:
        """Whether a quorum has succeeded, so that the write is acknowledged whatever else arrives."""
        return self.success_count >= self.quorum

    @property
    def counts_as_success(self) -> bool:
        """Whether a quorum has succeeded when replicas with no object, or a newer one, are included."""
        return self._deleted() is not None or (self._superseded() is not None and self.verdict() is None)

    @property
    def is_split(self) -> bool:
        """Whether a quorum has responded but disagrees, so that only outstanding responses can decide."""
        responded = sum(map(self._has_responded, range(len(self._slots))))
        return responded >= self.quorum and self._decided() is None

    @property
    def needs_all(self) -> bool:
        """Whether a 404 may be returned only after every replica that got the request has responded."""
        return self.is_strong and self._ignores_404_after_success and self.verdict() == HTTPStatus.NOT_FOUND

    @property
    def is_contested(self) -> bool:
        """Whether some replicas have the object and others do not, and the successes are no quorum."""
        return self._ignores_404_after_success and not self.has_success and self.success_count > 0 and bool(self.absent)

    @property
    def absent(self) -> list[int]:
        """The slots whose primary lacks the object, while the result is 404 or undecided.

        Handoffs may hold the copies of these slots. The list is empty unless `ignores_404_after_success` is set.
        """
        if not self._ignores_404_after_success or self.verdict() not in (None, HTTPStatus.NOT_FOUND):
            return []
        return [slot for slot, status in enumerate(self._slots) if status == HTTPStatus.NOT_FOUND]

    def can_succeed(self, open_slots: Iterable[int]) -> bool:
        """Returns whether a quorum would succeed if every open slot did."""
        possible = sum(1 for slot in set(open_slots) if not is_success(self._slots[slot]))
        return self.success_count + possible >= self.quorum

    def verdict(self) -> int | None:
        """Returns the most frequent status of the status class that has a quorum, or None if no class has one."""
        if len(self._slots) - self._slots.count(0) < self.quorum:
            return None
        for hundreds in _CLASSES:
            statuses = [status for status in self._slots if status // 100 == hundreds and not self._is_doubted(status)]
            if len(statuses) >= self.quorum:
                return _most_frequent(statuses)
        return None

    def final(self) -> int:
        """Returns the status when no more responses will arrive: the decided status, or 503."""
        first = self._slots[0] if self.success_count >= self.quorum else 0
        if first and self._slots.count(first) == len(self._slots):
            return first  # All replicas have succeeded alike.
        decided = self._decided()
        return HTTPStatus.SERVICE_UNAVAILABLE if decided is None else decided

    def _decided(self) -> int | None:
        if self.is_promised and (status := self._success_with(HTTPStatus.CONFLICT)) is not None:
            return status
        for found in (self._deleted, self.verdict, self._superseded):
            status = found()
            if status is not None:
                return status
        return None

    def _deleted(self) -> int | None:
        """Returns the success status of a DELETE that has a quorum together with the replicas without the object."""
        return self._success_with(HTTPStatus.NOT_FOUND, _HANDOFF_NOT_FOUND) if self._counts_404_as_deleted else None

    def _superseded(self) -> int | None:
        """Returns the success status of a write that has a quorum together with the replicas that have a newer
        state."""
        return self._success_with(HTTPStatus.CONFLICT) if self._counts_newer_as_stored else None

    def _success_with(self, *as_good: int) -> int | None:
        successes = [status for status in self._slots if is_success(status)]
        if successes and len(successes) + sum(map(self._slots.count, as_good)) >= self.quorum:
            return _most_frequent(successes)
        return None

    def _is_doubted(self, status: int) -> bool:
        return self._ignores_404_after_success and status == HTTPStatus.NOT_FOUND and any(map(is_success, self._slots))

    def _has_responded(self, slot: int) -> bool:
        """Returns whether the slot has a status other than 5xx."""
        return 0 < abs(self._slots[slot]) < HTTPStatus.INTERNAL_SERVER_ERROR


def _most_frequent(statuses: list[int]) -> int:
    """Returns the most frequent status. A tie goes to the largest, which promises the least (202 rather than 201)."""
    if statuses.count(statuses[0]) == len(statuses):
        return statuses[0]
    return max(Counter(statuses).items(), key=lambda item: (item[1], item[0]))[0]
