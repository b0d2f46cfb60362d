"""One request to the object service, and the checks of its client's permissions."""

from __future__ import annotations

from typing import NamedTuple

from objstore.authz.admission import VersionAccess
from objstore.authz.check import denial
from objstore.authz.removal import expected_refusal
from objstore.authz.request_parser import VERSION_PARAMETER, keep_operation, requested_version
from objstore.core.encryption import ObjectEncryption
from objstore.core.http.headers import is_true
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.undo import RESTORE
from objstore.core.version_names import NULL, version_name, versions_container
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi import query
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.object_access.errors import OperationRefused, StoreUnavailable
from objstore.object_access.subrequests import redirected


class RestoreTerms(NamedTuple):
    """How a version has been admitted for a restore (versions/restore_terms.py).

    is_private: Whether the new version must not have the old one's ACL.
    encryption: The encryption of the new version, if it differs from the old one's.
    has_retention: Whether the new version gets the bucket's default retention.
    """

    access: VersionAccess
    is_private: bool = False
    encryption: ObjectEncryption | None = None
    has_retention: bool = False

    @property
    def alters_version(self) -> bool:
        return self.is_private or self.encryption is not None or self.has_retention


class ObjectRequest(NamedTuple):
    """A request for a visible container or one of its objects.

    environ: The request in the form of the Swift API, with its client, its headers and its body.
    version_id: The version that it names, or ''.
    is_s3: Whether S3's rules for versions apply (versions/__init__.py).
    is_expiry: Whether this is the DELETE of a lifecycle rule.
    """

    environ: Environ
    path: ClientPath
    info: ContainerInfo
    version_id: str = ""
    is_s3: bool = False
    is_expiry: bool = False
    restore_terms: RestoreTerms | None = None

    @classmethod
    def of(cls, environ: Environ, path: ClientPath, info: ContainerInfo) -> ObjectRequest:
        version_id = requested_version(environ)
        if version_id:
            keep_operation(environ)  # Later, the version id leaves the query or becomes part of the path.
        return cls(environ, path, info, version_id, keys.S3_REQUEST in environ)

    @property
    def has_versions(self) -> bool:
        """Whether the container uses the object versioning API, whether versioning is enabled or suspended."""
        return self.info.has_versions

    @property
    def adds_again(self) -> bool:
        """Whether this PUT restores the version that it names as a new version, instead of moving the link."""
        is_altered = self.restore_terms is not None and self.restore_terms.alters_version
        return is_altered or query.parameter(self.environ, RESTORE) is not None

    def authorize(self) -> None:
        """Checks the client's permissions before steps that use the system's (CVE-2015-1856).

        The removal check runs too, so that a refused write leaves no version. Raises OperationRefused.
        """
        denied = denial(Request(self.environ), self.info.write_acl) or expected_refusal(self.environ)
        if denied is not None:
            raise OperationRefused(denied)

    def respond(self, response: Response) -> SubResponse:
        return call(response, self.environ)


def is_enabled(info: ContainerInfo) -> bool:
    return is_true(info.sysmeta.get("versions-enabled")) or info.has_object_lock


def version_of(path: ClientPath, at: Timestamp) -> ClientPath:
    """Returns the name under which a version of an object is stored."""
    assert path.container is not None and path.obj is not None
    return ClientPath(path.version, path.account, versions_container(path.container), version_name(path.obj, at))


def at_version(environ: Environ, path: ClientPath, at: Timestamp) -> Environ:
    """Returns the client's request, redirected to a version.

    The request is authorized again at the version's path, because a pre-authorization only covers its own path. A
    system request from another filter keeps its permissions.
    """
    return redirected_to(environ, version_of(path, at))


def redirected_to(environ: Environ, version: ClientPath) -> Environ:
    """Works like at_version(), given the name under which the version is stored."""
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
    """Returns the settings of a path's container, with the format of its key. Raises StoreUnavailable."""
    info: ContainerInfo = environ[keys.INFO].container(environ, path.account, path.container)
    if info.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        raise StoreUnavailable("The container's settings could not be read.")
    return info if path.obj is None else info.for_key(path.obj)


def check_not_converted(environ: Environ, key: ClientPath, began: ContainerInfo) -> None:
    """Raises StoreUnavailable if a conversion may have hidden a version of a key since the info `began`."""
    if began.has_versions and (info := info_of(environ, key)).has_versions:
        is_held = any(each is not None and each.holds(key.obj or "") for each in (began.conversion, info.conversion))
        if is_held or info.has_entries != began.has_entries:
            raise StoreUnavailable("The versions of this key are being converted to another format.")
