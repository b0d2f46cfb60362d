"""Deliberate bugs in versioning, which the mix `versions` must detect."""

from collections.abc import Callable

from objstore.proxy.object_layer import uploads
from objstore.proxy.object_layer.upload_marks import CompletionMark
from objstore.proxy.object_layer.uploads import StoredUpload
from objstore.storage import keys


def _entries_trust_clocks() -> None:
    """A drive accepts the id of a new entry although the key has a later one."""
    keys.check_addition = lambda *arguments: None


def _keys_unpromised() -> None:
    """A drive promises a key to a conditional write although the key has changed since that was evaluated."""
    keys.check_promise = lambda *arguments: None


def _unused_parts_always_deleted() -> None:
    """A completion deletes the parts that it has not chosen, although another one may have chosen them."""
    CompletionMark.delete_record_if_alone = lambda self: self._store.delete(self._name) is not None


def _replacements_unmarked() -> None:
    """An UploadPart replaces a part without regard to a completion that is running."""
    StoredUpload._announce = lambda *_: None


def _parts_unpromised() -> None:
    """An UploadPart overwrites whatever has been stored since its check."""
    uploads.guard_overwrite = lambda put, check, check_in_doubt: put.before_commit(check)


MUTATIONS: dict[str, Callable[[], None]] = {
    "entries trust clocks": _entries_trust_clocks,
    "keys unpromised": _keys_unpromised,
    "unused parts always deleted": _unused_parts_always_deleted,
    "replacements unmarked": _replacements_unmarked,
    "parts unpromised": _parts_unpromised,
}
