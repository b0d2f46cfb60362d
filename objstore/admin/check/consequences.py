"""Says what clients will see after an operator has accepted the loss of a stored object."""

import time
from itertools import islice

from objstore.admin.check import versions
from objstore.admin.check.context import CheckContext
from objstore.admin.check.copies import ObjectCopies
from objstore.admin.check.facts import ObjectFacts
from objstore.admin.check.subjects import owner_of_body, subject_of
from objstore.core import uploads
from objstore.core.entries import HAS_ENTRIES, entry_id, key_of, whole_key
from objstore.core.names import RESERVED, SYSTEM_ACCOUNT
from objstore.core.object_lock import LOCK
from objstore.core.snapshots import CATALOG_NAME, SNAPSHOTS_PREFIX
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import is_deleted
from objstore.core.wire.check import RowContents
from objstore.storage.resolve import META, TOMBSTONE

_OF_REGISTERS = {
    "directories": "The IAM users, groups, policies and access keys of this account are gone. Their keys stop working, "
    "and the Deny policies of its other users stop applying until you create them again.",
    "keys": "The IAM access key with this chosen id stops working until you create it again.",
    "cluster": "The cluster's record of its users and settings is gone, and so is every user and setting that no node "
    "has in its files.",
    "targets": "The replication targets are gone, and bucket replication stops until you add them again.",
    "ledger": "The record of what the second site has received is gone, so the sites must be compared again.",
    "maps": "The record of the bucket's shards is gone. The bucket's own listing still names them.",
}
"""By the name of the register's container (proxy/server/register.py)."""
_DATE = "%Y-%m-%d %H:%M:%S UTC"
_OF_METADATA = (
    "The object has the metadata from before the lost change again. That change may have set a legal hold, a "
    "retention, tags, an ACL or an expiry, which then no longer apply."
)


def consequence_of(context: CheckContext, facts: ObjectFacts, kind: str, remaining: ObjectCopies | None) -> str:
    """kind: That of the lost write, as in MarkedWrite. remaining: The older object that is readable afterwards."""
    if not facts.path:
        return (
            "No row and no replica has its name. A read of that name gets 404 instead of 503. If it was a version or "
            "a delete marker, an older version may become current."
        )
    if special := _of_hidden_object(facts, remaining):
        return special
    if kind == META and remaining is not None:
        return _OF_METADATA + _of_expiry(remaining)
    if kind == TOMBSTONE and remaining is not None:
        return f"The deleted object of {_date(remaining)} can be read and is listed again."
    text = _of_data(context, facts, remaining)
    if (found := facts.state and facts.state.description) and remaining is None:
        text += " What is left of it moves to quarantine" + (
            ", although it is locked." if LOCK in found.headers else "."
        )
        if uploads.UPLOAD_ID in found.headers:
            text += " Its intact parts are then unused, and will be deleted."
    return text


def _of_expiry(remaining: ObjectCopies) -> str:
    at = remaining.description.headers.get("x-delete-at", "") if remaining.description else ""
    if not at.isdigit():
        return ""
    return (
        f" Its earlier expiry of {time.strftime(_DATE, time.gmtime(int(at)))} applies again, and the object cannot be "
        "read after that time. To keep it, first copy it with objstore rescue."
    )


def _of_hidden_object(facts: ObjectFacts, remaining: ObjectCopies | None) -> str:
    account, container, name = facts.path.split("/", 2)
    earlier = "" if remaining is None else f"Its earlier value of {_date(remaining)} applies again. "
    if owner_of_body(facts.path) is not None:
        return "The body is gone, and so is an object that needs it."
    if account.startswith(SYSTEM_ACCOUNT):
        text = _OF_REGISTERS.get(container.removeprefix(RESERVED), "This document of the cluster is gone.")
        return f"{earlier}Later changes are gone." if earlier else text
    if container.startswith(SNAPSHOTS_PREFIX):
        if name == CATALOG_NAME:
            return earlier + "The bucket's snapshots and their schedule may be gone, and then keep no versions."
        return earlier + "The bucket's snapshots may show the key's current version instead of the one that they had."
    if uploads.bucket_of(container) is None:
        return ""
    if uploads.parse_upload(name) is not None:
        return earlier + "If the upload is still open, it gets NoSuchUpload and must be started again."
    return earlier + "An open upload must send this piece again. A completed object that needs it is lost too."


def _of_data(context: CheckContext, facts: ObjectFacts, remaining: ObjectCopies | None) -> str:
    if remaining is not None:
        return f"Reads and listings return the older contents of {_date(remaining)}."
    account, container, name = facts.path.split("/", 2)
    sysmeta, version_id = facts.bucket.sysmeta, subject_of(facts.path).version_id
    if versions.bucket_of_container(container) is not None:
        return "The version is no longer listed. If it was current, the key has no current version."
    if not version_id and HAS_ENTRIES not in sysmeta:
        older = " Its older versions stay, but none is current." * bool(sysmeta.get("versions-container"))
        return "The key gets 404, and is no longer listed." + older
    entries = context.listings.names_with_prefix(f"{account}/{container}", whole_key(key_of(name)))
    newest = next(filter(None, map(entry_id, islice((each for each in entries if each != name), 1))), None)
    if newest is not None and version_id and newest > version_id:
        return "The version is no longer listed. The key's current version stays the same."
    successor = "the key gets 404 unless it has a null version"
    if newest:
        successor = f"the older version {newest} becomes current unless it is lost too"
    if not version_id:
        successor = f"the version {newest} is current" if newest else "the key gets 404"
    if facts.row is not None and facts.row.contents and version_id:
        if is_deleted(RowContents(*facts.row.contents).content_type):
            return f"The delete marker is no longer listed, and {successor}. This reveals a deleted object."
        return f"The version is no longer listed, and {successor}."
    return (
        f"The version is no longer listed, and {successor}. If it was a delete marker, this reveals a deleted object."
    )


def _date(copies: ObjectCopies) -> str:
    return time.strftime(_DATE, time.gmtime(Timestamp.parse(copies.timestamp).seconds))
