"""Faults that objstore once had between its features. Each mutation reverts the fix, and the model must notice that."""

from collections.abc import Callable

from objstore.container.passes.copier import nominations
from objstore.core.replicas import is_follow_up
from objstore.object_access import copies
from objstore.object_layer.replicas import current, from_links, headers
from objstore.object_layer.versions import commit, deletions
from objstore.object_layer.versions.key import KeyVersions


def _slow_write_dropped() -> None:
    """The copier's wait for a commit counts from the version's id, and a slow write gets no new row."""
    committed = from_links.LinkFinder.committed

    def impatient(reader, at):
        try:
            return committed(reader, at)
        except from_links.WriteUnfinished:
            if reader._store.clock.now().seconds - at.seconds < from_links.COMMIT_WATCH_S:
                raise
            return None

    from_links.LinkFinder.committed = impatient
    commit.renominate_if_slow = lambda *_: None


def _restored_version_keeps_its_age() -> None:
    """Only the link records that a version has been current again."""
    KeyVersions.keep_restored = lambda *_: None


def _deletion_before_versioning_lost() -> None:
    """A key's first version overwrites the record of its earlier deletion."""
    commit.note_unversioned_past = current.note_unversioned_past = lambda *_: None
    nominations.is_own_deletion = from_links.is_own_deletion = lambda tombstone: not is_follow_up(tombstone)


def _tagged_null_version_stays() -> None:
    """A null version is removed by the time of its last POST, under which its replica is not known."""
    deletions.id_at_destinations = lambda *_: None


def _restored_replica_stays_a_replica() -> None:
    """A version that is restored from a replica keeps its marks, so no rule sends it."""
    copies.drop_origin = lambda put: None
    headers.RESTORED_PARAMETER = "no such parameter"


MUTATIONS: dict[str, Callable[[], None]] = {
    "slow write dropped": _slow_write_dropped,
    "restored version keeps its age": _restored_version_keeps_its_age,
    "deletion before versioning lost": _deletion_before_versioning_lost,
    "tagged null version stays": _tagged_null_version_stays,
    "restored replica stays a replica": _restored_replica_stays_a_replica,
}
