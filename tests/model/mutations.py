"""Faults between the features of objstore. Each mutation introduces one, and the model must notice it."""

from collections.abc import Callable

from objstore.core.timestamp import ZERO
from objstore.proxy.adapter import copies
from objstore.proxy.object_layer.entries import history
from objstore.proxy.object_layer.replicas import from_entries, headers


def _restore_forgets_its_source() -> None:
    """A key does not show the version that has been restored, so an undo restores it again."""
    history.RESTORED_PARAMETER = "no such parameter"


def _null_deletion_lost() -> None:
    """The removal of a null version is not sent to the other site."""
    from_entries.null_deletion_of = lambda _: ZERO


def _restored_replica_stays_a_replica() -> None:
    """A version that is restored from a replica keeps its marks, so no rule sends it."""
    copies.drop_origin = lambda put: None
    headers.RESTORED_PARAMETER = "no such parameter"


MUTATIONS: dict[str, Callable[[], None]] = {
    "restore forgets its source": _restore_forgets_its_source,
    "null deletion lost": _null_deletion_lost,
    "restored replica stays a replica": _restored_replica_stays_a_replica,
}
