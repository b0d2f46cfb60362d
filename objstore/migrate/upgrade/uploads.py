"""Converts the open multipart uploads of earlier releases and of Swift. The servers refuse those that it has not.

An upload of an earlier release keeps its names, and gets the marks that the present protocol would have left.
An upload of Swift's is in a container in which clients can write, so it is adopted: its record and its parts move to
the hidden container. Completed uploads stay as they are. See doc/formats/objects.md.

No client may use the bucket meanwhile. Every step can be repeated.
"""

import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing
from functools import partial

from objstore.core.errors import DomainError
from objstore.core.names import ClientPath, quoted
from objstore.core.row_etag import joined
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import (
    COMMITTING,
    CONVERTED,
    KEY,
    PART_NUMBER_MAX,
    REPLACED,
    SWIFT_ID_PARAMETER,
    UPLOAD_ID,
    UploadState,
    adopted_id,
    commit_marker_name,
    hidden_container,
    is_old_id,
    parse_swift_upload,
    part_name,
    replaced_marker_name,
    swift_upload_container,
    swift_upload_prefix,
    upload_name,
)
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.container_update import ROW_ETAG
from objstore.core.wire.object_read import WRITTEN
from objstore.http.wsgi.environ import WSGIApp
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.subrequest import SubResponse
from objstore.migrate.upgrade.kept_keys import KeptKey
from objstore.proxy.adapter.contents import ExactCopy
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.links import EMPTY_ETAG, LINK_HEADERS
from objstore.proxy.adapter.store import Applied, NameState, WriteResult
from objstore.proxy.object_layer.parts import PartCleanup, UploadedObject
from objstore.proxy.object_layer.service import uploads_for_daemon
from objstore.proxy.object_layer.upload_manifests import MANIFEST_BYTES_MAX, MANIFEST_FLAG
from objstore.proxy.object_layer.upload_marks import SEVERAL_COMPLETIONS
from objstore.proxy.object_layer.uploads import UploadContainer
from objstore.runtime.concurrency.bounded_map import bounded_map

_CONCURRENCY = 4
_REFERENCES = frozenset({MANIFEST_FLAG, "x-object-manifest", *LINK_HEADERS})
"""The headers of an object whose content is in others. In the hidden container, no permission would guard those."""


class _NotConverted(DomainError):
    """An upload cannot be converted. The argument is a sentence for the operator."""


def upload_containers(bucket: str) -> tuple[str, ...]:
    """Returns the containers without which a bucket does not need convert_uploads()."""
    return hidden_container(bucket), swift_upload_container(bucket)


def convert_uploads(app: WSGIApp, account: str, bucket: str, on_progress: Callable[[int, int], None]) -> list[KeptKey]:
    """Converts the open uploads of a bucket, and returns one entry for each that has failed.

    Raises StoreUnavailable if the bucket or the list of its uploads cannot be read, or if its versions are links.

    app: A pipeline with the filters versioned_writes and symlink, and with the cluster's encryption.
    on_progress: Is called with the number of parts and bytes that have just been copied.
    """
    uploads = uploads_for_daemon(InternalClient(app, "objstore upgrade"), account, bucket)
    if not (info := uploads.request.info).exists:
        return []
    if info.has_links:
        raise StoreUnavailable(f"The versions of the bucket {bucket!r} have to be converted before its uploads.")
    conversion, kept = _UploadConversion(uploads, on_progress), []
    for key, upload, convert in conversion.steps():
        try:
            convert()
        except DomainError as error:
            kept.append(KeptKey(account, bucket, key, f"its multipart upload {upload} was not converted: {error}"))
    return kept


