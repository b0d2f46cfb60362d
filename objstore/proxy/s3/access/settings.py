"""Reading and storing a bucket's access settings, which are system metadata of its container."""

from collections.abc import Mapping

from objstore.core.errors import BadRequest
from objstore.core.info import ContainerInfo
from objstore.core.long_values import PIECES_MAX, split_long_value
from objstore.proxy.authz.bucket_access import ACL, BLOCK_PUBLIC_ACLS, BucketAccess, bucket_access
from objstore.proxy.authz.s3_acl import Grants
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.setting_conditions import check_unchanged

_PREFIX = "x-container-sysmeta-"


def authorized_info(call: S3Call) -> ContainerInfo:
    """Authorizes the client's operation, then returns fresh information about the bucket. Raises S3Error."""
    response = call.subrequest("HEAD")
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    return call.info(call.account, call.bucket, fresh=True)


def access_of(call: S3Call, info: ContainerInfo) -> BucketAccess:
    return bucket_access(info.sysmeta, call.bucket) or BucketAccess()


def store(call: S3Call, values: Mapping[str, str], headers: Mapping[str, str] | None = None) -> None:
    """Updates the bucket's system metadata. Raises S3Error.

    values: System metadata by lower-case name. An empty value removes the item.
    headers: Further headers to set on the container.
    """
    check_unchanged(call)
    named = {f"{_PREFIX}{name}": value for name, value in values.items()}
    response = call.subrequest("POST", headers={**named, **(headers or {})}, is_authorized=True)
    if not response.is_success:
        raise call.failure(response)
    response.discard()


def store_text(
    call: S3Call,
    name: str,
    text: str,
    info: ContainerInfo,
    pieces_max: int = PIECES_MAX,
    *,
    beside: Mapping[str, str] | None = None,
) -> None:
    """Stores a long text in pieces, and removes the pieces of the previous text that info shows to be left over.

    beside: Further system metadata, which is stored in the same request.
    """
    pieces = {**pieces_of(name, text, pieces_max), **(beside or {})}
    left = {old: "" for old in info.sysmeta if old.startswith(f"{name}-") and old not in pieces}
    store(call, pieces | left)


def pieces_of(name: str, text: str, pieces_max: int = PIECES_MAX) -> dict[str, str]:
    """Returns the items of system metadata that hold a long text. Raises S3Error if the text is too long."""
    try:
        return split_long_value(name, text, pieces_max)
    except BadRequest as error:
        raise S3Error("InvalidRequest", error.reason) from None


def check_public(grants: Grants, access: BucketAccess) -> None:
    if grants.is_public and BLOCK_PUBLIC_ACLS in access.blocks:
        raise S3Error("AccessDenied", "Public ACLs are blocked in this bucket.")


def stored_acl(grants: Grants) -> tuple[dict[str, str], dict[str, str]]:
    """Returns the system metadata and the Swift ACL headers that together store a bucket's ACL."""
    lists = {"x-container-read": "", "x-container-write": grants.write_list}
    return {ACL: "" if grants.is_private else grants.dump()}, lists
