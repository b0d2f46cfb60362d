"""The read-only buckets that show snapshots, under the names of core.snapshots.alias_of().

A request for one becomes a request for the source bucket that names versions. It therefore needs the permissions for
old versions, and a policy that denies the same request for current objects, or for the snapshot's own
name, refuses it too.
"""

from collections.abc import Callable, Mapping

from objstore.core.imported_ids import HAS_IMPORTED_IDS
from objstore.core.snapshots import READS_SNAPSHOT, SnapshotRefused, alias_of, catalog_of
from objstore.core.timestamp import ZERO
from objstore.http.s3_documents import element
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import S3_REQUEST
from objstore.http.wsgi.response import Response
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.adapter.kept_keys import key_refusal
from objstore.proxy.adapter.permissions import require
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.authz.admission import AccessRoute, VersionAccess, VersionEffect, admit
from objstore.proxy.authz.admission_check import bucket_denial
from objstore.proxy.authz.operation import SNAPSHOT_ALIAS, GrantedBy, Permission
from objstore.proxy.object_layer.imported_ids import imported_id_of
from objstore.proxy.object_layer.snapshots.reads import SnapshotReader
from objstore.proxy.s3.actions import amend, s3_request
from objstore.proxy.s3.call import S3Call, query_of_version
from objstore.proxy.s3.operations.snapshots import in_object_layer
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import SUBRESOURCES, S3Target

_READABLE = {
    "object": {"", "acl", "attributes", "legal-hold", "retention", "tagging"},
    "bucket": {"", "acl", "encryption", "location", "object-lock", "versioning", "versions"},
}
_NO_VERSION = ZERO.normal
"""Stands for a key that a snapshot lacks, so that the client is authorized before it learns that."""
_OF_READS = admit(VersionAccess(VersionEffect.READ, AccessRoute.HISTORY))
_OF_LISTINGS = admit(VersionAccess(VersionEffect.READ, AccessRoute.HISTORY, is_listing=True))


def read_snapshot(operation: Callable[[S3Call], Response], name: str, call: S3Call) -> Response:
    """Executes an operation on the snapshot `name` of the call's bucket."""
    alias, subresource = alias_of(call.bucket, name), next(iter(SUBRESOURCES.intersection(call.query)), "")
    if call.method not in ("GET", "HEAD"):
        raise S3Error("AccessDenied", f"{alias} is a snapshot of the bucket {call.bucket}, and cannot be changed.")
    if subresource not in _READABLE[call.target.level]:
        raise S3Error("NotImplemented", f"A snapshot has no ?{subresource}. Send the request to {call.bucket}.")
    if call.past_query:
        raise S3Error("InvalidRequest", "A snapshot has only one state, and cannot be read at an earlier time.")
    _check_exists(call, call.account, call.bucket, name)
    call.environ[SNAPSHOT_ALIAS] = call.bucket, alias
    if call.target.key is not None:
        return _read_object(operation, name, call)
    if call.method == "GET" and subresource in ("", "versions"):
        call.environ[READS_SNAPSHOT] = name
        _require(call, {**call.query, "versions": ""}, *_OF_LISTINGS.permissions)
    response = operation(call)
    if isinstance(response.body, bytes):
        response.body = response.body.replace(element("Name", call.bucket).encode(), element("Name", alias).encode(), 1)
    return response


def copied_version(call: S3Call, bucket: str, name: str, key: str, asked: str | None) -> str:
    """Returns the id of the version that a copy reads from a snapshot. Raises S3Error."""
    account = call.account_of(bucket)
    version_id = _version_id(call, account, bucket, name, key, asked)
    read = s3_request({"REQUEST_METHOD": "GET"}, S3Target(bucket, key), {"versionId": version_id}, call.signed)
    facts = {S3_REQUEST: read._replace(further=_OF_READS.permissions), SNAPSHOT_ALIAS: (bucket, alias_of(bucket, name))}
    query = query_of_version(version_id)
    response = call.subrequest("HEAD", account=account, bucket=bucket, key=key, query=query, facts=facts)
    response.discard()
    if response.status == HTTPStatus.NOT_FOUND:
        raise S3Error("NoSuchKey", fields={"Key": key})
    if not response.is_success:
        raise call.failure(response)
    return version_id


def _version_id(call: S3Call, account: str, bucket: str, name: str, key: str, asked: str | None) -> str:
    """Returns the id of a key's version in a snapshot, or one that no version has. `asked` is the client's."""
    _check_exists(call, account, bucket, name)

    def find(store: ObjectStore, request: ObjectRequest) -> str | None:
        environ = {**request.environ, SNAPSHOT_ALIAS: (bucket, alias_of(bucket, name))}
        if (denied := bucket_denial(environ, request.path._replace(obj=key), request.info, _OF_READS)) is not None:
            raise OperationRefused(denied)
        if request.info.has_kept_keys:
            require(key_refusal(BoundStore.of(store, request), request.path._replace(obj=key), request.info))
        found = SnapshotReader(store, request, name).version_id(key)
        if found is None or asked in (None, found):
            return found
        version = request._replace(path=request.path._replace(obj=key), version_id=found)
        return found if HAS_IMPORTED_IDS in request.info.sysmeta and imported_id_of(store, version) == asked else None

    found = in_object_layer(call, account, bucket, find, is_authorized=False)
    return _NO_VERSION if found is None else found


def _read_object(operation: Callable[[S3Call], Response], name: str, call: S3Call) -> Response:
    asked = call.query.get("versionId")
    action = call.environ[S3_REQUEST].action.replace("ObjectVersion", "Object")
    call.query = {**call.query, "versionId": _version_id(call, call.account, call.bucket, name, call.key, asked)}
    shows_content = action in ("s3:GetObject", "s3:GetObjectAttributes")
    _require(call, call.query, Permission(action, GrantedBy.DEFAULT), *(_OF_READS.permissions if shows_content else ()))
    try:
        return operation(call)
    except S3Error as error:
        if error.code == "NoSuchVersion" and asked is None:
            raise S3Error("NoSuchKey", fields={"Key": call.key}) from None
        raise


def _require(call: S3Call, query: Mapping[str, str], *further: Permission) -> None:
    """Has the call authorized as a request with this query, and with further permissions."""
    call.environ[S3_REQUEST] = s3_request(call.environ, call.target, query, call.signed)
    amend(call.environ, {}, *dict.fromkeys(further))


def _check_exists(call: S3Call, account: str, bucket: str, name: str) -> None:
    try:
        catalog_of(call.info(account, bucket).sysmeta).readable(name)
    except SnapshotRefused as error:
        raise S3Error(error.code, str(error), {"BucketName": alias_of(bucket, name)}) from None
