"""Whether a user may read objects that a daemon copies out of a bucket with the system's permissions.

Replication rules and container sync are such exports. The check builds the read that the user would have to send, and
authorizes it with denial() in proxy/authz/check.py.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from objstore.core.info import ContainerInfo, ObjectInfo
from objstore.core.names import wsgi_of
from objstore.core.object_tags import TAGS_HEADER
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, InfoService
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import child_environ
from objstore.http.wsgi.throttle import THROTTLE
from objstore.proxy.authz.check import denial
from objstore.proxy.authz.operation import GrantedBy, KeyCoverage, Operation, Permission

_ANY_VERSION = "0000000000.00000"


@dataclass(frozen=True, slots=True)
class ExportedRead:
    """The read of an object with its tags.

    version_id: The version, or "" in a bucket without versions.
    stored: The object's stored headers, or None to look them up if a rule needs them.
    """

    account: str
    bucket: str
    key: str
    version_id: str = ""
    stored: Mapping[str, str] | None = None
    extent: KeyCoverage = KeyCoverage.OBJECT

    @classmethod
    def of_all(cls, account: str, bucket: str, prefix: str, *, has_versions: bool) -> ExportedRead:
        """Returns the read of every object with a prefix, whatever its tags and its ACL."""
        version_id = _ANY_VERSION if has_versions else ""
        return cls(account, bucket, f"{prefix}*", version_id, {TAGS_HEADER: "any=tag"}, KeyCoverage.PREFIX)

    @property
    def actions(self) -> tuple[str, ...]:
        """A version can become the current object of its copy, so it needs both permissions."""
        return ("s3:GetObject", "s3:GetObjectVersion") if self.version_id else ("s3:GetObject",)

    @property
    def needs(self) -> str:
        """The permissions, for a message."""
        return f"{' and '.join(self.actions)}, and {self.actions[-1]}Tagging for objects with tags"


def export_denial(caller: Environ, read: ExportedRead) -> Response | None:
    """Returns None if the caller may perform a read. A status of 500 or more means that this is unknown.

    caller: A request that the auth filters have identified.
    """
    infos: InfoService = caller[keys.INFO]
    info: ContainerInfo = infos.container(caller, read.account, read.bucket)
    if info.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        return page(HTTPStatus.SERVICE_UNAVAILABLE)  # The bucket may have a policy that denies the read.
    probe = child_environ(caller, "GET", wsgi_of(f"/v1/{read.account}/{read.bucket}/{read.key}"), source="export")
    probe.pop(THROTTLE, None)
    probe[keys.OPERATION] = Operation(
        "GET",
        read.account,
        read.bucket,
        read.key,
        tuple(map(Permission, read.actions)),
        {"s3:versionid": (read.version_id,)} if read.version_id else {},
        (Permission(f"{read.actions[-1]}Tagging", GrantedBy.MAIN_GRANT),),
        extent=read.extent,
    )
    if read.stored is not None:
        probe[keys.INFO] = _KnownObject(infos, ObjectInfo(HTTPStatus.OK, read.stored))
    return denial(Request(probe), info.read_acl, info)


class _KnownObject:
    """An InfoService that reports the state which is exported, instead of the state that is stored now."""

    def __init__(self, infos: InfoService, known: ObjectInfo) -> None:
        self._infos, self._known = infos, known

    def object(self, environ: Environ, account: str, container: str, obj: str) -> ObjectInfo:
        return self._known

    def __getattr__(self, name: str) -> Any:
        return getattr(self._infos, name)
