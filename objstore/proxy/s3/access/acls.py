"""PutBucketAcl, GetBucketAcl, PutObjectAcl and GetObjectAcl.

A bucket has one ACL for both APIs. Write grants, which the Swift API can express, are also stored in X-Container-Write.
An ACL that is set through the Swift API replaces one that was set here.
"""

from objstore.core.info import ContainerInfo
from objstore.http.s3_documents import document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.admission import VersionEffect, VersionState
from objstore.proxy.authz.bucket_access import ENFORCED, OBJECT_ACL, OLD_ACL, BucketAccess, object_grants
from objstore.proxy.authz.s3_acl import CANNED_OF_BUCKETS, CANNED_OF_OBJECTS, Grants, has_swift_only_readers
from objstore.proxy.s3.access.requested import (
    bound_grants,
    check_grantees,
    of_document,
    of_headers,
    render_acl,
    shown_grants,
)
from objstore.proxy.s3.access.settings import (
    access_of,
    authorized_info,
    check_public,
    store,
    stored_acl,
)
from objstore.proxy.s3.admission import check_attributes
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.object_changes import change_object, head_object
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.sharing import require_name


def get_of_bucket(call: S3Call) -> Response:
    return _response(shown_grants(call, bucket_grants(call, authorized_info(call))))


def put_of_bucket(call: S3Call) -> Response:
    info = authorized_info(call)
    access = access_of(call, info)
    current = bucket_grants(call, info)
    grants = _requested_grants(call, current, access, CANNED_OF_BUCKETS)
    if not grants.is_like(current) or has_swift_only_readers(info.read_acl):
        values, headers = stored_acl(grants)
        if OLD_ACL in info.sysmeta:
            values[OLD_ACL] = ""
        store(call, values, headers)
    return Response(HTTPStatus.OK)


def get_of_object(call: S3Call) -> Response:
    return _response(shown_grants(call, _object_grants(call, head_object(call))))


def put_of_object(call: S3Call) -> Response:
    headers = head_object(call)
    access = access_of(call, call.bucket_info)
    current = _object_grants(call, headers)
    grants = _requested_grants(call, current, access, CANNED_OF_OBJECTS)
    if not grants.is_like(current):
        response = change_object(call, headers, lambda _: {OBJECT_ACL: grants.dump()}, is_authorized=True)
        if not response.is_success:
            raise call.failure(response)
        response.discard()
    return Response(HTTPStatus.OK)


def bucket_grants(call: S3Call, info: ContainerInfo) -> Grants:
    """Returns the ACL that is shown for a bucket: its S3 ACL, or else a translation of its Swift ACLs."""
    access = access_of(call, info)
    if access.ownership == ENFORCED:
        return Grants.private(call.owner)
    return access.acl or Grants.of_lists(call.owner, info.read_acl, info.write_acl)


def _object_grants(call: S3Call, headers: dict[str, str]) -> Grants:
    if access_of(call, call.bucket_info).ownership == ENFORCED:
        return Grants.private(call.owner)
    return (object_grants(headers) or Grants.private(call.owner)).in_bucket_of(call.owner)


def _requested_grants(call: S3Call, current: Grants, access: BucketAccess, canned: frozenset[str]) -> Grants:
    """Returns the ACL that a PutBucketAcl or PutObjectAcl request specifies, in its stored form. Raises S3Error."""
    body, owner, current = call.body(), current.owner, shown_grants(call, current)
    if access.ownership == ENFORCED:
        raise S3Error("AccessControlListNotSupported")
    grants = of_headers(call, owner, call.owner, canned, current)
    if grants is None:
        if not body:
            raise S3Error(
                "MissingSecurityHeader",
                "Specify the ACL in x-amz-acl, x-amz-grant-* or the body.",
                {"MissingHeaderName": "x-amz-acl"},
            )
        grants = of_document(body, owner)
        check_grantees(call, grants, current)
    elif body:
        raise S3Error("UnexpectedContent")
    if call.target.key is None:
        check_public(grants, access)
    else:
        check_attributes(call, VersionEffect.CHANGE, VersionState(grants=grants))
    require_name(call, grants.grantees - {owner})
    return bound_grants(call, grants)


def _response(grants: Grants) -> Response:
    return Response(
        HTTPStatus.OK, {"content-type": "application/xml"}, document("AccessControlPolicy", render_acl(grants))
    )


OPERATIONS = {
    ("GET", "bucket", "acl"): get_of_bucket,
    ("PUT", "bucket", "acl"): put_of_bucket,
    ("GET", "object", "acl"): get_of_object,
    ("PUT", "object", "acl"): put_of_object,
}
