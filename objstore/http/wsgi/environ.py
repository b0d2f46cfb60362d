"""The keys, types and services that filters and the proxy share through the WSGI environ.

Middleware never imports the proxy. It uses the service protocols that are defined here. The docstring of each key gives
the type and meaning of its value. A key that concerns only one feature may be defined in that feature's module.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol

from objstore.core.existence import ContainerProof
from objstore.core.info import AccountInfo, ContainerInfo, ObjectInfo
from objstore.core.names import ClientPath, client_path
from objstore.core.policy import Policy
from objstore.core.quota import HeldClaim
from objstore.core.timestamp import Timestamp
from objstore.http.body import TransferBody

Environ = dict[str, Any]
StartResponse = Callable[..., Any]
WSGIApp = Callable[[Environ, StartResponse], Iterable[bytes]]

TRANSACTION_ID = "objstore.trans_id"
TLS_VERSION = "SSL_PROTOCOL"
"""The protocol of the client's own connection, such as TLSv1.3. It is absent or "" without TLS and behind a gateway."""
AUTHORIZE = "objstore.authorize"
"""An Authorize callback. An auth filter sets it, and the proxy or a filter calls it once the container's ACL is
known."""
AUTHORIZE_OVERRIDE = "objstore.authorize_override"
"""True if an earlier filter has authorized this request, as for temporary URLs and internal requests."""
OWNER = "objstore.owner"
"""True if the user owns the account and may see and set its privileged headers."""
ACCESS_REASON = "objstore.ground"
"""The AccessReason why an auth filter or the container's access settings allowed this request. After a refusal it is
present if a rule forbids the request, and absent if merely no rule allows it."""
RESELLER = "objstore.reseller"
"""True if the user administers every account and may see a container's internal state."""
BEGAN_S = "objstore.began_s"
"""The arrival time of the client request that this subrequest is part of, in seconds since 1970; otherwise absent. A
token that was valid then is valid for all parts, however long they take."""
ACL = "objstore.acl"
"""The text of the applicable ACL, or None. It is set just before AUTHORIZE is called."""
INFO = "objstore.info"
"""The InfoService. It is set before the first filter of a pipeline runs (config.loader.load_app)."""
MAJORITIES = "objstore.majorities"
"""Present if the request and its subrequests follow the rules of strong consistency, whatever the configuration."""
EVIDENCE = "objstore.evidence"
"""The EvidenceService. It is set before the first filter runs."""
DELETIONS = "objstore.deletions"
"""The DeletionService. It is set before the first filter runs."""
DELETE_AFTER = "objstore.delete_after"
"""In a call of the DeletionService: the Timestamp of its newest object, which may come from a clock that is ahead."""
PART_HOLDS = "objstore.part_holds"
"""The PartHoldService. It is set before the first filter runs."""
BUCKET_NAMES = "objstore.bucket_names"
"""The BucketNames service. It is set before the first filter runs, and is absent in a daemon."""
SMALL_OBJECTS = "objstore.small_objects"
"""The SmallObjectService. It is set before the first filter runs, in the pipelines that may use it."""
CACHE = "objstore.cache"
"""The CacheService. It is absent if no cache filter is configured."""
TEMP_URL_PREFIX = "objstore.temp_url_prefix"
"""The name prefix of the temporary URL that authorized this request. The URL covers all names with that prefix in the
same container."""
SYNCED = "objstore.synced"
"""True if the request is container sync from another cluster, which has its own timestamps and no user. The system
still checks the segments of a manifest. A static symlink is accepted unchecked, because every read checks it."""
SOURCE = "objstore.source"
"""A short name of the filter that made this subrequest. It is None for a client's own request."""
FINISH = "objstore.finish"
"""A list of Finish callbacks, which the server calls when the response has been sent or has failed."""
IS_STOPPING = "objstore.is_stopping"
"""A function that returns whether the server has begun a graceful stop. A response without an end must then end."""
ERRORS = "objstore.errors"
"""A list to which each Response with a cause appends its (status, error), for a caller that translates errors
(subrequest.call_with_errors). It is usually absent."""
PATH = "objstore.path"
"""The cached result of client_path_of(), as (PATH_INFO, ClientPath | None). It is valid until PATH_INFO changes."""
CONTENT_TYPE_PARAMETERS = "objstore.content_type_parameters"
"""Parameters that the proxy adds to an object's content type for a filter, such as `;swift_bytes=5`. Clients may not
send them."""
UPLOAD_FOOTERS = "objstore.upload_footers"
"""The UploadFooters of an object PUT whose body a filter processes in transit. It is usually absent."""
BEFORE_COMMIT = "objstore.before_commit"
"""The BeforeCommit callback of an object PUT. It is usually absent."""
CONDITION = "objstore.condition"
"""A BeforeCommit callback with the precondition of an object PUT, POST or DELETE, which must still hold when the write
takes effect. It may be called several times and has no side effects. It is usually absent."""
RESOLVES_IN_DOUBT = "objstore.settles"
"""True if a filter will refuse a conditional write based on this object read. In-doubt conditional writes are then
resolved first (proxy/server/consistency/in_doubt_writes.py)."""
NEVER_EXPIRES = "objstore.never_expires"
"""True if X-Delete-At and X-Delete-After of this object PUT are validated but not stored. A filter keeps them."""
META_VALUE_LENGTH = "objstore.meta_value_length"
"""The maximum length of an object's metadata values in this request, if it differs from the cluster's limit.
Metadata of up to this size in total is exempt from the cluster's other limits (core/constraints.py)."""
OBJECT_CALL = "objstore.object_call"
"""An ObjectCall (object_layer/service.py), which the object service executes instead of the operation of the request's
method. The request first passes the filters that authenticate it and check its quotas. It is usually absent."""
SEGMENTS = "objstore.segments"
"""The KnownSegments of the manifest that this PUT stores. It is absent if the client sends the manifest."""
KEYRING = "objstore.keyring"
"""The Keyring that a keymaster provides to the encryption filter behind it (proxy/middleware/encryption/keyring.py)."""
READ_KEY = "objstore.read_key"
"""The CustomerKey, or None, with which this request and its subrequests read SSE-C objects. It is usually absent."""
WRITE_KEY = "objstore.write_key"
"""The CustomerKey of the SSE-C object or part that this request stores. It is usually absent."""
KEEPS_ENCRYPTION = "objstore.keeps_encryption"
"""Present in a system request that copies an object exactly. A GET then returns an SSE-C body undecrypted, and a PUT
with that response's headers stores it again (proxy/middleware/encryption/customer.py)."""
S3_REQUEST = "objstore.s3_request"
"""The S3Request that this subrequest serves. It is absent for other APIs. If it is present, versioning follows S3's
rules."""
NAMED_BY_TIME = "objstore.named_by_time"
"""Present if a write's X-Timestamp is part of its name, so that it must fail if any replica has another write of that
name. It gets 409 only if no reader has seen it or will, and otherwise 503 (proxy/adapter/store.py)."""
ENTRY_TERMS = "objstore.entry_terms"
"""The EntryTerms of a PUT or DELETE in a bucket whose versions are entries. It is usually absent."""
OPERATION = "objstore.operation"
"""The Operation that the request was before a filter rewrote it (authz/request_parser.py). It is usually absent."""
COPY_SOURCE = "objstore.copy_source"
"""The source of the copy that this PUT stores, as the value of the condition key s3:x-amz-copy-source."""
COPY_SOURCE_SYNONYMS = "objstore.copy_source_synonyms"
"""The values of COPY_SOURCE for both ids of a source that has an imported id. It is usually absent."""
COPIES_TAGS = "objstore.copies_tags"
"""Present if this GET reads the source of a copy that inherits the source's tags."""
QUOTAS = "objstore.quotas"
"""The QuotaAllowance of each quota that this PUT has passed. A restore needs them, because its request has no body."""
QUOTA_CLAIMS = "objstore.quota_claims"
"""UploadClaim.take() of each quota filter that limits this PUT, with which a restore claims its true size."""
PART = "objstore.part"
"""The upload's id and the number of the part that this PUT stores instead of an object."""
REGION = "objstore.region"
"""The store's S3 region. It is absent in a pipeline without the S3 API."""
MINIO_GRANTS = "objstore.minio_grants"
"""Present in a client's request while the setting minio_grants is on."""
DROPS_LEADING_SLASH = "objstore.drops_leading_slash"
"""Present in a client's request while the setting drop_leading_slash is on (leading_slash.py)."""
DROPS_SLASH_OF_PATH = "objstore.drops_slash_of_path"
"""Present beside DROPS_LEADING_SLASH in a request of the Swift API, whose names the filter `copy` rewrites."""
ACCEPTS_ROWS = "objstore.takes_rows"
"""True if the caller accepts a ListingRows as the body of a listing that a filter builds or changes."""
SESSION = "objstore.session"
"""The CredentialSession, if the request is signed with temporary credentials."""
IS_S3 = "objstore.is_s3"
"""Present from the moment that the request is recognized as an S3 request, whatever its outcome."""
IS_SCRAPE = "objstore.is_scrape"
"""Present if metrics were served. Saving a count or a log line for each scrape would keep a drive awake."""
IS_FORM_UPLOAD = "objstore.is_form_upload"
"""Present if this request stores the file of an S3 POST upload (proxy/s3/forms/)."""
DELETE_MARKER = "x-backend-delete-marker"
"""A response header for S3 subrequests. It is `true` if the request found, created or removed a delete marker."""
NOTE = "objstore.note"
"""An EnvironRecorder that receives this exchange's statistics. It is cheaper than a FINISH callback, and optional."""
SCRIPTS = "objstore.scripts"
"""The CorsService. It is present for requests from an origin that the cluster allows to use its accounts."""
CLIENT_HOST = "objstore.client_host"
"""The Host header that the client sent, if a filter has replaced it."""
REMOTE_USER = "REMOTE_USER"
REPEATED_HEADERS = "objstore.repeated_headers"
"""The separate values of each repeated header, by its environ key. It is missing if no header is repeated."""
RAW_TARGET = "objstore.raw_target"
"""The request target exactly as it was received, as a WSGI string."""


