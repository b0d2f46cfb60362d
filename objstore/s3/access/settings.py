"""Settings of a bucket about access: read and stored as system metadata of its container."""

from __future__ import annotations

from collections.abc import Mapping

from objstore.core.bucket_access import ACL, BLOCK_PUBLIC_ACLS, BucketAccess, bucket_access
from objstore.core.errors import BadRequest
from objstore.core.grants import Grants
from objstore.core.info import ContainerInfo
from objstore.core.long_values import cut
from objstore.s3.call import Call
from objstore.s3.errors import S3Error

_PREFIX = "x-container-sysmeta-"


def authorized_info(call: Call) -> ContainerInfo:
    """What is known of the bucket at this moment, once it is sure that the client may do what it asks. Raises
    S3Error."""
    answer = call.ask("HEAD")
    if not answer.is_success:
        raise call.failure(answer)
    answer.discard()
    return call.info(call.account, call.bucket, fresh=True)


def access_of(call: Call, info: ContainerInfo) -> BucketAccess:
    return bucket_access(info.sysmeta, call.bucket) or BucketAccess()


def store(call: Call, values: Mapping[str, str], headers: Mapping[str, str] | None = None) -> None:
    """values: system metadata by lower-case names, '' to remove it. headers: further ones of the container. Raises
    S3Error."""
    named = {f"{_PREFIX}{name}": value for name, value in values.items()}
    answer = call.ask("POST", headers={**named, **(headers or {})}, is_authorized=True)
    if not answer.is_success:
        raise call.failure(answer)
    answer.discard()


def store_text(call: Call, name: str, text: str, info: ContainerInfo) -> None:
    """A text of any length. info: tells what is there already."""
    pieces = pieces_of(name, text)
    left = {old: "" for old in info.sysmeta if old.startswith(f"{name}-") and old not in pieces}
    store(call, pieces | left)


def pieces_of(name: str, text: str) -> dict[str, str]:
    """System metadata that holds a text of any length. Raises S3Error."""
    try:
        return cut(name, text)
    except BadRequest as error:
        raise S3Error("InvalidRequest", error.reason) from None


def check_public(grants: Grants, access: BucketAccess) -> None:
    if grants.is_public and BLOCK_PUBLIC_ACLS in access.blocks:
        raise S3Error("AccessDenied", "Public ACLs are blocked in this bucket.")


def stored_acl(grants: Grants) -> tuple[dict[str, str], dict[str, str]]:
    """(system metadata, lists of the Storage API) that hold a bucket's ACL."""
    lists = {"x-container-read": "", "x-container-write": grants.write_list}
    return {ACL: "" if grants.is_private else grants.dump()}, lists
