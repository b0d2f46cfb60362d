"""Converts one key from a link and a hidden container to entries. A GET then returns what it did before.

    1. copy      stores and reads back an entry for each version, and first the one that decides what is current
    2. swap      replaces the link with the null entry, or removes it
    3. remove    deletes the old forms of the versions

Nothing records the progress. Any step can be repeated, also by a second process after the first has handed the key to
its clients, because of these rules:

- The rows are read before the link, so a process that finds the link has all of them.
- An entry that exists is not written again. After the swap all exist, so what is current is never decided again.
- A copy reads its target before its source, and takes its timestamp from both. If the source still exists then, no
  client has written the key, and any that does will have a later timestamp.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import NamedTuple
from urllib.parse import unquote

from objstore.core.entries import FORMER_ID, HIDDEN, HIDES_VERSIONS, SHOWN_HIDDEN
from objstore.core.errors import BadRequest
from objstore.core.format_conversion import CONVERTED_OFFSET
from objstore.core.names import RESERVED, ClientPath
from objstore.core.replicas import is_converted
from objstore.core.snapshots import catalog_of
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL_MARK, NULL_WRITTEN, VERSION_LINK, is_deleted, parse_id, parse_version_name
from objstore.http.wsgi.listing_rows import Row
from objstore.migrate.upgrade.forms import (
    FormWriter,
    NewForm,
    VersionRow,
    VersionUnreadable,
    expiry_of,
    version_of,
    version_rows,
)
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.kept_keys import hidden_of
from objstore.proxy.adapter.links import TARGET
from objstore.proxy.adapter.order import Exactly
from objstore.proxy.adapter.pins import pin, read_pins
from objstore.proxy.adapter.shared_bodies import SHOWN_BODY_OF
from objstore.proxy.adapter.store import NameState, is_gone, written_time
from objstore.proxy.object_layer.entries.key import SHOWN_ID, KeyEntries, entry_path, position_of
from objstore.runtime.concurrency.bounded_map import bounded_map

_AS_HIDDEN = frozendict({HIDDEN: "true"})


class LinkedKey(NamedTuple):
    """A key and its rows in the hidden container. `is_link_listed` says that the bucket has the row of a link."""

    store: BoundStore
    path: ClientPath
    rows: list[Row]
    is_link_listed: bool = False

    def convert(self, width: int) -> None:
        """Handles `width` versions at a time. Raises DomainError. No old form is removed before all are copied."""
        try:
            _KeyConversion(self, width).run()
        except VersionUnreadable as error:
            raise StoreUnavailable(
                f"Its version {error.version_id} cannot be read. Restore its drives or its encryption key. If "
                "`objstore check` reports it as lost, `objstore check --accept-loss` gives it up."
            ) from None


def give_up(store: BoundStore, key: ClientPath, at: Timestamp) -> None:
    """Removes the old form of a version that cannot be read. Raises DomainError."""
    name, writer = version_of(key, at), FormWriter(store, store.clock.now())
    if all(each.at != at for each in version_rows(old_rows(store, key))):
        raise BadRequest(f"{key.obj!r} has no version {at.normal} that awaits its conversion.")
    with suppress(StoreUnavailable, OSError, EOFError):
        if writer.is_readable(name):
            raise BadRequest(f"The version {at.normal} of {key.obj!r} can be read. Repeat `objstore upgrade`.")
    # The drives respond without the version's secret. If too few do, the version may only be out of reach.
    changed = store.head_on_drives(name, store.info(name).policy_indexes).changed
    stamp = Timestamp(max(writer.now.ticks, changed.ticks + 1), CONVERTED_OFFSET)
    if not is_gone(result := store.using_reserve().delete(name, Exactly(stamp))):
        raise StoreUnavailable(f"The version could not be removed ({result}).")


def old_rows(store: BoundStore, key: ClientPath) -> list[Row]:
    return list(store.rows(hidden_of(key), f"{RESERVED}{key.obj}{RESERVED}"))


class _KeyConversion:
    def __init__(self, key: LinkedKey, width: int) -> None:
        self._store, self._key, self._width = key.store, key.path, width
        self._is_link_listed = key.is_link_listed
        # The link's tombstone has this time, which precedes any write of a client if the link is still found.
        self._writer = FormWriter(key.store, key.store.clock.now())
        self._null_name = entry_path(key.path, None)
        self._versions = list(version_rows(key.rows))
        self._read: dict[ClientPath, Timestamp] = {}
        """The last change of each old form that has been read."""
        try:
            self._own = self._writer.head(self._null_name)
        except StoreUnavailable:
            raise VersionUnreadable(self._null_name) from None
        self._is_linked = VERSION_LINK in self._own.headers

    def run(self) -> None:
        catalog = catalog_of(self._store.info(self._key).sysmeta)
        forms, null = self._plan_for_link() if self._is_linked else self._plan_without_link()
        if any(HIDDEN in form.headers for form in (*forms[:1], *filter(None, [null]))):
            self._writer.set_flag(self._key, HIDES_VERSIONS)
        if null is not None and not self._is_linked and all(_is_later(null, each) for each in forms[:1]):
            self._copy_null(null, forms)  # Listings must not show an earlier entry meanwhile.
            null = None
        elif null is not None and forms:
            self._writer.read_source(null)
        self._copy_all(forms)
        now = catalog_of(self._store.info(self._key).sysmeta)
        if any(each.epoch > catalog.revision for each in now.snapshots):
            raise StoreUnavailable("A snapshot was created during its conversion.")
        if null is not None:
            self._copy_null(null, [])
        elif self._is_linked or (self._is_link_listed and not self._own.is_there):
            self._remove(self._null_name, self._own.changed)
        bounded_map(self._width, self._remove_version, self._versions)

    # The plan is a list of forms with ids, from the latest, and the form of the null entry if that is missing.

    def _plan_for_link(self) -> tuple[list[NewForm], NewForm | None]:
        linked = self._linked_version()
        versions = self._live_versions()
        if not versions:
            return [], None
        newest = versions[0].at
        if linked != newest and _is_deletion(self._head_old(linked)):
            linked = newest  # The deletion of the current version has not corrected the link.
        self._pin(linked.normal)
        forms, null = self._forms_of(versions, has_null=False)
        is_marker = versions[0].is_marker and linked == newest
        shown = _AS_HIDDEN if self._writer.has_expired(self._own) else expiry_of(self._own)
        if linked != newest:
            # The link has been moved back, or a later write has failed. Only a new version can be current then.
            at = Timestamp(max(newest.ticks + 1, written_time(self._own.headers).ticks))
            return [self._restored(version_of(self._key, linked), linked, at, shown), *forms], null
        return (forms, null) if is_marker else self._with_latest(newest, forms, null, shown)

    def _plan_without_link(self) -> tuple[list[NewForm], NewForm | None]:
        """The key has no current object or a plain one, or its entries already decide that."""
        versions, own = self._live_versions(), self._own
        if own.is_there:  # An interrupted write may have left a copy of this object, and so has the swap.
            times = written_time(own.headers), position_of(own)
            for each in (each for each in versions if each.written in times):
                self._require_intact(NewForm(version_of(self._key, each.at), self._null_name, None))
            versions = [each for each in versions if each.written not in times]
        if not versions:
            return [], None
        forms, null = self._forms_of(versions, has_null=own.is_there)
        newest, entries = versions[0], KeyEntries(self._store, self._key)
        self._pin(None)
        if forms and forms[0].at == newest.at and self._is_settled(forms[0], self._writer.head(forms[0].target)):
            return forms, null
        current = entries.current()
        if current.is_there and not (null is not None and newest.is_null):
            current_id = parse_id(current.headers[SHOWN_ID])
            if (position := current_id or position_of(current)) < newest.at:
                # The write of that version has been refused, or was never completed.
                at = Timestamp(newest.at.ticks + 1)
                forms.insert(0, self._restored(entries.name_of(current_id), position, at, expiry_of(current)))
            return forms, null
        latest = None if newest.is_marker else next(entries.entries(is_brief=True), None)
        if newest.is_marker or (latest is not None and Timestamp.parse(latest.position) > newest.at):
            return forms, null
        return self._with_latest(newest.at, forms, null, _AS_HIDDEN)

    def _linked_version(self) -> Timestamp:
        """Returns the id in the link. That version counts as listed, so it is either converted or found to be lost."""
        container, _, name = unquote(self._own.headers.get(TARGET, "")).partition("/")
        if container != hidden_of(self._key).container or (linked := parse_version_name(name)) is None:
            raise StoreUnavailable("Its link does not point to a version of its bucket.")
        at = Timestamp.parse(linked[1])
        if all(each.at != at for each in self._versions):
            if _is_deletion(found := self._head_old(at)):
                return at
            headers = found.headers
            written = Timestamp.parse(headers[NULL_WRITTEN]) if NULL_WRITTEN in headers else at
            unlisted = VersionRow(at, NULL_MARK in headers, is_deleted(headers.get("content-type", "")), written)
            self._versions = sorted([*self._versions, unlisted], reverse=True)
        return at

    def _live_versions(self) -> list[VersionRow]:
        """Returns the versions from the newest that has no tombstone. A row can outlast its version."""
        for index, each in enumerate(self._versions):
            found = self._head_old(each.at)
            if found.is_there or not found.changed.is_set():
                return self._versions[index:]
        return []

    def _forms_of(self, versions: list[VersionRow], *, has_null: bool) -> tuple[list[NewForm], NewForm | None]:
        null = None if has_null else next((each for each in versions if each.is_null), None)
        is_pinned = null is not None and null.at != null.written and self._is_pinned(null.at)
        ids = [each.at for each in versions if each != null or is_pinned]
        forms = [NewForm(version_of(self._key, at), entry_path(self._key, at), at) for at in ids]
        if null is None:
            return forms, None
        headers = dict(_AS_HIDDEN) if null.is_marker else {}
        headers |= {FORMER_ID: null.at.normal} if null.at != null.written else {}
        return forms, NewForm(version_of(self._key, null.at), self._null_name, None, headers)

    def _is_pinned(self, at: Timestamp) -> bool:
        """Returns whether a pin has this id. A snapshot finds the null entry only by its position."""
        has_snapshots = self._store.info(self._key).has_snapshots
        return has_snapshots and any(state == at.normal for _, state in read_pins(self._store, self._key).pins)

    def _with_latest(
        self, newest: Timestamp, forms: list[NewForm], null: NewForm | None, headers: Mapping[str, str]
    ) -> tuple[list[NewForm], NewForm | None]:
        """Gives the forms of the newest version further headers."""
        source = version_of(self._key, newest)

        def changed(form: NewForm) -> NewForm:
            return form._replace(headers={**form.headers, **headers}) if form.source == source else form

        return [*map(changed, forms)], null and changed(null)

    def _restored(self, source: ClientPath, original: Timestamp, at: Timestamp, headers: Mapping[str, str]) -> NewForm:
        return NewForm(source, entry_path(self._key, at), at, headers, restores=original)

    def _pin(self, state: str | None) -> None:
        """Records the key's state in the sealed snapshots, for which its new entries would be too late."""
        catalog = catalog_of(self._store.info(self._key).sysmeta)
        if catalog.snapshots and (catalog.latest_seal or not catalog.is_ready_until(catalog.revision)):
            pin(self._store, self._key, catalog, catalog.snapshots[-1].epoch, state)

    # Copying

    def _copy_all(self, forms: list[NewForm]) -> None:
        for form in forms[:1]:
            self._copy(form)
        bounded_map(self._width, self._copy, forms[1:])

    def _copy_null(self, null: NewForm, following: list[NewForm]) -> None:
        for form in following[:1]:
            before = self._writer.head(form.target)
            if SHOWN_HIDDEN in before.headers:  # An unfinished conversion to links has hidden it for its readers.
                self._write(form, before)
        if not self._write(null, self._own) and self._is_linked and _is_deletion(self._writer.head(null.source)):
            self._remove(self._null_name, self._own.changed)

    def _copy(self, form: NewForm) -> None:
        before = self._writer.head(form.target)
        if before.is_there:
            self._require_intact(form, before)
        elif not self._is_settled(form, before):
            self._write(form, before)

    def _is_settled(self, form: NewForm, target: NameState) -> bool:
        """Returns whether an entry exists, or a client has deleted it since its source was last changed."""
        if target.is_there or self._is_linked or not target.changed.is_set() or is_converted(target.changed):
            return target.is_there
        source = self._writer.head(form.source)
        return NULL_MARK not in source.headers and source.changed < target.changed

    def _require_intact(self, form: NewForm, found: NameState | None = None) -> None:
        """Reads an entry of an earlier attempt, and writes it again if that fails or it has no body of its own."""
        found = found or self._own
        if SHOWN_BODY_OF not in found.headers:
            with suppress(StoreUnavailable, OSError, EOFError):
                if self._writer.is_readable(form.target):
                    return
        shown = {HIDDEN: found.headers[SHOWN_HIDDEN]} if SHOWN_HIDDEN in found.headers else expiry_of(found)
        self._write(form._replace(headers=shown), found)

    def _write(self, form: NewForm, before: NameState) -> bool:
        """Returns False if the source has been deleted or converted."""
        changed = self._writer.copy_over(form, before)
        if changed is not None:
            self._read[form.source] = changed
        return changed is not None

    # The old forms

    def _head_old(self, at: Timestamp) -> NameState:
        name = version_of(self._key, at)
        try:
            return self._writer.head(name)
        except StoreUnavailable:
            raise VersionUnreadable(name) from None

    def _remove_version(self, version: VersionRow) -> None:
        name = version_of(self._key, version.at)
        if name in self._read:
            self._remove(name, self._read[name])
        elif _is_deletion(found := self._head_old(version.at)):  # Replication still has to see a deletion in its row.
            self._delete(name, Timestamp(found.changed.ticks + 1, found.changed.offset))
        else:
            self._remove(name, found.changed)

    def _remove(self, name: ClientPath, changed: Timestamp) -> None:
        self._delete(name, Timestamp(max(self._writer.now.ticks, changed.ticks + 1), CONVERTED_OFFSET))

    def _delete(self, name: ClientPath, stamp: Timestamp) -> None:
        result = self._store.using_reserve().delete(name, Exactly(stamp))
        if not is_gone(result) and self._writer.head(name).changed < stamp:
            raise StoreUnavailable(f"Its old form could not be removed ({result}).")


def _is_deletion(found: NameState) -> bool:
    """Returns whether a client has deleted a version. The tombstone of its conversion does not count."""
    return not found.is_there and found.changed.is_set() and not is_converted(found.changed)


def _is_later(form: NewForm, other: NewForm) -> bool:
    return (form.source.obj or "") < (other.source.obj or "")  # These names end with the inverted id.