class EntryTerms(NamedTuple):
    """What a write to a key's entries does besides the obvious (proxy/server/handlers/key_writes.py).

    leaves_key_absent: A DELETE adds no marker, and no previous version becomes current.
    is_expiry: The delete marker is not replicated.
    is_version: The new entry has an id, even while versioning is suspended.
    id: The only id that the new entry may have.
    """

    leaves_key_absent: bool = False
    is_expiry: bool = False
    is_version: bool = False
    id: Timestamp | None = None


@dataclass(slots=True)
class ExchangeOutcome:
    """The statistics of a finished exchange. Times are in seconds, and sizes count the bytes of the bodies."""

    status: int
    bytes_received: int
    bytes_sent: int
    elapsed_s: float
    first_byte_s: float
    is_complete: bool
    """False if the connection broke or the body failed before the whole response was sent."""


Finish = Callable[[ExchangeOutcome], None]
ExchangeRecord = tuple[str, str, bool, int, int, float, float | None, float]
"""The raw record of a finished exchange: the method, followed by the arguments of outcome_of()."""
Recorder = Callable[[ExchangeRecord], None]
EnvironRecorder = Callable[[Environ, ExchangeRecord], None]


def outcome_of(
    status: str, is_complete: bool, received: int, sent: int, began: float, first: float | None, ended: float
) -> ExchangeOutcome:
    """Computes the outcome of an exchange from its raw record.

    status: The status line without the version, or "" if none was sent.
    began: When the request's head arrived.
    first: When the first byte of the response was sent, or None if it never was.
    """
    code = status[:3]
    first_byte_s = (ended if first is None else first) - began
    return ExchangeOutcome(int(code) if code.isdigit() else 0, received, sent, ended - began, first_byte_s, is_complete)


