"""Deliberate bugs in versioning, which the mix `versions` must detect."""

from collections.abc import Callable

from objstore.http.wsgi.environ import CONDITION
from objstore.object_access import store
from objstore.object_layer import uploads
from objstore.object_layer.upload_marks import CompletionMark
from objstore.object_layer.uploads import StoredUpload
from objstore.object_layer.versions import commit, promotion
from objstore.object_layer.versions.key import CurrentObject, KeyVersions
from objstore.storage import keys


def _version_ids_trust_clocks() -> None:
    """A version gets its id from the clock, and its write is acknowledged although the link refuses it."""
    store.next_version_id = lambda last_change, now: now
    commit.Overtaken = ()


def _refused_versions_stay() -> None:
    """The version of a write whose condition fails is not removed."""
    roll_back = commit.roll_back

    def unless_conditional(key: KeyVersions, *arguments: object) -> None:
        if CONDITION not in key.environ:
            roll_back(key, *arguments)

    commit.roll_back = unless_conditional


def _overtaken_writes_stand() -> None:
    """An upload counts as overwritten by a conditional write that has not seen it."""
    CurrentObject.is_unconditional = property(lambda self: True)


def _links_unchecked() -> None:
    """Nothing compares the link with the versions that remain after a removal."""
    promotion.after_removal = lambda *arguments, **options: None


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
    "version ids trust clocks": _version_ids_trust_clocks,
    "refused versions stay": _refused_versions_stay,
    "overtaken writes stand": _overtaken_writes_stand,
    "links unchecked": _links_unchecked,
    "entries trust clocks": _entries_trust_clocks,
    "keys unpromised": _keys_unpromised,
    "unused parts always deleted": _unused_parts_always_deleted,
    "replacements unmarked": _replacements_unmarked,
    "parts unpromised": _parts_unpromised,
}
