"""The typed services and facts that travel in a WSGI environ, and nothing else may be put there by name.

Middleware never imports the proxy: what it needs of it stands here. Keys are module constants; accessors give types.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from objstore.core.info import AccountInfo, ContainerInfo, ObjectInfo
from objstore.core.names import ClientPath, client_path
from objstore.http.body import TransferBody

Environ = dict[str, Any]
StartResponse = Callable[..., Any]
WSGIApp = Callable[[Environ, StartResponse], Iterable[bytes]]

TRANSACTION_ID = "objstore.trans_id"
AUTHORIZE = "objstore.authorize"
"""Authorize: set by an auth filter, called by the proxy (or a filter) once it knows the container's ACL."""
AUTHORIZE_OVERRIDE = "objstore.authorize_override"
"""True: an earlier filter has authorized this request (temporary URLs, internal requests)."""
OWNER = "objstore.owner"
"""True: the user owns the account and may see and set its privileged headers."""
GROUND = "objstore.ground"
"""core.grounds.Ground: why an auth filter, or the container's access settings, have let this request in. Of a refusal
it is there where a rule forbids it, and not where none allows it."""
RESELLER = "objstore.reseller"
"""True: the user administers every account and may see how the system keeps a container."""
BEGAN_S = "objstore.began_s"
"""When the client's request came of which this one is a part, in seconds since 1970; absent for a whole one. A token
that was good then is good for all parts, however long they take."""
ACL = "objstore.acl"
"""The ACL text that applies, set just before AUTHORIZE is called; None when there is none."""
INFO = "objstore.info"
"""InfoService: there before the first filter of a pipeline (config.loader.load_app)."""
DELETIONS = "objstore.deletions"
"""DeletionService: there before the first filter, too."""
BUCKET_NAMES = "objstore.bucket_names"
"""BucketNames: there before the first filter, too; absent in a daemon."""
SMALL_OBJECTS = "objstore.small_objects"
"""SmallObjectService: there before the first filter of a pipeline in which it may be used; absent elsewhere."""
CACHE = "objstore.cache"
"""CacheService; absent when no cache filter is configured."""
TEMP_URL_PREFIX = "objstore.temp_url_prefix"
"""Text: a temporary URL has let this request through, and others of names that begin so in the same container."""
SYNCED = "objstore.synced"
"""True: another cluster brings what it has, with its own timestamps and without anybody's rights. The segments of a
manifest are looked at all the same, by the system; a static link is believed: it is checked whenever it is read."""
SOURCE = "objstore.source"
"""Short text: which filter made this subrequest; None for a client's own."""
FINISH = "objstore.finish"
"""list of Finish callbacks; the server calls them when the response is out or has failed."""
PATH = "objstore.path"
"""(PATH_INFO, ClientPath | None): the parse of client_path_of, valid while PATH_INFO is the same text."""
CONTENT_TYPE_PARAMETERS = "objstore.content_type_parameters"
"""What a filter has the proxy add to an object's content type, such as `;swift_bytes=5`: no client may say that."""
UPLOAD_FOOTERS = "objstore.upload_footers"
"""UploadFooters of an object PUT whose body a filter changes on its way; absent for most."""
BEFORE_COMMIT = "objstore.before_commit"
"""BeforeCommit of an object PUT; absent for most."""
CONDITION = "objstore.condition"
"""BeforeCommit of an object PUT, POST or DELETE: what has to hold of the object as it is, and still when it is written.
It may be asked several times, and changes nothing; absent for most."""
SETTLES = "objstore.settles"
"""True: a filter is about to refuse a conditional write by what this read of an object finds. Earlier such writes that
got no answer are settled first (proxy/settlement.py)."""
NEVER_EXPIRES = "objstore.never_expires"
"""True: X-Delete-At and -After of this object PUT are checked and not stored. A filter keeps them elsewhere."""
META_VALUE_LENGTH = "objstore.meta_value_length"
"""How long a value of an object's metadata may be in this request, where that is not what the cluster says."""
HIDDEN = "objstore.hidden"
"""Hidden: what this request is about lies in the bucket's container of uploads; absent for most."""
SEGMENTS = "objstore.segments"
"""Sequence of KnownSegment: those of the manifest that this PUT is to store; absent where a client sends one."""
KEYRING = "objstore.keyring"
"""What a keymaster has for the encryption behind it (middleware/encryption/keyring.Keyring)."""
S3_REQUEST = "objstore.s3_request"
"""S3Request: a client of the S3 API asks, and requests of the pipeline are made to answer it; absent for all others.
Versions of objects follow S3's rules then (middleware/versioning/s3_objects)."""
OPERATION = "objstore.operation"
"""core.operation.Operation: the request as it was before a filter rewrote it (http/operations); absent for most."""
COPY_SOURCE = "objstore.copy_source"
"""Text: the source of the copy that this PUT stores, as the condition key s3:x-amz-copy-source has it."""
COPIES_TAGS = "objstore.copies_tags"
"""Present if this GET reads the source of a copy that takes the source's tags along."""
REGION = "objstore.region"
"""Text: the store's S3 region; absent in a pipeline without the S3 API."""
TAKES_ROWS = "objstore.takes_rows"
"""True: of a listing that is made or changed on its way, the rows will do for a body (listing_rows.ListingRows)."""
SESSION = "objstore.session"
"""http.access_keys.Session: who asks has signed with temporary keys; absent for all others."""
IS_S3 = "objstore.is_s3"
"""There where a client of the S3 API asks, from the moment on when that is known, whatever becomes of the request."""
DELETE_MARKER = "x-backend-delete-marker"
"""A header of answers to such a request, `true`: it found, made or removed a delete marker."""
NOTE = "objstore.note"
"""NoteOf: takes what there is to count of this exchange, with less work than a FINISH callback; absent for many."""
SCRIPTS = "objstore.scripts"
"""ScriptRules: there where the page of another origin asks that the cluster lets use its accounts."""
CLIENT_HOST = "objstore.client_host"
"""The Host that the client sent, where a filter has put another in its place; absent elsewhere."""
REMOTE_USER = "REMOTE_USER"
RAW_TARGET = "objstore.raw_target"
"""The request target exactly as it came, as a WSGI string."""


