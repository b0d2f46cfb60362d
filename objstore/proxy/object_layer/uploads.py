"""The multipart uploads of a bucket: their records, parts and markers. See doc/formats/objects.md.

They are in the bucket's hidden container (core/uploads.py), where no client sees them. Only the parts of objects that
Swift's own S3 API has completed are in a visible container. An open upload that the upgrade has not converted
(migrate/upgrade/uploads.py) gets 503. The methods raise OperationRefused.

doc/decisions/0085-upload-order.md explains how completions, replacements of parts and aborts are ordered.
"""

import logging
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import compress, islice
from typing import NamedTuple
from urllib.parse import unquote

from objstore.core.body_checksum import Checksum
from objstore.core.entries import entry_id
from objstore.core.http.headers import BODY_CHECKSUM
from objstore.core.info import ContainerInfo
from objstore.core.names import RESERVED, ClientPath, quoted
from objstore.core.row_etag import split
from objstore.core.timestamp import Timestamp
from objstore.core.undo import RESTORED_PARAMETER
from objstore.core.uploads import (
    BUCKET_FLAG,
    COMMITTING,
    CONVERTED,
    KEY,
    PART_NUMBER_MAX,
    PARTS_PREFIX,
    REPLACED,
    S3_ETAG,
    UPLOAD_ID,
    NoSuchUpload,
    PartReplaced,
    UploadState,
    commit_marker_name,
    hidden_container,
    is_adoption_of,
    is_id,
    is_old_id,
    manifest_name,
    parse_upload,
    parts_prefix,
    replaced_in,
    replaced_marker_name,
    swift_upload_container,
    swift_upload_prefix,
    upload_name,
)
from objstore.core.version_names import NULL, VERSION_ID
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.container_update import ROW_ETAG
from objstore.core.wire.request import POLICY_INDEX
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.listing_rows import Row
from objstore.http.wsgi.met_damage import met_damage
from objstore.http.wsgi.response import response_for_error
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.contents import EmptyRecord
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable
from objstore.proxy.adapter.overwrites import guard_overwrite
from objstore.proxy.adapter.permissions import other_object_denial, require
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import Applied, InDoubt, NameState, Written, is_gone
from objstore.proxy.adapter.subrequests import path_of
from objstore.proxy.adapter.terms import WriteTerms
from objstore.proxy.object_layer.parts import PartCleanup, UploadedObject
from objstore.proxy.object_layer.unused_parts import Unused
from objstore.proxy.object_layer.upload_manifests import part_numbers
from objstore.proxy.object_layer.upload_marks import (
    COMMIT_S_MAX,
    NOT_STORED,
    CompletionMark,
    Replacement,
    announce_replacement,
    conflict,
)
from objstore.proxy.object_layer.upload_parts import UploadedPart, UploadParts
from objstore.proxy.object_layer.upload_records import RememberedRecords
from objstore.runtime.concurrency.bounded_map import bounded_map

_CONCURRENCY = 8
_NOT_CONVERTED = "This upload began before the upgrade, and `objstore upgrade` has not converted it yet."
_log = logging.getLogger("objstore.uploads")


class CompletedObject(NamedTuple):
    """The object that an upload has become."""

    headers: Mapping[str, str]
    version_id: str


