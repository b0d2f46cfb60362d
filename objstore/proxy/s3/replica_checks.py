"""The checks of a version from another cluster against S3's limits, and the form in which it is admitted."""

import time
from dataclasses import replace
from urllib.parse import unquote

from objstore.client.copying.version import CONTENT_HEADERS, ObjectVersion
from objstore.core.info import ContainerInfo
from objstore.core.names import RESERVED
from objstore.core.object_lock import ON
from objstore.core.policy import CLASS_NAME
from objstore.core.reference_limits import Scope, combined, limit_of
from objstore.http.wsgi.leading_slash import WOULD_COLLIDE, would_collide
from objstore.proxy.authz.s3_acl import stored_grants
from objstore.proxy.bucket_replication.portable_acl import portable_acl
from objstore.proxy.object_layer.replicas.headers import NATIVE_NAMES, OF_SITES, REDIRECT
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol import storage_classes, tags
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.replica_sender import ReplicaSender

_FOLDERS_MAX = 8
"""A limit is one of this many leading folders of its target, or the target itself."""
_EXPIRY_MARGIN_S = 60
"""An object that has expired on its way is stored with this much time left, because the proxy refuses a past time."""


def admitted(
    call: S3Call, info: ContainerInfo, version: ObjectVersion, *, is_site: bool, sender: ReplicaSender | None = None
) -> ObjectVersion:
    """Returns the version as this bucket may store it. Raises S3Error.

    is_site: The sender is the paired site, whose symlinks and manifests keep their targets and limits.
    sender: The sender of the call, if it has been identified already.
    """
    if version.headers.keys() - CONTENT_HEADERS - {REDIRECT} or version.native.keys() - NATIVE_NAMES:
        raise S3Error("InvalidRequest", "The version has a header that a replica cannot have.")
    if would_collide(call.environ, version.key):
        raise S3Error("InvalidRequest", WOULD_COLLIDE)
    if info.has_legacy_versions and not is_site:
        raise S3Error("InvalidBucketState", "Replicas would bypass the container's archive. Use versioning instead.")
    tags.of_header(version.tags.value)
    if not CLASS_NAME.fullmatch(version.storage_class):  # A class without a policy in this cluster stays a label.
        storage_classes.requested({"HTTP_X_AMZ_STORAGE_CLASS": version.storage_class})
    if version.acl.value and stored_grants(version.acl.value) is None and not is_site:
        raise S3Error("InvalidRequest", "The ACL is not valid.")
    sender = None if is_site else sender or ReplicaSender(call)
    native = _checked_reference(call, version, sender)
    if info.has_versions:
        native.pop("delete-at", None)  # Versions do not expire.
    if "delete-at" in native:
        if not (native["delete-at"].isascii() and native["delete-at"].isdigit() and len(native["delete-at"]) < 12):
            raise S3Error("InvalidRequest", "The expiry time is not a number of seconds.")
        if int(native["delete-at"]) <= max(time.time(), version.last_change.seconds) + 1:
            native["delete-at"] = str(int(max(time.time(), version.last_change.seconds)) + _EXPIRY_MARGIN_S)
    storage_class = "" if version.storage_class == storage_classes.STANDARD else version.storage_class
    if sender is not None:
        version = replace(version, acl=portable_acl(version.acl))  # A sender of release 0.4 names its own users.
        version = sender.terms(version.key).without_refused_acl(version)
    return replace(version, native=native, storage_class=storage_class, is_from_pair=is_site and not version.is_replica)


def _checked_reference(call: S3Call, version: ObjectVersion, sender: ReplicaSender | None) -> dict[str, str]:
    """Returns the version's native entries. A symlink or a dynamic manifest is confined to the sender's keys."""
    native = {name: value for name, value in version.native.items() if sender is None or name not in OF_SITES}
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
    if sender is None:
        return native
    if "symlink-account" in native or any(each.partition("/")[0] != call.bucket for each in targets):
        raise S3Error("AccessDenied", "A replicated symlink or manifest may refer only to its own bucket.")
    if "symlink" in native:
        own = _limit(sender, unquote(native["symlink"]), is_prefix=False)
        native |= {"symlink-reads": combined(native.get("symlink-reads"), own), "symlink-deletes": limit_of(())}
    if "manifest" in native:
        own = _limit(sender, unquote(native["manifest"]), is_prefix=True)
        native["manifest-reads"] = combined(native.get("manifest-reads"), own)
    return native


def _limit(sender: ReplicaSender, target: str, *, is_prefix: bool) -> str:
    """Returns the widest limit around a reference's target within which the sender may refer to every object."""
    bucket, _, name = target.partition("/")
    folders = name.split("/", _FOLDERS_MAX)[:-1]
    prefixes = ["".join(f"{each}/" for each in folders[:count]) for count in range(len(folders) + 1)]
    exact = Scope(sender.call.account, bucket, name, is_prefix)
    for scope in (*(exact._replace(name=each, is_prefix=True) for each in prefixes), exact):
        if sender.may_refer_to(scope):
            return limit_of([scope])
    why = "A replicated symlink or manifest needs s3:ReplicateObject on its targets, and no Deny of s3:GetObject."
    raise S3Error("AccessDenied", why)
