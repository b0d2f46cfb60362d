"""WriteQuorum: what the proxy answers to a write, decided from the statuses of the replicas. Pure.

A write has one slot per replica. A slot votes with the answer of its primary, or of the handoff that stood in for it;
a success is never taken back. The client hears success only when a quorum of slots succeeded: half the replicas,
rounded up (2 of 3, 2 of 4, 1 of 2). Refusals of the client's doing (4xx) need a quorum too: one replica that is behind
must not speak for all. What no quorum says is 503: the write may or may not survive, and the client asks again.

A 404 of a handoff says nothing of the object: what there is lies on the primary that it stands in for. It is no vote
for 404. A DELETE is done where there is nothing, too: its tombstone keeps a copy that comes later from being seen. So
every 404 counts for it, and one replica that had the object is enough for 204: reads would have found it there.

Nor does a 404 of primaries say that there is no object, when somebody else has it: all its copies may lie on handoffs,
stored there while the primaries were away. A POST of an object therefore takes no 404 for an answer that one success
contradicts (`ignores_404_after_success`): it needs its quorum of successes, or nobody knows. Where consistency is
strong it takes none, either, while somebody who was asked is silent (`needs_all`): a PUT may be on its way there, and
the change would show with it.

A replica that answers 409 to a write of an object has a newer state of it, written by somebody else at the same time:
there the write is over, as if it had been stored and replaced at once. So where no answer has a quorum, such replicas
count with those that did it (`counts_newer_as_stored`). Of containers and accounts a 409 means other things.

    statuses of 3 slots   verdict
    201 201 -             201   (the third is waited for a moment, but cannot change it)
    201 507 -             none yet
    201 507 507           503
    404 404 204           404, or 204 for a DELETE
    404 404 202           503 for a POST of an object
    404 204 503           503, or 204 for a DELETE: what is gone on one replica and unknown on another is gone
    201 409 -             503, or 201 for an object: one replica stored it, another has a newer one
    404 404* 404*         503 (*: of handoffs; the client asks again, because two primaries were not heard)

Where consistency is strong (`is_strong`) a read must find every acknowledged write, whomever it asks (agreement.py):
then a quorum is a majority (3 of 4, 2 of 2), and handoffs do not vote. What they store is kept all the same. A primary
without a vote (voters.py) may have forgotten something later, or the rows of a container that is to be deleted:
its answer counts when all others have answered, too. It does not outvote a primary that finds nothing to be changed:
those that succeed may have missed the DELETE, and the one without a vote may have forgotten it.

See doc/formats/servers.md.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from objstore.http.status import HTTPStatus, is_success

_CLASSES = (2, 3, 4)
_KNOWS_NOTHING = -int(HTTPStatus.NOT_FOUND)
"""A handoff's 404, as it is noted: of no class."""


def quorum_size(replica_count: int) -> int:
    """Replicas that must accept a write before the client hears success: half, rounded up.

    replica_count: replicas of the ring, at least 1; 2 -> 1, 3 -> 2, 4 -> 2.
    """
    assert replica_count >= 1
    return (replica_count + 1) // 2


def majority(replica_count: int) -> int:
    """More than half of the replicas: 1 -> 1, 2 -> 2, 3 -> 2, 4 -> 3."""
    return replica_count // 2 + 1


def is_done(method: str, status: int) -> bool:
    """Whether a server with this answer has done the write: a DELETE leaves a tombstone where there was nothing."""
    return is_success(status) or (method == "DELETE" and status == HTTPStatus.NOT_FOUND)


