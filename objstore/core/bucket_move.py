"""The record of a container's move to another storage policy, and the transitions between its phases. Pure.

The record is one item of the container's system metadata, so every proxy learns of it under the lease of the
container's info. It stays after the move, until the container is deleted. See doc/decisions/0044-bucket-moves.md.

    phase       reads and promises   new objects   the container-mover
    announced   both policies        source        waits for the requests that began earlier
    moving      both policies        target        converts the objects that are listed in the source
    closing     both policies        target        checks every name; an upload may no longer end in the source
    done        target               target

Each record has a step number, from which its timestamp in the metadata is derived. A writer that has read step n
therefore cannot overwrite step n + 2, however late it is. Of two records with the same step, the database keeps the
greater text, which is why the text begins with the phase's precedence.
"""

from enum import Enum
from functools import lru_cache
from typing import NamedTuple

from objstore.core.snapshots import snapshots_container
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import hidden_container
from objstore.core.version_names import versions_container

MOVE_HEADER = "X-Container-Sysmeta-Objstore-Move"
_AFTER_DELETION_TICKS = 10
"""Keeps a record after the PUT that restores a container whose deletion has failed."""


class MovePhase(Enum):
    """The phases, in increasing order of precedence. A record that keeps reading both policies beats one that stops."""

    DONE = "done"
    CLOSING = "closing"
    ANNOUNCED = "announced"
    MOVING = "moving"


_NEXT_PHASE = {
    MovePhase.ANNOUNCED: MovePhase.MOVING,
    MovePhase.MOVING: MovePhase.CLOSING,
    MovePhase.CLOSING: MovePhase.DONE,
}


class MoveInProgress(Exception):
    """A container cannot be moved to a third policy before its current move has ended."""

    def __init__(self, move: BucketMove) -> None:
        super().__init__(f"a move from storage policy {move.source} to {move.target} is in progress")
        self.move = move


class BucketMove(NamedTuple):
    """The record of one container. `source` and `target` are policy indexes."""

    phase: MovePhase
    source: int
    target: int
    step: int

    @property
    def is_running(self) -> bool:
        return self.phase is not MovePhase.DONE

    @property
    def policy(self) -> int:
        """The container's policy, in which new objects are stored."""
        return self.source if self.phase is MovePhase.ANNOUNCED else self.target

    @property
    def policies(self) -> tuple[int, ...]:
        """The policies that can have the current state of a name."""
        return (self.source, self.target) if self.is_running else (self.target,)

    def admits(self, policy_index: int) -> bool:
        """Returns whether a new body may be stored in a policy, because a later scan would still find it there."""
        is_open = self.phase in (MovePhase.ANNOUNCED, MovePhase.MOVING)
        return policy_index == self.target or (is_open and policy_index == self.source)

    def advanced(self) -> BucketMove:
        """Returns the record of the next phase. The move must be running."""
        return self._replace(phase=_NEXT_PHASE[self.phase], step=self.step + 1)

    def reopened(self, policy_index: int) -> BucketMove:
        """Returns the record that admits an upload which began in another policy. Raises MoveInProgress."""
        if self.is_running and policy_index not in self.policies:
            raise MoveInProgress(self)
        return BucketMove(MovePhase.MOVING, policy_index, self.target, self.step + 1)

    def timestamp(self, deleted_at: Timestamp) -> Timestamp:
        """Returns the record's timestamp in the metadata. `deleted_at` is the container's last deletion, or ZERO."""
        return Timestamp(deleted_at.ticks + _AFTER_DELETION_TICKS + self.step)

    def dump(self) -> str:
        return f"{list(MovePhase).index(self.phase)} {self.phase.value} {self.source} {self.target} {self.step}"


def hidden_containers(bucket: str) -> tuple[str, ...]:
    """Returns the names of the containers that move with a bucket: those of its versions, parts and snapshots."""
    return versions_container(bucket), hidden_container(bucket), snapshots_container(bucket)


@lru_cache(maxsize=256)
def parse_move(text: str | None) -> BucketMove | None:
    """Parses a stored record. Returns None if there is none, or if the text is not a record."""
    try:
        _, phase, source, target, step = (text or "").split(" ")
        return BucketMove(MovePhase(phase), int(source), int(target), int(step))
    except ValueError:
        return None


def move_towards(current: BucketMove | None, policy_index: int, wanted: int) -> BucketMove | None:
    """Returns the record that starts or reverses a move, or None if the container is in `wanted` or on its way there.

    policy_index: The container's policy.

    The result never changes where new objects are stored. Only the container-mover does that, after all proxies have
    seen the record. Raises MoveInProgress.
    """
    step = 1 if current is None else current.step + 1
    if current is None or not current.is_running:
        return None if wanted == policy_index else BucketMove(MovePhase.ANNOUNCED, policy_index, wanted, step)
    if wanted == current.target:
        return None
    if wanted != current.source:
        raise MoveInProgress(current)
    phase = MovePhase.MOVING if current.policy == wanted else MovePhase.ANNOUNCED
    return BucketMove(phase, current.target, wanted, step)


def only_announces(before: BucketMove | None, after: BucketMove | None) -> bool:
    """Returns whether no write can have gone to another policy between two records, of which the first is not running.

    `after` is None if the container has been deleted, or if it has never been moved.
    """
    if after is None or after == before:
        return True
    return after.phase is MovePhase.ANNOUNCED and after.step == (0 if before is None else before.step) + 1