class InfoService(Protocol):
    """The proxy's information about accounts, containers and objects. Results come from the cache while it is valid."""

    def account(self, environ: Environ, account: str, *, fresh: bool = False) -> AccountInfo: ...

    def container(self, environ: Environ, account: str, container: str, *, fresh: bool = False) -> ContainerInfo:
        """Returns information about a container.

        fresh: Bypass the cache. A container's contents change without invalidating the cached entry.
        """

    def is_counted(self, environ: Environ, account: str, container: str, obj: str) -> bool:
        """Returns whether a write of this name would reach the counts. A database that has lost rows reports none."""

    def claim_quota(self, environ: Environ, account: str, container: str, size_bytes: int) -> HeldClaim:
        """Makes an upload that the counts still lack known to all proxies. Raises QuotaUnavailable."""

    def object(self, environ: Environ, account: str, container: str, obj: str) -> ObjectInfo:
        """Returns the current version of an object as a quorum of its replicas reports it, never from the cache."""

    def stored_object(self, environ: Environ, account: str, container: str, obj: str) -> ObjectInfo:
        """Returns what a write to this name would remove, even if that has expired."""

    def replica_time(self, environ: Environ, account: str, container: str, obj: str) -> float:
        """Returns the Unix time that a majority of an object's replicas has reached. Raises ClocksUnavailable."""

    def check_lock_support(self, policy_index: int | None, *, for_snapshots: bool = False) -> None:
        """Raises LockRefused unless the cluster can keep object locks, or snapshots, in a policy or the default one."""

    def seal_rows(self, environ: Environ, account: str, container: str, seal: int, earlier: int) -> bool:
        """Fixes the rows of a new snapshot. `earlier` is the seal of the previous one. Returns False on failure."""

    def spread_seals(self, environ: Environ, account: str, container: str, seal: int) -> bool:
        """Lets all replicas of a bucket's databases list its snapshots, of which the latest has this seal."""

    def is_strong_for(self, policy_index: int) -> bool:
        """Returns whether all buckets in a policy, and their objects, have strong consistency.

        Versions and uploads have it in any policy.
        """

    def storage_classes(self) -> Mapping[str, Policy]:
        """Returns the policy of each storage class that has one."""


