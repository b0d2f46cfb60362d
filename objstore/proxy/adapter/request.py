"""One request to the object service, as the values that its rules need."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import NamedTuple
from urllib.parse import urlencode

from objstore.core.encryption import ObjectEncryption
from objstore.core.http.conditional import WRITE_CONDITIONS
from objstore.core.http.headers import environ_key, is_true
from objstore.core.info import ContainerInfo
from objstore.core.listing import Selection
from objstore.core.names import ClientPath
from objstore.core.quota import QuotaAllowance
from objstore.core.replicas import SITE_PEER
from objstore.core.snapshots import READS_SNAPSHOT
from objstore.core.undo import RESTORE
from objstore.core.version_names import NULL
from objstore.core.wire.request import ALLOW_RESERVED, MAY_END_EARLY
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi import query
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.listing import selection_of
from objstore.http.wsgi.listing_rows import Row
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable
from objstore.proxy.adapter.listing_rows import send_listing
from objstore.proxy.adapter.subrequests import internal_environ, path_of, redirected
from objstore.proxy.adapter.terms import NO_TERMS, Check, WriteTerms, chained
from objstore.proxy.authz.admission import VersionAccess
from objstore.proxy.authz.check import denial
from objstore.proxy.authz.removal import expected_refusal
from objstore.proxy.authz.request_parser import VERSION_PARAMETER, keep_operation, requested_version, sets_expiry


class RestoreTerms(NamedTuple):
    """How a version has been admitted for a restore (proxy/object_layer/restore_terms.py).

    is_private: Whether the new version must not have the old one's ACL.
    encryption: The encryption of the new version, if it differs from the old one's.
    has_retention: Whether the new version gets the bucket's default retention.
    """

    access: VersionAccess
    is_private: bool
    encryption: ObjectEncryption | None
    has_retention: bool

    @property
    def alters_version(self) -> bool:
        return self.is_private or self.encryption is not None or self.has_retention


class ObjectRequest(NamedTuple):
    """A request for a visible container or one of its objects.

    environ: The request in the form of the Swift API. Outside this package, only Swift's archives use it.
    version_id: The version that it names, or ''.
    is_s3: Whether S3's rules for versions apply (proxy/object_layer/entries/__init__.py).
    is_expiry: Whether this is the DELETE of a lifecycle rule.
    imported_id: That of the version which it adds or deletes, if an event needs it.
    """

    environ: Environ
    path: ClientPath
    info: ContainerInfo
    version_id: str = ""
    is_s3: bool = False
    is_expiry: bool = False
    restore_terms: RestoreTerms | None = None
    imported_id: str = ""

    @classmethod
    def of(cls, environ: Environ, path: ClientPath, info: ContainerInfo) -> ObjectRequest:
        version_id = requested_version(environ)
        if version_id:
            keep_operation(environ)  # Later, the version id leaves the query or becomes part of the path.
        return cls(environ, path, info, version_id, keys.S3_REQUEST in environ)

    # Values

    @property
    def method(self) -> str:
        method: str = self.environ["REQUEST_METHOD"]
        return method

    @property
    def query(self) -> Mapping[str, str]:
        return Request(self.environ).query

    def parameter(self, name: str) -> str | None:
        return query.parameter(self.environ, name) if self.environ.get("QUERY_STRING") else None

    def header(self, name: str) -> str | None:
        value: str | None = self.environ.get(environ_key(name))
        return value

    def selection(self, limit: int) -> Selection:
        """Returns the rows that a listing selects, given the cluster's limit. Raises BadRequest."""
        return selection_of(Request(self.environ), limit)

    @property
    def has_versions(self) -> bool:
        """Whether the container uses the object versioning API, whether versioning is enabled or suspended."""
        return self.info.has_versions

    @property
    def adds_again(self) -> bool:
        """Whether this PUT adds the version that it names again, even if that is the latest entry already."""
        is_altered = self.restore_terms is not None and self.restore_terms.alters_version
        return is_altered or self.parameter(RESTORE) is not None

    @property
    def snapshot(self) -> str | None:
        """The name of the snapshot that the request reads."""
        return self.environ.get(READS_SNAPSHOT)

    @property
    def quotas(self) -> tuple[QuotaAllowance, ...] | None:
        """What remains of the quotas that a PUT has passed, or None if there are none. For a POST, it is empty."""
        return self.environ.get(keys.QUOTAS)

    @property
    def sets_expiry(self) -> bool:
        return sets_expiry(self.environ)

    @property
    def is_call(self) -> bool:
        """Whether the request carries an operation of the service instead of that of its method (as_call())."""
        return keys.OBJECT_CALL in self.environ

    @property
    def is_from_paired_site(self) -> bool:
        return bool(self.environ.get(SITE_PEER))

    def has_body(self) -> bool:
        """Reads the first byte of a body whose length is not stated."""
        return self.environ.get("CONTENT_LENGTH", "0") not in ("", "0") or bool(self.environ["wsgi.input"].read(1))

    # Changing the request

    def add_terms(self, terms: WriteTerms) -> None:
        terms.apply(self.environ)

    def claim_quota(self, size_bytes: int) -> None:
        """Makes a PUT without a body count with this size for concurrent ones. The quota filter handles its errors."""
        for claim in self.environ.get(keys.QUOTA_CLAIMS, ()):
            claim(size_bytes)

    def before_commit(self, check: Check) -> None:
        """Makes a PUT call check() when its body has arrived and is verified."""
        self.environ[keys.BEFORE_COMMIT] = chained(self.environ.get(keys.BEFORE_COMMIT), check)

    def drop_expiry(self) -> None:
        self.environ.pop("HTTP_X_DELETE_AT", None)

    # Deriving requests. They are authorized for the same client, unless their method says otherwise.

    def with_terms(self, terms: WriteTerms = NO_TERMS) -> ObjectRequest:
        return self._replace(environ=terms.apply(dict(self.environ)))

    def with_method(self, method: str) -> ObjectRequest:
        return self._replace(environ={**self.environ, "REQUEST_METHOD": method})

    def with_parameter(self, name: str, value: str) -> ObjectRequest:
        """Returns the request with another value of a parameter. The value must need no encoding."""
        self.environ.setdefault(keys.FINISH, [])  # The copied environ must share this list with the server.
        text = f"{query.without(self.environ, (name,))}&{name}={value}".lstrip("&")
        return self._replace(environ={**self.environ, "QUERY_STRING": text})

    def naming(self, version_id: str) -> ObjectRequest:
        """Returns the request as if the client had named the version by this own id."""
        request = self.with_parameter(VERSION_PARAMETER, version_id)._replace(version_id=version_id)
        keep_operation(request.environ)
        return request

    def without_id(self) -> ObjectRequest:
        return self._replace(environ={**self.environ, "QUERY_STRING": without_id(self.environ)})

    def without_conditions(self) -> ObjectRequest:
        dropped = {keys.CONDITION, *map(environ_key, WRITE_CONDITIONS)}
        return self._replace(environ={key: value for key, value in self.environ.items() if key not in dropped})

    def for_name(self, name: ClientPath, terms: WriteTerms = NO_TERMS) -> ObjectRequest:
        """Returns the request for the name under which a version is stored. The container's ACLs do not allow that."""
        return self._replace(environ=terms.apply(redirected_to(self.environ, name)))

    def authorized_for(self, name: ClientPath) -> ObjectRequest:
        """Returns the request for another name, with the system's permissions."""
        return self._replace(environ=redirected(self.environ, name, is_authorized=True))

    def authorized(self) -> ObjectRequest:
        """Returns the request as one whose permissions have been checked."""
        return self._replace(environ={**self.environ, keys.AUTHORIZE_OVERRIDE: True})

    def of_system(self, method: str, version_id: str, parameters: str = "", **headers: str) -> ObjectRequest:
        """Returns a request of the system for a version of the same key, without the client's headers and body."""
        environ = internal_environ(self.environ, method, path_of(self.path), parameters, **headers)
        return self._replace(environ=environ, version_id=version_id)

    def listing(
        self, parameters: Mapping[str, str], *, of_entries: bool = False, is_authorized_as_this: bool = False
    ) -> ObjectRequest:
        """Returns a listing with other parameters, whose caller takes its rows.

        of_entries: The listing may name entries, and is still authorized as the original one. It shows every row that
        it reads, so its page never ends early.
        is_authorized_as_this: The other parameters do not change which permission it needs.
        """
        if of_entries or is_authorized_as_this:
            keep_operation(self.environ)
        text = urlencode(parameters, errors="surrogateescape")
        environ = {**self.environ, "QUERY_STRING": text, keys.ACCEPTS_ROWS: True}
        if of_entries:
            environ[environ_key(ALLOW_RESERVED)] = "true"
            environ.pop(environ_key(MAY_END_EARLY), None)
        return self._replace(environ=environ)

    # Responding

    def authorize(self) -> None:
        """Checks the client's permissions before steps that use the system's (CVE-2015-1856).

        The removal check runs too, so that a refused write leaves no version. Raises OperationRefused.
        """
        denied = denial(Request(self.environ), self.info.write_acl) or expected_refusal(self.environ)
        if denied is not None:
            raise OperationRefused(denied)

    def check_condition(self) -> None:
        """Raises OperationRefused if the write's condition fails already."""
        condition: BeforeCommit | None = self.environ.get(keys.CONDITION)
        if condition is not None and (refused := condition()) is not None:
            raise OperationRefused(refused)

    def respond(self, response: Response) -> SubResponse:
        return call(response, self.environ)

    def respond_with_rows(self, listing: SubResponse, rows: list[Row]) -> SubResponse:
        """Responds with the status and the headers of a listing, and with these rows."""
        return call(partial(send_listing, listing, rows), self.environ)