class UploadContainer:
    """The uploads of the bucket of a request, which has been authorized."""

    def __init__(self, cleanup: PartCleanup, request: ObjectRequest, records: RememberedRecords | None = None) -> None:
        self.cleanup, self.request, self.records = cleanup, request, records or RememberedRecords()
        self.path = request.path._replace(container=hidden_container(request.path.container or ""), obj=None)
        self._store = cleanup.store

    def upload(self, key: str, upload: str) -> StoredUpload:
        """Returns an upload, which need not exist. One of Swift's also needs permission for its own container."""
        if is_id(upload):
            return StoredUpload(self, key, upload)
        container = swift_upload_container(self.request.path.container or "")
        record = self.path._replace(container=container, obj=swift_upload_prefix(key, upload)[:-1])
        require(other_object_denial(self.request, record))
        if self._store.head(record).is_there:
            raise StoreUnavailable(_NOT_CONVERTED)
        stored = self.adopted(key, upload) or self._completed(key, record, upload)
        # No upload has a new id, so its steps find nothing.
        return StoredUpload(self, key, stored or self._store.new_upload_id(), upload)

    def adopted(self, key: str, swift_id: str) -> str | None:
        """Returns the stored id of the open upload that continues one of Swift's, or None."""
        ids = (upload for _, upload, _ in self.listed(UploadState.OPEN, key + RESERVED))
        return next((upload for upload in ids if is_adoption_of(upload, swift_id)), None)

    def _completed(self, key: str, record: ClientPath, swift_id: str) -> str | None:
        """Returns the id on the object that an upload of Swift's has become, before or after its adoption, or None."""
        if not self._store.info(record).exists:  # An invented id must not cause a search in every bucket.
            return None
        path = self.request.path._replace(obj=key)
        for name, _ in self.cleanup.possible_owners(path, self._store.info(path), UploadedObject(swift_id)):
            upload = self._store.head(name).headers.get(UPLOAD_ID, "")
            if upload == swift_id or is_adoption_of(upload, swift_id):
                return upload
        return None

    def new_upload(self, key: str) -> StoredUpload:
        return self.upload(key, self._store.new_upload_id())

    def listed(
        self, state: UploadState, prefix: str = "", after: str = "", expected: int = 0
    ) -> Iterator[tuple[str, str, Row]]:
        """Yields (key, id, row) for the uploads whose keys have a prefix. `after` is the name of a record."""
        for row in self._store.rows(self.path, state.prefix + prefix, after=after, expected=expected):
            if (parsed := parse_upload(row["name"])) is not None:
                yield parsed[1], parsed[2], row

    def ids_with_parts(self, after: str) -> Iterator[str]:
        """Yields the ids of the uploads that have parts or markers after a name, whether or not they have a record."""
        rows = self._store.rows(self.path, PARTS_PREFIX, after=after, delimiter=RESERVED)
        return filter(is_id, (row.get("subdir", "")[len(PARTS_PREFIX) : -1] for row in rows))

    def upload_of_parts(self, upload: str) -> StoredUpload | None:
        """Returns an upload whose key is only known from its parts, or None if they are gone."""
        for row in islice(self._store.rows(self.path, parts_prefix(upload), expected=1), 1):
            if key := self._store.head(self.path._replace(obj=row["name"])).headers.get(KEY):
                return self.upload(unquote(key), upload)
        return None

    def prepare(self) -> None:
        """Creates the hidden container and then flags the bucket, unless that has been done."""
        info = self.request.info
        if info.sysmeta.get(BUCKET_FLAG):
            return
        policy = {POLICY_INDEX: str(info.policy_index)}
        created = self._store.to_container("PUT", self.path, policy)
        # 409 means that it exists with another policy, as it can while the bucket is being moved.
        if created.status == HTTPStatus.CONFLICT and info.move is None:
            # It has outlived an earlier bucket of this name. It can be deleted once that bucket's parts have expired.
            self._store.to_container("DELETE", self.path)
            created = self._store.to_container("PUT", self.path, policy)
        exists = created.is_success or (created.status == HTTPStatus.CONFLICT and info.move is not None)
        if not (exists and self._store.set_sysmeta(self.request.path, {BUCKET_FLAG: "true"})):
            raise StoreUnavailable("The container for uploads could not be created.")


