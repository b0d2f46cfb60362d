"""What the object layer writes: uploads, delete markers, copies and empty records."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from mimetypes import guess_file_type
from typing import Protocol

from objstore.core.encryption import TAKES_DEFAULT
from objstore.core.entries import FORMER_ID
from objstore.core.http.headers import environ_key, is_true
from objstore.core.imported_ids import IMPORTED_ID
from objstore.core.names import ClientPath
from objstore.core.replicas import (
    ACL_CHANGED,
    HOLD_CHANGED,
    HOLD_RECEIVED,
    METADATA_CHANGED,
    REPLICA,
    RETENTION_CHANGED,
    SENDER,
    TAGS_CHANGED,
)
from objstore.core.version_names import (
    DELETED_PARAMETER,
    DELETED_TYPE,
    NULL_WRITTEN,
)
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.subrequest import BytesInput, IteratorInput, SubResponse
from objstore.proxy.adapter.links import (
    LINK_HEADERS,
    row_etags_of,
    store_link,
)
from objstore.proxy.adapter.subrequests import internal_environ, path_of, redirected

_NOT_COPIED = frozenset(
    {
        "accept-ranges", "content-length", "content-location", "content-range", "content-type", "date", "etag",
        "last-modified", "x-timestamp", "x-trans-id", "x-openstack-request-id", "x-put-timestamp",
        "x-object-version-id", "x-object-sysmeta-objstore-crc32c", *LINK_HEADERS,
    }
)  # fmt: skip
_OF_ORIGIN = (
    REPLICA, SENDER, NULL_WRITTEN, FORMER_ID, IMPORTED_ID,
    METADATA_CHANGED, TAGS_CHANGED, ACL_CHANGED, RETENTION_CHANGED, HOLD_CHANGED, HOLD_RECEIVED,
)  # fmt: skip
_META_BYTES_MAX = 1 << 16
_IMPORTED_KEY = environ_key(IMPORTED_ID)


class WriteContent(Protocol):
    """The body and metadata of a write."""

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        """Returns the authorized PUT that stores this content under a name, on behalf of the request `environ`."""


@dataclass(frozen=True, slots=True)
class ClientUpload:
    """The body and metadata of the PUT on whose behalf the store acts, as an entry of `key`."""

    key: ClientPath

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        put = redirected(environ, name, is_authorized=True)
        put.pop(keys.CONDITION, None)
        put[keys.NEVER_EXPIRES] = True
        if is_true(put.pop("HTTP_X_DETECT_CONTENT_TYPE", None)) or not put.get("CONTENT_TYPE"):
            # The proxy would guess from the entry's name, which has no file extension.
            put["CONTENT_TYPE"] = guess_file_type(self.key.obj or "")[0] or ""
        return put


class UnchangedUpload:
    """The PUT on whose behalf the store acts, exactly as it is."""

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        return dict(environ)


class DeleteMarker:
    """A delete marker, with the imported id that the request has been given."""

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        put = internal_environ(environ, "PUT", path_of(name))
        _set_content_type(put, DELETED_TYPE + DELETED_PARAMETER)
        if _IMPORTED_KEY in environ:
            put[_IMPORTED_KEY] = environ[_IMPORTED_KEY]
        return put


@dataclass(frozen=True, slots=True)
class EmptyRecord:
    """An object that consists of these headers. With a `condition`, its write is conditional."""

    headers: Mapping[str, str]
    condition: BeforeCommit | None = None

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        put = internal_environ(environ, "PUT", path_of(name), **self.headers)
        return put if self.condition is None else put | {keys.CONDITION: self.condition}


@dataclass(frozen=True, slots=True)
class ExactCopy:
    """The data and metadata of an object, a symlink or a manifest that ObjectStore.open() has found.

    The object server verifies the copy against the original's ETag, so it is confirmed before the original is removed.

    expires: The copy expires when the original would have.
    is_new_object: The default encryption of the copy's container applies, and drop_origin().
    headers: Further headers, which override those of the original.
    """

    found: SubResponse
    expires: bool = True
    is_new_object: bool = False
    headers: Mapping[str, str] = field(default_factory=dict)

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        put = internal_environ(environ, "PUT", path_of(name), **self.headers)
        copy_into_put(put, self.found)
        if self.is_new_object:
            put[TAKES_DEFAULT] = True
            drop_origin(put)
        if not self.expires:
            put.pop("HTTP_X_DELETE_AT", None)
        return put


def drop_origin(put: Environ) -> None:
    """Removes from a copy what says where and when its original was written and changed. It is a write of its own."""
    for name in _OF_ORIGIN:
        put.pop(environ_key(name), None)


def copy_into_put(put: Environ, found: SubResponse) -> None:
    """Copies the body and all metadata of an object into the environ of a PUT."""
    headers = found.headers
    copy_metadata(put, headers)
    _set_content_type(put, headers.get("content-type", ""))
    link = {stored: headers[shown] for shown, stored in LINK_HEADERS.items() if shown in headers}
    if link:
        store_link(put, link, row_etags_of(headers))
    length = int(headers.get("content-length", "0"))
    put["CONTENT_LENGTH"] = str(length)
    put["wsgi.input"] = IteratorInput(found.body, length) if length else BytesInput()
    put["HTTP_ETAG"] = headers.get("etag", "").strip('"')


def copy_metadata(write: Environ, headers: Mapping[str, str]) -> None:
    """Copies the metadata in an object's response headers into the environ of a PUT or POST."""
    for name, value in headers.items():
        if name not in _NOT_COPIED and not name.startswith("x-backend-"):
            write.setdefault(environ_key(name), value)
    # The metadata was accepted before, possibly through S3, which allows longer values than the cluster's limit.
    write[keys.META_VALUE_LENGTH] = _META_BYTES_MAX


def _set_content_type(put: Environ, stored: str) -> None:
    """Sets a content type as it is stored, which may have parameters that clients cannot send."""
    put["CONTENT_TYPE"], separator, parameter = stored.partition(";swift_")
    put[keys.CONTENT_TYPE_PARAMETERS] = separator + parameter