class EvidenceService(Protocol):
    """The reads that precede a daemon's deletion of unused data. They do not rely on the container's cached info."""

    def container(self, account: str, container: str) -> ContainerProof:
        """Queries all replicas of a container."""

    def entries(
        self, environ: Environ, key: tuple[str, str, str], policies: Sequence[int]
    ) -> Mapping[Timestamp, bool] | None:
        """Returns the ids that a key's drives have, with False for a tombstone, or None if too few drives respond."""

    def stored(self, environ: Environ, name: tuple[str, str, str], policies: Sequence[int]) -> ObjectInfo:
        """Returns what a quorum of the drives has under a stored name, even if its container does not exist."""


class DeletionService(Protocol):
    """The interface through which middleware adds to the expirer's queue."""

    def delete_later(self, environ: Environ, account: str, container: str, objects: Sequence[str]) -> bool:
        """Queues the objects, in their current state, for deletion. This method performs no authorization.

        Returns whether a quorum of the queue's replicas has every entry.
        """


class PartHoldService(Protocol):
    def hold(self, account: str, container: str, part: str) -> Callable[[], None]:
        """Keeps the expirer from deleting the parts of an upload, given any of them. Call the result once to end that.

        The names are text. An object that is not a part is not held.
        """


class BucketNames(Protocol):
    """The cluster-wide table of bucket names, which maps each to a Swift account. A deleted container's name is
    free."""

    def owner(self, environ: Environ, bucket: str) -> str | None:
        """Returns the account that owns a name, or None if it has no owner. The result can be a few seconds old.

        Raises Damaged or RetryNeeded if that is unknown.
        """

    def claim(self, environ: Environ, bucket: str, account: str, *, renews: bool = False) -> str | None:
        """Claims a name for an account and returns its owner, which may be a different account.

        renews: Stores the account's existing claim again, so that a deletion which is still running cannot release it.

        Returns None if too few servers respond.
        """

    def release(self, bucket: str, account: str) -> None:
        """Releases the name of a deleted bucket."""

    def prepare_release(self, bucket: str, account: str) -> Callable[[], None]:
        """Returns release() for a deletion that is about to begin. It spares a claim that is stored meanwhile."""