@dataclass(slots=True)
class Outcome:
    """What the server knows once an exchange is over. Times in seconds, sizes in bytes of body."""

    status: int
    bytes_received: int
    bytes_sent: int
    elapsed_s: float
    first_byte_s: float
    is_complete: bool
    """False: the connection broke, or the body failed, before the response was out."""


Finish = Callable[[Outcome], None]
Ended = tuple[str, str, bool, int, int, float, float | None, float]
"""Of an exchange that nobody has looked at yet: method, then what outcome_of() takes."""
Note = Callable[[Ended], None]
NoteOf = Callable[[Environ, Ended], None]


def outcome_of(
    status: str, is_complete: bool, received: int, sent: int, began: float, first: float | None, ended: float
) -> Outcome:
    """status: the line without the version, "" when none was sent. began: when the request's head had come. first: when
    the first byte of the answer was sent; None: never."""
    code = status[:3]
    first_byte_s = (ended if first is None else first) - began
    return Outcome(int(code) if code.isdigit() else 0, received, sent, ended - began, first_byte_s, is_complete)


class InfoService(Protocol):
    """What middleware asks of the proxy. Answers come from the cache where it is valid."""

    def account(self, environ: Environ, account: str, *, fresh: bool = False) -> AccountInfo: ...

    def container(self, environ: Environ, account: str, container: str, *, fresh: bool = False) -> ContainerInfo:
        """fresh: as it is now. What a container holds changes without anybody bumping what is cached."""

    def object(self, environ: Environ, account: str, container: str, obj: str) -> ObjectInfo:
        """As a quorum of its servers has it at this moment, and never from the cache. Where versions are kept: the
        current one."""