class WriteQuorum:
    """The votes of one write, and the rules by which they are counted:

    counts_404_as_deleted      with one success, every 404 counts as another (DELETE of an object)
    ignores_404_after_success  with one success, a 404 is no vote (POST of an object)
    counts_newer_as_stored     with one success, and while nothing else has a quorum, a 409 counts as another (objects)
    is_strong                  see above
    is_promised                each server stores it only in its turn (promises.py); a 409 says that its turn is over,
                               and counts as a success where there is one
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
        self.quorum = majority(slot_count) if is_strong else quorum_size(slot_count)
        self.success_count = 0
        self._held: dict[int, int] = {}

    def vote(self, slot: int, status: int, *, is_primary: bool = True, has_vote: bool = True) -> None:
        """The final status of a slot's node. A success stays; anything else is replaced by a later answer, but for a
        primary's by that of a handoff that knows nothing."""
        if self.is_strong and is_primary and not has_vote:
            self._held[slot] = status
        else:
            self._count(slot, status, is_primary)
        if self._held and self._may_count_held():
            held, self._held = self._held, {}
            for each, answer in held.items():
                self._count(each, answer, True)

    def hold(self, slot: int) -> None:
        """A primary whose answer was counted turns out to have no vote."""
        self._held[slot], self._slots[slot] = self._slots[slot], 0
        self.success_count -= is_success(self._held[slot])

    def counts_as_deleted(self, status: int) -> bool:
        return self._counts_404_as_deleted and status == HTTPStatus.NOT_FOUND

    def _may_count_held(self) -> bool:
        """Whether all have answered, and nobody with a vote finds nothing where others find something. A DELETE of an
        object does not care: it is stored in any case."""
        if not all(slot in self._held or self._has_answered(slot) for slot in range(len(self._slots))):
            return False
        answers = [*self._slots, *self._held.values()]
        is_contradicted = HTTPStatus.NOT_FOUND in self._slots and any(map(is_success, answers))
        return self._counts_404_as_deleted or not is_contradicted

    def _count(self, slot: int, status: int, is_primary: bool) -> None:
        if is_success(self._slots[slot]) or (self.is_strong and not is_primary):
            return
        if is_primary or status != HTTPStatus.NOT_FOUND:
            self._slots[slot] = status
            self.success_count += is_success(status)
        elif not self._has_answered(slot):
            self._slots[slot] = _KNOWS_NOTHING

    @property
    def has_success(self) -> bool:
        """A quorum succeeded: whatever else comes, the client hears success."""
        return self.success_count >= self.quorum

    @property
    def counts_as_success(self) -> bool:
        """With those that have nothing, or something newer, a quorum succeeded: nobody else is needed."""
        return self._deleted() is not None or (self._superseded() is not None and self.verdict() is None)

    @property
    def is_split(self) -> bool:
        """A quorum has answered, and they do not agree: who is still silent decides, or nobody."""
        answered = sum(map(self._has_answered, range(len(self._slots))))
        return answered >= self.quorum and self._decided() is None

    @property
    def needs_all(self) -> bool:
        """Whether a 404 is the answer only when everybody who was asked has given one."""
        return self.is_strong and self._ignores_404_after_success and self.verdict() == HTTPStatus.NOT_FOUND

    @property
    def is_contested(self) -> bool:
        """Somebody has it, somebody does not, and neither is answered to the client."""
        return self._ignores_404_after_success and not self.has_success and self.success_count > 0 and bool(self.absent)

    @property
    def absent(self) -> list[int]:
        """Slots whose primary has nothing, while nothing but such absence is known or the votes do not decide: others
        may have what belongs there. Empty unless absence is doubted."""
        if not self._ignores_404_after_success or self.verdict() not in (None, HTTPStatus.NOT_FOUND):
            return []
        return [slot for slot, status in enumerate(self._slots) if status == HTTPStatus.NOT_FOUND]

    def can_succeed(self, open_slots: Iterable[int]) -> bool:
        """Whether a quorum can still succeed if every open slot does."""
        hopeful = sum(1 for slot in set(open_slots) if not is_success(self._slots[slot]))
        return self.success_count + hopeful >= self.quorum

    def verdict(self) -> int | None:
        """The status that has a plain quorum, or None. A class wins together; its most frequent status speaks."""
        if len(self._slots) - self._slots.count(0) < self.quorum:
            return None
        for hundreds in _CLASSES:
            votes = [status for status in self._slots if status // 100 == hundreds and not self._is_doubted(status)]
            if len(votes) >= self.quorum:
                return _spokesman(votes)
        return None

    def final(self) -> int:
        """The answer once nobody else will vote: what is decided, or 503."""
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
        """The success of a DELETE that has its quorum with those that know nothing of the object."""
        return self._success_with(HTTPStatus.NOT_FOUND, _KNOWS_NOTHING) if self._counts_404_as_deleted else None

    def _superseded(self) -> int | None:
        """The success of a write that has its quorum with those that have a newer state."""
        return self._success_with(HTTPStatus.CONFLICT) if self._counts_newer_as_stored else None

    def _success_with(self, *as_good: int) -> int | None:
        successes = [status for status in self._slots if is_success(status)]
        if successes and len(successes) + sum(map(self._slots.count, as_good)) >= self.quorum:
            return _spokesman(successes)
        return None

    def _is_doubted(self, status: int) -> bool:
        return self._ignores_404_after_success and status == HTTPStatus.NOT_FOUND and any(map(is_success, self._slots))

    def _has_answered(self, slot: int) -> bool:
        """Something other than that it cannot."""
        return 0 < abs(self._slots[slot]) < HTTPStatus.INTERNAL_SERVER_ERROR


def _spokesman(statuses: list[int]) -> int:
    """The most frequent status; of equals the largest, which says the least (202 rather than 201)."""
    if statuses.count(statuses[0]) == len(statuses):
        return statuses[0]
    return max(Counter(statuses).items(), key=lambda item: (item[1], item[0]))[0]
