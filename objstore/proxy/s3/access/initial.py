"""The initial ACL, owner and public access block of new buckets and objects."""

from collections.abc import Mapping

from objstore.core.http.headers import environ_key
from objstore.http.wsgi.environ import MINIO_GRANTS, S3_REQUEST
from objstore.proxy.authz.admission import VersionEffect, VersionState
from objstore.proxy.authz.bucket_access import (
    BLOCK,
    BLOCK_PUBLIC_ACLS,
    BLOCKS,
    ENFORCED,
    IGNORE_PUBLIC_ACLS,
    OBJECT_ACL,
    OWNERSHIP,
    OWNERSHIPS,
    PREFERRED,
    WRITER,
    BucketAccess,
)
from objstore.proxy.authz.operation import GrantedBy, Permission, S3Request
from objstore.proxy.authz.s3_acl import CANNED_OF_BUCKETS, CANNED_OF_OBJECTS, OWNER_FULL_CONTROL, Grants
from objstore.proxy.s3.access.requested import bound_grants, has_headers, of_headers, only_canned_name
from objstore.proxy.s3.access.settings import access_of, stored_acl
from objstore.proxy.s3.admission import check_attributes
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument

_OWNERSHIP = "HTTP_X_AMZ_OBJECT_OWNERSHIP"
_DISCARDED_ACL = Permission("s3:PutObjectAcl", GrantedBy.DEFAULT)


def new_bucket_headers(call: S3Call, owner: str, sysmeta: Mapping[str, str]) -> dict[str, str]:
    """Returns the headers that CreateBucket stores with the container. Raises S3Error.

    The headers follow from the request's own headers and from the defaults for new buckets.
    sysmeta: Further system metadata to store.
    """
    ownership = call.environ.get(_OWNERSHIP, "")
    if ownership and ownership not in OWNERSHIPS:
        raise invalid_argument(
            "x-amz-object-ownership", ownership, f"x-amz-object-ownership must be one of {', '.join(OWNERSHIPS)}."
        )
    values = dict(sysmeta)
    if call.settings.aws_bucket_defaults:
        ownership = ownership or ENFORCED
        values[BLOCK] = ",".join(BLOCKS)
    elif call.settings.ignore_public_acls:
        values[BLOCK] = IGNORE_PUBLIC_ACLS
    if ownership:
        values[OWNERSHIP] = ownership
    grants = of_headers(call, owner, owner, CANNED_OF_BUCKETS)
    headers: dict[str, str] = {}
    if grants is not None and not grants.is_private:
        if ownership == ENFORCED:
            raise S3Error("InvalidBucketAclWithObjectOwnership")
        if grants.is_public and call.settings.aws_bucket_defaults:
            raise S3Error("AccessDenied", "Public ACLs are blocked in new buckets.")
        acl, headers = stored_acl(bound_grants(call, grants))
        values |= acl
    return {**{f"x-container-sysmeta-{name}": value for name, value in values.items()}, **headers}


def discard_idle_acl(call: S3Call) -> None:
    """With minio_grants, makes an upload ignore a canned ACL that would change nothing now. Raises S3Error.

    The upload then needs no grant of s3:PutObjectAcl, but Denies and conditions still see the ACL. It is not stored,
    because a later change of the bucket's settings would give it an effect. An operation calls this before its first
    subrequest.
    """
    if MINIO_GRANTS not in call.environ or (name := only_canned_name(call)) not in CANNED_OF_OBJECTS:
        return
    access = access_of(call, call.bucket_info)
    owner = _owner_of_new(call, access, has_acl=True)
    grants = Grants.canned(name, owner, call.owner)
    if grants.is_public and BLOCK_PUBLIC_ACLS in access.blocks:
        return
    effective = access.effective(grants)
    if owner == _owner_of_new(call, access, has_acl=False) and (effective is None or effective.is_private):
        request: S3Request = call.environ[S3_REQUEST]
        further = tuple(_DISCARDED_ACL if each.action == _DISCARDED_ACL.action else each for each in request.further)
        call.environ[S3_REQUEST] = request._replace(further=further)


def new_object_headers(call: S3Call) -> dict[str, str]:
    """Returns the access headers that a PUT or copy stores with the object, as environ keys. Raises S3Error.

    The result is empty for an object that is private to the bucket's owner, which is the usual case.
    """
    key = call.signed.key if call.signed is not None else None
    is_own = key is not None and key.account == call.account
    has_acl = has_headers(call) and _DISCARDED_ACL not in call.environ[S3_REQUEST].further
    if is_own and not has_acl:
        return {}
    access = access_of(call, call.bucket_info)
    owner = _owner_of_new(call, access, has_acl=has_acl)
    grants = (of_headers(call, owner, call.owner, CANNED_OF_OBJECTS) if has_acl else None) or Grants.private(owner)
    is_default = grants.is_private and owner == call.owner
    # A bucket without ACLs accepts only the canned ACL that states its own rule.
    if is_default and (not has_acl or call.environ.get("HTTP_X_AMZ_ACL") in (None, OWNER_FULL_CONTROL)):
        return {}
    check_attributes(call, VersionEffect.CREATE, VersionState(grants=grants))
    return {} if is_default else {environ_key(OBJECT_ACL): bound_grants(call, grants).dump()}


def owner_of_marker(call: S3Call) -> str:
    """Returns the owner of a new delete marker, which is that of a new object without an ACL. Raises S3Error."""
    if call.signed is None or call.signed.key.account == call.account:
        return call.owner
    return _owner_of_new(call, access_of(call, call.bucket_info), has_acl=False)


def _owner_of_new(call: S3Call, access: BucketAccess, *, has_acl: bool) -> str:
    """Returns the owner of a new object.

    The bucket's ownership setting decides. Without that setting, the writer owns the object only if the request
    specifies an ACL.
    """
    key = call.signed.key if call.signed is not None else None
    writer = call.owner if key is None or key.account == call.account else key.owner
    gives_away = has_acl and call.environ.get("HTTP_X_AMZ_ACL") == OWNER_FULL_CONTROL
    is_writers = {ENFORCED: False, PREFERRED: not gives_away, WRITER: True}.get(access.ownership, has_acl)
    return writer if is_writers else call.owner
