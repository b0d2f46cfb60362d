"""The owners of objects in listings. A row repeats the owner in its object's ACL, unless that is the bucket's owner."""

from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import unquote

from objstore.core.http.headers import environ_key
from objstore.core.names import quoted
from objstore.core.row_etag import S3_OWNER, split, with_parameters
from objstore.core.wire.container_update import ROW_ETAG
from objstore.http.s3_documents import element
from objstore.proxy.authz.bucket_access import ENFORCED, OBJECT_ACL, OBJECT_ACLS, OWNERS_LISTED
from objstore.proxy.authz.s3_acl import stored_grants
from objstore.proxy.s3.access.initial import owner_of_marker
from objstore.proxy.s3.access.settings import access_of
from objstore.proxy.s3.call import S3Call

ACL_KEY = environ_key(OBJECT_ACL)
_ROW_KEY = environ_key(ROW_ETAG)


def list_owner(call: S3Call, headers: dict[str, str]) -> None:
    """Adds the owner to the row of a new object, whose headers are given as environ keys."""
    grants = stored_grants(headers[ACL_KEY]) if ACL_KEY in headers else None
    if grants is not None and grants.owner != call.owner:
        headers[_ROW_KEY] = with_parameters(headers.get(_ROW_KEY, ""), {S3_OWNER: quoted(grants.owner)})


def marker_headers(call: S3Call) -> dict[str, str]:
    """Returns the environ entries with which a DELETE adds the owner to the row of its marker. Raises S3Error."""
    owner = owner_of_marker(call)
    if owner == call.owner or not call.bucket_info.has_versions:
        return {}
    return {_ROW_KEY: with_parameters("", {S3_OWNER: quoted(owner)})}


def owner_of_row(row: Mapping[str, Any]) -> str:
    """Returns the value of a row's S3_OWNER, or "" for the bucket's owner."""
    text = row.get("hash", "")
    return str(row.get(S3_OWNER) or (";" in text and split(text)[1].get(S3_OWNER)) or "")


def owner_elements(call: S3Call, listed: Sequence[str]) -> list[str]:
    """Returns the Owner element for each result of owner_of_row(), or "" if that is unknown. Raises S3Error.

    Rows from before release 0.7 name no owner. That matters only if some object of the bucket had an ACL then.
    """
    is_complete = call.known_sysmeta.get(OBJECT_ACLS, OWNERS_LISTED) == OWNERS_LISTED
    names = {each: unquote(each) or (call.owner if is_complete else "") for each in set(listed)}
    if (any(names) or not is_complete) and access_of(call, call.bucket_info).ownership == ENFORCED:
        names = dict.fromkeys(names, call.owner)
    elements = {
        each: element("Owner", [("ID", name), ("DisplayName", name)]) if name else "" for each, name in names.items()
    }
    return [elements[each] for each in listed]