def as_call(operation: Callable[..., SubResponse]) -> Environ:
    """Returns the `facts` with which a request makes the object service execute an ObjectCall."""
    return {keys.OBJECT_CALL: operation}


def is_enabled(info: ContainerInfo) -> bool:
    return is_true(info.sysmeta.get("versions-enabled")) or info.has_object_lock


def redirected_to(environ: Environ, version: ClientPath) -> Environ:
    """Returns the client's request, redirected to the name under which a version is stored.

    The request is authorized again at the version's path, because a pre-authorization only covers its own path. A
    system request from another filter keeps its permissions.
    """
    is_authorized = keys.SOURCE in environ and keys.AUTHORIZE_OVERRIDE in environ
    child = redirected(environ, version, is_authorized=is_authorized)
    child["QUERY_STRING"] = without_id(environ)
    return child


def without_id(environ: Environ) -> str:
    return query.without(environ, (VERSION_PARAMETER,))


def null_version_deletion(environ: Environ) -> Environ:
    """Returns the request that would permanently delete the object at a request's path in a versioned container."""
    return {**environ, "REQUEST_METHOD": "DELETE", "QUERY_STRING": f"{VERSION_PARAMETER}={NULL}"}


def info_of(environ: Environ, path: ClientPath) -> ContainerInfo:
    """Returns the settings of a path's container. Raises StoreUnavailable."""
    info: ContainerInfo = environ[keys.INFO].container(environ, path.account, path.container)
    if info.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        raise StoreUnavailable("The container's settings could not be read.")
    return info