@dataclass(frozen=True, slots=True)
class KnownSegment:
    """A manifest segment whose properties are already known, so that it needs no HEAD request.

    name: /container/object, as text.
    etag, size: For a nested manifest, those of the joined content.
    last_modified: In the format of listings.
    """

    name: str
    etag: str
    size: int
    last_modified: str = ""
    is_manifest: bool = False


class SmallObject(Protocol):
    """An object whose ETag and size the caller already knows.

    path: /version/account/container/object, as a WSGI string.
    etag: Without quotes.
    """

    @property
    def path(self) -> str: ...

    @property
    def etag(self) -> str: ...

    @property
    def size(self) -> int: ...


class SmallObjectService(Protocol):
    """Reads many small objects at a lower cost than one GET each."""

    most: int
    """The maximum number of objects in one call."""
    most_bytes: int
    """The maximum size of one object."""

    def collect(
        self, environ: Environ, objects: Sequence[SmallObject], *, source: str
    ) -> Sequence[bytes | memoryview | TransferBody | None]:
        """Returns the body of each object, or None for an object that the caller must fetch by GET instead.

        A body is returned only if the client may read the object, its ETag and size are as expected, and it is neither
        a symlink nor a manifest. Bodies that are still arriving must be consumed in order and must all be closed. They
        raise BodyInterrupted if they end early.
        """


class UploadFooters(Protocol):
    """Metadata of an object that is known only after its body has been read.

    The write follows the body, which is in memory or staged by then, so the footers become ordinary headers.
    """

    def footers(self) -> Mapping[str, str]:
        """Returns headers, with names in title case, that are stored with the request's own and override them.

        A listing ETag that begins with `;` is appended to the body's ETag. The proxy calls this once, after the whole
        body and before any commit. If it raises EtagMismatch, nothing is stored and the client gets 422.
        """


class CacheService(Protocol):
    """A cache of plain JSON values, which is shared if memcached is configured. Keys are text of any length.

    No method raises. A failure is treated as a miss.
    """

    @property
    def is_shared(self) -> bool:
        """Whether other workers and nodes see the values that this process sets."""

    def get(self, key: str) -> Any:
        """Returns the value, or None."""

    def set(self, key: str, value: Any, ttl_s: float = 0) -> None:
        """Stores a value. With a ttl_s of 0, it is kept until the cache evicts it."""

    def delete(self, key: str) -> None: ...

    def incr(self, key: str, delta: int = 1, ttl_s: float = 0) -> int | None:
        """Adds to a counter that starts at 0 and never falls below 0. Returns the new count, or None on failure."""


def client_path_of(environ: Environ) -> ClientPath | None:
    """Returns the names in the request's path, parsed once. Raises InvalidName if they are not UTF-8."""
    text = environ["PATH_INFO"]
    known: tuple[str, ClientPath | None] | None = environ.get(PATH)
    if known is not None and known[0] is text:
        return known[1]
    path = client_path(text)
    environ[PATH] = (text, path)
    return path


def on_finish(environ: Environ, callback: Finish) -> None:
    """Registers a callback for the end of this exchange. A subrequest shares its parent's list."""
    environ.setdefault(FINISH, []).append(callback)
