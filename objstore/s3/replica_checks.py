"""The checks of a version from another cluster against S3's limits and the settings of the target bucket."""

from __future__ import annotations

import time
from dataclasses import replace
from urllib.parse import unquote

from objstore.authz.bucket_access import BLOCK_PUBLIC_ACLS, ENFORCED
from objstore.authz.s3_acl import stored_grants
from objstore.copying.version import CONTENT_HEADERS, ObjectVersion, Stamped
from objstore.core.encryption import BUCKET_SYSMETA, SSE_C, BucketEncryption
from objstore.core.info import ContainerInfo
from objstore.core.names import RESERVED
from objstore.core.object_lock import ON
from objstore.core.policy import CLASS_NAME
from objstore.core.reference_limits import Scope, combined, limit_of
from objstore.object_layer.replicas.headers import NATIVE_NAMES, REDIRECT
from objstore.s3.access.settings import access_of
from objstore.s3.call import S3Call
from objstore.s3.protocol import storage_classes, tags
from objstore.s3.protocol.errors import S3Error

_EXPIRY_MARGIN_S = 60
"""An object that has expired on its way is stored with this much time left, because the proxy refuses a past time."""


def admitted(call: S3Call, info: ContainerInfo, version: ObjectVersion, *, is_site: bool) -> ObjectVersion:
    """Returns the version as this bucket may store it. Raises S3Error.

    is_site: The sender is the paired site, whose symlinks and manifests keep their targets and limits.
    """
    if version.headers.keys() - CONTENT_HEADERS - {REDIRECT} or version.native.keys() - NATIVE_NAMES:
        raise S3Error("InvalidRequest", "The version has a header that a replica cannot have.")
    if info.has_legacy_versions and not is_site:
        raise S3Error("InvalidBucketState", "Replicas would bypass the container's archive. Use versioning instead.")
    tags.of_header(version.tags.value)
    if not CLASS_NAME.fullmatch(version.storage_class):  # A class without a policy in this cluster stays a label.
        storage_classes.requested({"HTTP_X_AMZ_STORAGE_CLASS": version.storage_class})
    configuration = BucketEncryption.load(info.sysmeta.get(BUCKET_SYSMETA)) or BucketEncryption()
    if version.encryption is not None and version.encryption.mode == SSE_C == configuration.blocked and not is_site:
        raise S3Error("AccessDenied", "The bucket blocks objects with customer-provided keys.")
    native = _checked_reference(call, version, is_site)
    if info.sysmeta.get("versions-container"):
        native.pop("delete-at", None)  # Versions do not expire.
    if "delete-at" in native:
        if not (native["delete-at"].isascii() and native["delete-at"].isdigit() and len(native["delete-at"]) < 12):
            raise S3Error("InvalidRequest", "The expiry time is not a number of seconds.")
        if int(native["delete-at"]) <= max(time.time(), version.last_change.seconds) + 1:
            native["delete-at"] = str(int(max(time.time(), version.last_change.seconds)) + _EXPIRY_MARGIN_S)
    storage_class = "" if version.storage_class == storage_classes.STANDARD else version.storage_class
    acl = version.acl if is_site else _permitted_acl(call, info, version.acl)
    return replace(
        version, native=native, acl=acl, storage_class=storage_class, is_from_pair=is_site and not version.is_replica
    )


def _permitted_acl(call: S3Call, info: ContainerInfo, acl: Stamped[str]) -> Stamped[str]:
    """Makes an object private if a client could not give it this ACL."""
    if not acl.value:
        return acl
    grants, access = stored_grants(acl.value), access_of(call, info)
    if grants is None:
        raise S3Error("InvalidRequest", "The ACL is not valid.")
    is_refused = access.ownership == ENFORCED or (grants.is_public and BLOCK_PUBLIC_ACLS in access.blocks)
    # Without its time, the private ACL of this bucket does not travel back to the source.
    return Stamped("") if is_refused else acl


def _checked_reference(call: S3Call, version: ObjectVersion, is_site: bool) -> dict[str, str]:
    """Returns the version's native entries. A symlink or a dynamic manifest is confined to its own bucket."""
    native = dict(version.native)
    if "symlink" not in native and any(name.startswith("symlink-") for name in native):
        raise S3Error("InvalidRequest", "The symlink has no target.")
    if not version.is_reference:
        return native
    targets = [unquote(native[name]) for name in ("symlink", "manifest") if name in native]
    is_locked = version.retention.value is not None or version.hold.value == ON
    has_parameters = any(";" in native.get(f"symlink{name}", "") for name in ("", "-account", "-etag", "-bytes"))
    has_content = bool(version.parts or ("symlink" in native and version.size_bytes))
    if is_locked or has_parameters or has_content or any(RESERVED in each for each in targets):
        raise S3Error("InvalidRequest", "The symlink or manifest is not valid.")
    if is_site:
        return native
    if "symlink-account" in native or any(each.partition("/")[0] != call.bucket for each in targets):
        raise S3Error("AccessDenied", "A replicated symlink or manifest may refer only to its own bucket.")
    own = limit_of([Scope(call.account, call.bucket, "", is_prefix=True)])
    if "symlink" in native:
        native |= {"symlink-reads": combined(native.get("symlink-reads"), own), "symlink-deletes": limit_of(())}
    if "manifest" in native:
        native["manifest-reads"] = combined(native.get("manifest-reads"), own)
    return native
