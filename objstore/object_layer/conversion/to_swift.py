"""Converts keys from entries to Swift's format."""

from collections.abc import Iterator
from functools import partial
from itertools import islice

from objstore.core.entries import HIDDEN_PARAMETER, SHOWN_HIDDEN, entry_id, entry_name
from objstore.core.entry_rows import ListedEntry, in_order
from objstore.core.listing import POSITION
from objstore.core.names import RESERVED, ClientPath
from objstore.core.object_lock import LOCK
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL_WRITTEN, VERSION_LINK
from objstore.http.wsgi.listing_rows import Row
from objstore.object_access.contents import VersionLink
from objstore.object_access.errors import OperationRefused, StoreUnavailable
from objstore.object_access.order import Committing, Correcting, timestamp_for
from objstore.object_access.request import version_of
from objstore.object_layer.conversion.forms import FormWriter, NewForm, expiry_of
from objstore.object_layer.conversion.windows import (
    CONCURRENCY,
    KeyRows,
    KeyWindow,
    failure_of,
    remove_latest_last,
    remove_linked,
)
from objstore.object_layer.entries.key import entry_path, position_of
from objstore.object_layer.versions.key import KeyVersions
from objstore.object_layer.versions.replicated import keep_null_deletion
from objstore.runtime.concurrency.bounded_map import bounded_map

remove_new = remove_linked


def old_rows(window: KeyWindow) -> Iterator[KeyRows]:
    return window.entry_rows()


def copy(writer: FormWriter, key: ClientPath, rows: list[Row]) -> None:
    entries = list(in_order(_with_unlisted(writer, key, rows)))
    ids = {each.position for each in entries if not each.is_null}
    copied = entries[_stays(writer, key, entries[0]) :]
    forms = [_form_of(key, each) for each in copied if not (each.is_null and each.position in ids)]
    bounded_map(CONCURRENCY, writer.copy, forms)


def swap(writer: FormWriter, key: ClientPath, rows: list[Row]) -> None:
    name, rows = entry_path(key, None), _with_unlisted(writer, key, rows)
    if _stays(writer, key, next(in_order(rows))) or VERSION_LINK in (own := writer.head(name)).headers:
        return
    stored = list(islice((each for each in in_order(rows) if writer.head(_name_of(key, each)).is_there), 2))
    if not stored or _stays(writer, key, stored[0]):
        return
    latest, *older = stored
    if not own.is_there:
        keep_null_deletion(KeyVersions.of(writer.store, key), own.changed)
    at, found = Timestamp.parse(latest.position), writer.head(_name_of(key, latest))
    replaced = [each for each in in_order(rows) if each.is_null and own.is_there and each != latest]
    for form in (_form_of(key, each) for each in (latest, *replaced)):
        if not writer.head(form.target).is_there:  # A write that was refused with 503 has arrived after the copy.
            writer.copy(form)
    if not latest.is_shown or writer.has_expired(found):
        if latest.is_null and older and older[0].is_shown:
            writer.hide(_name_of(key, older[0]))  # Readers would see it until the window is read in Swift's format.
        writer.remove(name, at)
        return
    version = KeyVersions.of(writer.store, key).stored(at)
    if version is None:
        raise StoreUnavailable(f"The current version of {key.obj!r} was removed during its conversion.")
    order = Committing(at) if own.changed.ticks < at.ticks else Correcting(own.changed)
    stamp = timestamp_for(order, writer.store.clock, is_deletion=False)
    assert stamp is not None
    writer.put(name, VersionLink(version, key=key), stamp, expiry_of(found))


def remove_old(writer: FormWriter, key: ClientPath, rows: list[Row]) -> list[OperationRefused]:
    ids = [Timestamp.parse(text) for row in _with_unlisted(writer, key, rows) if (text := entry_id(row["name"]))]
    forms = [NewForm(entry_path(key, at), version_of(key, at), at) for at in ids]

    def copy_if_missed(form: NewForm) -> list[OperationRefused]:
        return [] if writer.is_settled(form.target) else failure_of(partial(writer.copy, form))

    failures = bounded_map(CONCURRENCY, copy_if_missed, forms)
    remove_latest_last(writer, [form.source for form, errors in zip(forms, failures, strict=True) if not errors])
    return [error for errors in failures for error in errors]


def _with_unlisted(writer: FormWriter, key: ClientPath, rows: list[Row]) -> list[Row]:
    """Adds a row for each entry that only the drives have. A key without listed ids costs no request."""
    found = {row["name"]: row for row in rows}
    if not any(RESERVED in name for name in found):
        return rows
    stored = writer.store.stored_entries(key, [writer.store.info(key).policy_index])
    for at in (None, *(at for at, is_live in stored.items() if is_live)):
        name = key.obj or "" if at is None else entry_name(key.obj or "", at)
        if name not in found and (entry := writer.head(entry_path(key, at))).is_there:
            content_type = entry.headers.get("content-type", "") + HIDDEN_PARAMETER * (SHOWN_HIDDEN in entry.headers)
            row = {"name": name, "content_type": content_type, "last_modified": entry.changed.isoformat}
            found[name] = row | {POSITION: (at or position_of(entry)).normal}
    return [found[name] for name in sorted(found)]


def _stays(writer: FormWriter, key: ClientPath, latest: ListedEntry) -> bool:
    """Returns whether the latest entry is a plain object in Swift's format too.

    There, only a version can have a lock, or an original time that differs from its timestamp.
    """
    if not (latest.is_null and latest.is_shown):
        return False
    is_unchanged = latest.row["last_modified"] == Timestamp.parse(latest.position).isoformat
    if is_unchanged and not writer.store.info(key).has_object_lock:
        return True
    headers = writer.head(entry_path(key, None)).headers
    return LOCK not in headers and NULL_WRITTEN not in headers


def _form_of(key: ClientPath, entry: ListedEntry) -> NewForm:
    at = Timestamp.parse(entry.position)
    return NewForm(_name_of(key, entry), version_of(key, at), at, is_marked_null=entry.is_null)


def _name_of(key: ClientPath, entry: ListedEntry) -> ClientPath:
    return entry_path(key, None if entry.is_null else Timestamp.parse(entry.position))