class _UploadConversion:
    """The conversion of one bucket's uploads. The methods raise OperationRefused or _NotConverted."""

    def __init__(self, uploads: UploadContainer, on_progress: Callable[[int, int], None]) -> None:
        self._uploads, self._on_progress = uploads, on_progress
        self._store = uploads.cleanup.store.resolving()
        self._cleanup = PartCleanup(self._store)
        self._bucket, self._hidden = uploads.request.path, uploads.path
        self._swifts = self._bucket._replace(container=swift_upload_container(self._bucket.container or ""))

    def steps(self) -> Iterator[tuple[str, str, Callable[[], None]]]:
        """Yields the key, the id and the conversion of each open upload."""
        for key, upload, _ in self._uploads.listed(UploadState.OPEN):
            yield key, upload, partial(self._take_over, key, upload)
        for position, row in enumerate(self._store.rows(self._swifts, "")):
            if not position:
                self._uploads.prepare()  # Without the bucket's flag, a deletion would not release any parts.
            if (found := parse_swift_upload(row["name"])) is not None:
                yield *found, partial(self._adopt, *found)

    # Uploads of earlier releases

    def _take_over(self, key: str, upload: str) -> None:
        """Marks the record if a completion may have stored the object. The servers read nothing else."""
        has_marker = self._store.head(self._hidden._replace(obj=commit_marker_name(upload))).is_there
        if not (is_old_id(upload) or has_marker):
            return
        name = self._hidden._replace(obj=upload_name(UploadState.OPEN, key, upload))
        if not (record := self._store.head(name)).is_there or CONVERTED in record.headers:
            return
        self._renew_replaced_markers(key, upload)
        marks = {CONVERTED: "yes"}
        if COMMITTING not in record.headers and (has_marker or self._may_have_object(key, upload)):
            marks[COMMITTING] = SEVERAL_COMPLETIONS
        _check(self._store.touch(name, record, more=marks), "Its record")

    def _may_have_object(self, key: str, upload: str) -> bool:
        try:
            return self._has_object(key, upload)
        except StoreUnavailable:
            return True

    def _has_object(self, key: str, upload: str) -> bool:
        path = self._bucket._replace(obj=key)
        return self._cleanup.object_using_parts(path, self._store.info(path), UploadedObject(upload)) is not None

    def _renew_replaced_markers(self, key: str, upload: str) -> None:
        """An old marker of replaced parts may have no row, and may stand for all parts without further markers."""
        if self._store.head(self._hidden._replace(obj=replaced_marker_name(upload))).is_there:
            stored = self._uploads.upload(key, upload)
            stored.mark_replaced([part.number for part in stored.parts.listed()])

    # Uploads of Swift

    def _adopt(self, key: str, swift_id: str) -> None:
        """Moves an upload to the hidden container. Its clients get 503 until the last step deletes Swift's record."""
        prefix = swift_upload_prefix(key, swift_id)
        source = self._swifts._replace(obj=prefix[:-1])
        if not (record := self._store.head(source)).is_there:
            return
        if int(record.headers["content-length"]) or _REFERENCES & record.headers.keys():
            return  # A client of the Swift API has stored this object, and its name only resembles that of a record.
        # A completion that was cut off after it had stored the object has only left the record.
        if not (self._has_object(key, swift_id) or self._has_unlabelled_object(key, prefix)):
            upload = adopted_id(swift_id, timestamp_in(record.headers, WRITTEN))
            # The record comes first, because parts without one count as unused.
            recorded = self._copy_record(record, key, upload, swift_id)
            names = [row["name"] for row in self._store.rows(self._swifts, prefix)]
            parts = [(name, number) for name in names if (number := _part_number(name.removeprefix(prefix)))]
            bounded_map(_CONCURRENCY, lambda part: self._copy_part(*part, key, upload, recorded), parts)
            if COMMITTING not in record.headers:  # Otherwise an object that needs them may be on an absent drive.
                self._cleanup.delete_now(self._swifts, [name for name, _ in parts])
        self._cleanup.delete_now(self._swifts, [prefix[:-1]])

    def _has_unlabelled_object(self, key: str, prefix: str) -> bool:
        """Returns whether a manifest of the key names the parts without stating the id of their upload."""
        path, start = self._bucket._replace(obj=key), f"/{self._swifts.container}/{prefix}"
        for name, _ in self._cleanup.possible_owners(path, self._store.info(path), UploadedObject("")):
            headers = self._store.head(name).headers
            if MANIFEST_FLAG in headers and UPLOAD_ID not in headers:
                if any(segment.startswith(start) for segment in self._segments(name)):
                    return True
        return False

    def _segments(self, manifest: ClientPath) -> list[str]:
        with closing(self._store.open(manifest).response) as response:
            try:
                return [each.get("name", "") for each in json.loads(response.read(MANIFEST_BYTES_MAX))]
            except ValueError:
                raise _NotConverted("A manifest of its key, which may use its parts, cannot be read.") from None

    def _copy_record(self, record: NameState, key: str, upload: str, swift_id: str) -> Timestamp:
        """Returns the timestamp of the adopted upload's record, which an earlier attempt may have stored."""
        name = self._hidden._replace(obj=upload_name(UploadState.OPEN, key, upload))
        if not (self._store.head(name).is_there and self._uploads.adopted(key, swift_id)):
            headers = [pair for pair in record.headers.items() if pair[0] not in (COMMITTING, REPLACED)]
            row = {ROW_ETAG: joined(EMPTY_ETAG, {SWIFT_ID_PARAMETER: swift_id})}
            unmarked = SubResponse(record.response.status_line, headers, ())
            _check(self._store.write(name, ExactCopy(unmarked, expires=False, headers=row)), "Its record")
        return timestamp_in(self._store.head(name).headers, WRITTEN)

    def _copy_part(self, source: str, number: int, key: str, upload: str, recorded: Timestamp) -> None:
        name = self._hidden._replace(obj=part_name(upload, number))
        is_there, headers, response = self._store.open(self._swifts._replace(obj=source))
        with closing(response):
            if not is_there or self._is_copied(name, headers, recorded):
                return
            if _REFERENCES & headers.keys():
                raise _NotConverted(f"Its part {source!r} is a symlink or a manifest. Delete that part.")
            copy = ExactCopy(response, expires=False, headers={KEY: quoted(key)})
            _check(self._store.write(name, copy), f"Its part {number}")
        self._on_progress(1, int(headers["content-length"]))

    def _is_copied(self, name: ClientPath, original: Mapping[str, str], recorded: Timestamp) -> bool:
        """A copy counts only if it is listed. One that is older than the record may be queued for deletion."""
        found = self._store.head(name)
        if not found.is_there or found.headers["etag"] != original["etag"] or found.changed <= recorded:
            return False
        return bool(self._store.page(self._hidden, {"prefix": name.obj or "", "limit": "1"}))


def _part_number(text: str) -> int:
    """Returns the number at the end of the name of a part of Swift's, or 0 if the text is none."""
    is_number = text.isascii() and text.isdigit() and not text.startswith("0")
    return int(text) if is_number and int(text) <= PART_NUMBER_MAX else 0


def _check(result: WriteResult, subject: str) -> None:
    if not isinstance(result, Applied):
        raise _NotConverted(f"{subject} could not be stored ({result}).")