class DeletionService(Protocol):
    """The expirer's queue, as middleware uses it."""

    def delete_later(self, environ: Environ, account: str, container: str, objects: Sequence[str]) -> bool:
        """Queue objects as they are now; whether a quorum of the queue's servers has every entry. Nobody is asked
        whether the client may delete them."""


class BucketNames(Protocol):
    """Names of buckets, unique in the cluster. Whoever has one is an account of the Storage API. A name whose container
    is gone is free again."""

    def owner(self, environ: Environ, bucket: str) -> str | None:
        """The account that has a name, as it was a few seconds ago; None: nobody, as far as is known."""

    def claim(self, environ: Environ, bucket: str, account: str) -> str | None:
        """Take a name for an account; the account that has it now, which may be another. None: too few servers answer
        to say so."""

    def release(self, bucket: str, account: str) -> None:
        """The bucket is gone."""


@dataclass(frozen=True, slots=True)
class Hidden:
    """name: of an object among a bucket's uploads (core/uploads.py), "" for their container itself. The client's rights
    and quotas are those of the bucket or object in the request's path. takes_parts: a DELETE of an upload has its parts
    deleted, too, unless an object needs them."""

    name: str
    takes_parts: bool = False


@dataclass(frozen=True, slots=True)
class KnownSegment:
    """A stored object as the segment of a manifest, known so well that nobody has to look. name: /container/object, as
    text. etag, size: of a manifest, those of what it joins. last_modified: as in listings."""

    name: str
    etag: str
    size: int
    last_modified: str = ""
    is_manifest: bool = False


class SmallObject(Protocol):
    """An object that somebody knows already. path: /version/account/container/object, a WSGI string; etag: without
    quotes."""

    @property
    def path(self) -> str: ...

    @property
    def etag(self) -> str: ...

    @property
    def size(self) -> int: ...


class SmallObjectService(Protocol):
    """Many small objects with less work than a GET of each."""

    most: int
    """How many are asked for at once."""
    most_bytes: int
    """Of one of them."""

    def collect(
        self, environ: Environ, objects: Sequence[SmallObject], *, source: str
    ) -> Sequence[bytes | memoryview | TransferBody | None]:
        """The body of each that whoever makes the request may read and that is what it is known to be: ETag, size, and
        no link or manifest. None for the others, whatever the reason: a GET finds out. Those that are still
        arriving are used in this order, raise BodyInterrupted when they break off, and are all closed."""


class UploadFooters(Protocol):
    """What belongs to an object and is known only once its body is. A small body is read before anything
    is sent, and then these are headers like the others."""

    def footers(self) -> Mapping[str, str]:
        """Headers (names in title case) to store beside the request's own, of which they replace those of the same
        name; an ETag for the listing's row that begins with `;` is put behind the body's own. Asked once, when the body
        has been read to its end and before anything is committed. Raises WrongBody: nothing is stored, and the client
        hears 422."""


class CacheService(Protocol):
    """A cache of plain JSON values, shared where memcached is configured. It never raises: what it cannot do is a
    miss. Keys are text of any length."""

    @property
    def is_shared(self) -> bool:
        """Whether other workers and machines see what this one sets."""

    def get(self, key: str) -> Any:
        """The value, or None."""

    def set(self, key: str, value: Any, ttl_s: float = 0) -> None:
        """ttl_s 0: for as long as the cache sees fit."""

    def delete(self, key: str) -> None: ...

    def incr(self, key: str, delta: int = 1, ttl_s: float = 0) -> int | None:
        """Add to a counter that starts at 0 and never falls below it; the new count, or None when it cannot."""


def client_path_of(environ: Environ) -> ClientPath | None:
    """The names of the request, parsed once. Raises InvalidName when they are not UTF-8."""
    text = environ["PATH_INFO"]
    known: tuple[str, ClientPath | None] | None = environ.get(PATH)
    if known is not None and known[0] is text:
        return known[1]
    path = client_path(text)
    environ[PATH] = (text, path)
    return path


def on_finish(environ: Environ, callback: Finish) -> None:
    """Have the server call back at the end of this exchange. A subrequest shares its parent's list."""
    environ.setdefault(FINISH, []).append(callback)