class StoredUpload:
    """One multipart upload of a key.

    shown_id: The id that its client has. It differs from `id` for an adopted upload.
    name: The name of its record, which is an empty object with the metadata of the future object.
    parts: Its parts, which outlast the record.
    """

    def __init__(self, uploads: UploadContainer, key: str, upload: str, shown_id: str = "") -> None:
        self.id, self.shown_id, self._uploads = upload, shown_id or upload, uploads
        self._cleanup, self._store, self._request = uploads.cleanup, uploads.cleanup.store, uploads.request
        self._key, self.name = uploads.request.path._replace(obj=key), upload_name(UploadState.OPEN, key, upload)
        self.parts = UploadParts(self._store, self._key, upload)

    # Reading

    def open_record(self) -> Mapping[str, str] | None:
        """Returns the headers of the upload's record, or None unless the upload is in progress."""
        found = self._read_record(is_newest=False)
        return found.headers if found.is_there else None

    def last_known_record(self) -> Mapping[str, str] | None:
        """Works like open_record(), but may return the record of an upload that has ended since it was read."""
        return self._uploads.records.get(self._at(self.name)) or self.open_record()

    def completed_object(self, etag: str = "") -> CompletedObject | None:
        """Returns the object that serves repeated completions, for as long as it exists.

        etag: The S3 ETag that the object must have, or "" for any.
        """
        if not self.parts.listed(most=1):  # An invented id must not cause a search of the key's versions.
            return None
        for name, headers in self._objects(etag):
            if RESTORED_PARAMETER not in split(headers.get(ROW_ETAG, ""))[1]:
                return CompletedObject(headers, _version_id(name, headers))
        return None

    def _objects(self, etag: str) -> Iterator[tuple[ClientPath, Mapping[str, str]]]:
        """Yields the name and the headers of the upload's objects with an S3 ETag, or with any if that is empty."""
        found = self._cleanup.users_of_parts(self._key, self._info, UploadedObject(self.id, etag))
        return ((name, headers) for name, headers in found if etag in ("", headers.get(S3_ETAG, "").strip('"')))

    def record_headers(self) -> Mapping[str, str]:
        """Works like open_record(), but raises if there is none."""
        return self._record(is_newest=False).headers

    def _record(self, *, is_newest: bool = True) -> NameState:
        if not (found := self._read_record(is_newest=is_newest)).is_there:
            raise self._missing()
        return found

    def _read_record(self, *, is_newest: bool) -> NameState:
        found = self._store.head(self._at(self.name), is_newest=is_newest)
        if found.is_there and is_old_id(self.id) and CONVERTED not in found.headers:
            raise StoreUnavailable(_NOT_CONVERTED)  # Its record may not show that an object uses the parts.
        self._uploads.records.note(self._at(self.name), found.headers if found.is_there else None)
        return found

    def commit_time(self) -> Timestamp | None:
        """Returns when a request began to commit the object, or None if no request may be doing so."""
        marker = self._head(self._at(commit_marker_name(self.id)))
        return None if marker is None else timestamp_in(marker, "x-timestamp")

    def current_parts(
        self, after: int = 0, most: int = PART_NUMBER_MAX, record: Mapping[str, str] | None = None
    ) -> list[UploadedPart]:
        """Works like parts.listed(), but reads the parts that may have been replaced, whose rows can be out of date.

        record: The headers of the upload's record, if the caller has read it.
        """
        names: set[str] = set()
        found = self.parts.listed(after, most, names)
        # A marker is listed before the record drops the announcements that it replaces.
        is_unmarked = not found or (len(found) < most and replaced_marker_name(self.id) not in names)
        is_marked = not is_unmarked and self._has_replaced_marker()
        suspects = self._suspects(found, (self.open_record() or {}) if record is None else record, is_marked=is_marked)
        if not suspects:
            return found
        stored = self.parts.stored
        current = bounded_map(_CONCURRENCY, lambda it: stored(it.number) if it.number in suspects else it, found)
        return [part for part in current if part is not None]

    def completed_part(self, position: int, count: int, etag: str) -> UploadedPart | None:
        """Returns the part at a position, counted from 1, of an object. The rest is as in completed_parts()."""
        if not self.parts.listed(count, 1):
            return self.parts.stored(position)
        used = self._used_parts(count, etag)
        return self.parts.stored(used[position - 1].number) if position <= len(used) == count else None

    def completed_parts(self, count: int, etag: str, after: int, most: int) -> list[UploadedPart]:
        """Works like parts.listed(), but returns only those of the object that has `count` parts and this S3 ETag.

        The client may have skipped part numbers, and unused parts may have been kept.
        """
        found = self.parts.listed(after, most)
        is_whole = not after and count == len(found) < most
        if is_whole or not self.parts.listed(count, 1):
            return found
        return [part for part in self._used_parts(count, etag) if part.number > after][:most]

    def _used_parts(self, count: int, etag: str) -> list[UploadedPart]:
        listed = self.parts.listed()
        if len(listed) <= count:
            return listed
        name = next((name for name, _ in self._objects(etag)), None)
        numbers = set() if name is None else set(part_numbers(self._store, name, self.parts.path(self.parts.prefix)))
        used = [part for part in listed if part.number in numbers]
        # A manifest leaves out an empty last part.
        last = max(numbers, default=0)
        return [*used, *(part for part in listed if part.number > last and not part.size)][:count]

    def _has_replaced_marker(self, hundred: int | None = None) -> bool:
        return self._store.head(self._at(replaced_marker_name(self.id, hundred))).is_there

    def _suspects(self, parts: Sequence[UploadedPart], record: Mapping[str, str], *, is_marked: bool) -> set[int]:
        """Returns the numbers of those parts that may have been replaced. `is_marked`: The upload has the marker."""
        numbers = {part.number for part in parts}
        asked = sorted({number // 100 for number in numbers}) if is_marked else []
        hundreds = set(compress(asked, bounded_map(_CONCURRENCY, self._has_replaced_marker, asked)))
        announced = replaced_in(record)
        return {number for number in numbers if number // 100 in hundreds or number in announced}

    # The client's PUT, as the record, a part, a nested manifest or the object

    def create(self) -> SubResponse:
        self._uploads.prepare()
        return self._store.execute(self._request.authorized_for(self._at(self.name)))

    def begin(self, headers: Mapping[str, str]) -> None:
        """Works like create(), for an upload whose parts the system stores."""
        self._uploads.prepare()
        self._write(self._at(self.name), headers)

    def put_part(self, number: int, checksum: Callable[[], Checksum | None]) -> SubResponse:
        """Stores a part. checksum() is called when the body has arrived."""
        put = self._request.authorized_for(self._at(self.parts.name(number)))
        guard_overwrite(
            put, lambda: self._prepare_part(number, checksum()), lambda in_doubt: self._announce(number, in_doubt)
        )
        return self._store.execute(put)

    def put_manifest(self, first: int, digest: str) -> SubResponse:
        """Stores the nested manifest with this manifest_name()."""
        name = self._at(manifest_name(self.id, first, digest))

        def check() -> None:
            """The upload can be completed while a body arrives."""
            if (old := self._head(name)) is not None and not self._repeats(old):
                self._check_unused()

        put = self._request.authorized_for(name)
        put.before_commit(check)
        return self._store.execute(put)

    def _prepare_part(self, number: int, checksum: Checksum | None) -> None:
        """Refuses to replace a part that a completion may have chosen, and keeps later ones from choosing it."""
        if (old := self._head(self._at(self.parts.name(number)))) is None or self._repeats(old):
            return
        if checksum is not None and checksum == Checksum.load(old.get(BODY_CHECKSUM, "")):
            self._check_unused()  # A retry needs no announcement, but a checksum does not prove equal contents.
        else:
            self._announce(number, timestamp_in(old, "x-timestamp"))

    def _announce(self, number: int, old: Timestamp) -> None:
        """Returns once no completion will choose a write of the part up to that time."""
        name, own = self._at(self.name), Replacement(number, old.ticks)
        with self._uploads.records.replacements.turn(name, own) as waiting:
            is_stored = announce_replacement(
                self._store,
                name,
                self._record,
                own,
                waiting=waiting,
                check_unused=self._check_unused,
                unfinished=self._unfinished,
            )
        if not is_stored:
            raise StoreUnavailable(NOT_STORED)

    def _unfinished(self, replaced: Mapping[int, int]) -> dict[int, int]:
        """Returns the announced replacements that have not been stored. Markers take the place of the others."""
        parts = bounded_map(_CONCURRENCY, self.parts.stored, list(replaced))
        finished = {part.number for part in parts if part is not None and part.is_later_than(replaced[part.number])}
        self.mark_replaced(finished)
        return {number: ticks for number, ticks in replaced.items() if number not in finished}

    def mark_replaced(self, numbers: Collection[int]) -> None:
        """Records that the rows of these parts may be out of date."""
        # The marker for each 100 parts comes first, because readers check it only if the upload's marker exists.
        for hundred in sorted({number // 100 for number in numbers}):
            self._write(self._at(replaced_marker_name(self.id, hundred)), {})
        if numbers:
            self._write(self._at(replaced_marker_name(self.id)), {})

    def _check_unused(self) -> None:
        if self.owner() is not None:
            raise conflict("An object already uses the parts of this upload.")

    def _repeats(self, old: Mapping[str, str]) -> bool:
        """Returns whether the PUT states the ETag of the object that it replaces."""
        return old["etag"].strip('"') == self._request.header("etag")

    # Ending

    def complete(
        self,
        put: Callable[[], SubResponse],
        unused: Sequence[int] = (),
        chosen: Sequence[UploadedPart] = (),
        *,
        may_be_lost: bool = False,
    ) -> SubResponse:
        """Stores the object with put(), and deletes the upload's record and unused parts.

        After a crash between these steps, the client completes the upload again. The mark and the commit marker stay
        after a failure that may have stored the object. If another completion has stored one, this one is refused with
        NoSuchUpload, and the caller must call has_ended().

        unused: The parts that the object does not have. They stay if another completion may have chosen them.
        chosen: The parts that it has. The completion is refused with PartReplaced if one of them may be replaced.
        may_be_lost: An attempt has met damage. No condition can be evaluated for a lost object, so it is replaced
        without excluding other completions.
        """
        mark, has_passed = CompletionMark(self._store, self._at(self.name), self._record), False
        is_exclusive = not (may_be_lost and self._is_object_lost())

        def prepare(found: Mapping[str, str]) -> None:
            if is_exclusive and COMMITTING in found:
                self._check_incomplete()
            if REPLACED in found:
                self._check_chosen(chosen, found)
            if COMMITTING in found:
                # Either completion may store its object after the other has ended the upload, and its object is gone.
                self._write_commit_marker(self._store)

        def check_commit() -> None:
            nonlocal has_passed
            if has_passed:  # A versioned PUT may store its version again.
                self._record()
                return
            known = self._uploads.records.get(self._at(self.name))
            if not mark.write(known if known and COMMITTING not in known else self._record().headers, prepare):
                raise StoreUnavailable(NOT_STORED)
            has_passed = True

        def check_again() -> None:
            """Runs after each read of the conditional write. check_commit() follows the first."""
            if has_passed:
                self._check_incomplete()

        self._uploads.prepare()
        self._request.before_commit(check_commit)
        if is_exclusive:
            self._request.add_terms(WriteTerms(check_again))
        began_s, response = self._store.clock.monotonic(), put()
        if not response.is_success:
            with suppress(OperationRefused):
                if mark.is_first and response.status < HTTPStatus.INTERNAL_SERVER_ERROR and self.owner() is None:
                    mark.withdraw()
            return response
        if self._store.clock.monotonic() - began_s >= COMMIT_S_MAX / 2:
            try:
                self._check_chosen(chosen, self._record().headers)
            except OperationRefused:
                response.discard()
                why = "The upload has ended or changed during its completion, so its parts may be gone."
                raise StoreUnavailable(why) from None
        self._end(mark, unused)
        return response

    def _is_object_lost(self) -> bool:
        met_damage.set(None)
        try:
            self._store.head(self._key)
        except StoreUnavailable:
            return met_damage.get() is not None
        return False

    def _check_incomplete(self) -> None:
        """Raises if the upload has an object or has ended. An object can be deleted, so the record is read last."""
        if self.owner() is not None:
            raise self._missing()
        self._record()

    def has_ended(self) -> bool:
        """Returns whether the upload is over. It ends one whose completion has stored the object and got no further."""
        if (record := self.open_record()) is None:
            return True
        if COMMITTING not in record or (owner := next(self._objects(""), None)) is None:
            return False
        # That completion may not have listed the object either.
        name, found = owner[0], self._store.head(owner[0])
        if found.is_there and isinstance(self._store.detached().touch(name, found, renews_row=True), InDoubt):
            raise StoreUnavailable(NOT_STORED)
        self._uploads.records.note(self._at(self.name), None)
        self.delete([self.name])
        return True

    def _check_chosen(self, chosen: Sequence[UploadedPart], record: Mapping[str, str]) -> None:
        """Raises if one of these parts has been replaced, or if the record lets a request replace it."""
        suspects = self._suspects(chosen, record, is_marked=self._has_replaced_marker())
        announced = replaced_in(record)

        def check(part: UploadedPart) -> None:
            found = self.parts.stored(part.number)
            if found is None or found.etag != part.etag or not found.is_later_than(announced.get(part.number, 0)):
                self._record()  # The upload may have ended, and its unused parts with it.
                raise OperationRefused(response_for_error(HTTPStatus.CONFLICT, PartReplaced(part.number)))

        bounded_map(_CONCURRENCY, check, [part for part in chosen if part.number in suspects])

    def _end(self, mark: CompletionMark, unused: Sequence[int]) -> None:
        """Deletes the record, and the unused parts unless another completion may have chosen them."""
        is_alone = bool(unused) and mark.delete_record_if_alone()
        self._uploads.records.note(self._at(self.name), None)
        self.delete([*map(self.parts.name, unused)] if is_alone else [self.name])

    def _write_commit_marker(self, store: BoundStore) -> None:
        self._write(self._at(commit_marker_name(self.id)), {KEY: quoted(self._key.obj or "")}, store)

    def abort(self) -> bool:
        """Deletes the upload and its parts, unless an object needs these. Returns False if it was not in progress.

        A request to complete it may still be running after its client timed out. If that request may yet store the
        object, it has a commit marker, and the parts are left to the upload reaper.
        """
        record = self._at(self.name)

        def keep_mark() -> None:
            if not (found := self._store.head(record)).is_there:
                raise self._missing()
            if COMMITTING in found.headers:
                self._write_commit_marker(self._store.using_reserve())

        removed = self._store.delete(record, terms=WriteTerms(keep_mark))
        self._uploads.records.note(record, None)
        if not is_gone(removed):
            raise StoreUnavailable("The upload could not be deleted.")
        if not isinstance(removed, Applied) or removed.found_nothing:
            return False
        try:
            self._cleanup.release_soon(self._key, self._info, UploadedObject(self.id))
        except StoreUnavailable as error:
            why = "the parts remain until the upload reaper deletes them after a day"
            _log.warning("path=%r upload=%s: %s: %s", path_of(self._key), self.id, why, error)
        return True

    def release(self, is_due: Callable[[Unused], bool]) -> bool:
        """Deletes the parts of an upload that no request is completing, as PartCleanup.release() does."""
        return self._cleanup.release(self._key, self._info, UploadedObject(self.id), is_over=True, is_due=is_due)

    def owner(self) -> UploadedObject | None:
        """Returns an object that needs the parts, or None."""
        return self._cleanup.object_using_parts(self._key, self._info, UploadedObject(self.id))

    def delete(self, names: Sequence[str]) -> None:
        self._cleanup.delete_now(self._at(""), names)

    # Single steps

    @property
    def _info(self) -> ContainerInfo:
        """The bucket's current settings. Those of the request may be older than an object's versions."""
        return self._store.info(self._key)

    def _missing(self) -> OperationRefused:
        return OperationRefused(response_for_error(HTTPStatus.NOT_FOUND, NoSuchUpload(self.shown_id)))

    def _at(self, name: str) -> ClientPath:
        return self._uploads.path._replace(obj=name)

    def _head(self, name: ClientPath) -> Mapping[str, str] | None:
        found = self._store.head(name)
        return found.headers if found.is_there else None

    def _write(self, name: ClientPath, headers: Mapping[str, str], store: BoundStore | None = None) -> None:
        """Stores a record or a marker."""
        content = EmptyRecord({"content-type": "application/octet-stream", **headers})
        if not isinstance((store or self._store).write(name, content), Written):
            raise StoreUnavailable(NOT_STORED)


def _version_id(name: ClientPath, headers: Mapping[str, str]) -> str:
    """Returns the id of a stored version. Only the current one states it in a header."""
    return headers.get(VERSION_ID.lower()) or entry_id(name.obj or "") or NULL
