"""Decides on which terms a version may be created, changed, read or removed, for every route. The module is pure.

admit() takes plain values. It applies the bucket's settings, and names the permissions that the caller needs. The
caller's policies are then evaluated by proxy/authz/check.py, which also records the result (admission_check.py).

Two rules are checked again where the write happens, because their inputs can change while it runs: the quota filters
count an upload's bytes as they arrive, and locks and snapshots are a condition of the removal itself (removal.py).

See doc/decisions/0071-admission.md. tests/authorization/test_admission.py has the table of all routes and rules.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum

from objstore.core.encryption import SSE_C, SSE_KMS, SSE_S3, BucketEncryption, ObjectEncryption
from objstore.core.errors import DomainError
from objstore.core.object_lock import ON, VersionLock
from objstore.core.object_tags import decode_tags
from objstore.core.quota import QuotaAllowance, QuotaUsage
from objstore.proxy.authz.bucket_access import BLOCK_PUBLIC_ACLS, ENFORCED, BucketAccess
from objstore.proxy.authz.operation import GrantedBy, Permission, Values, lock_values, tag_values
from objstore.proxy.authz.policy.condition_keys import KMS_KEY
from objstore.proxy.authz.reasons import PolicyRefusal
from objstore.proxy.authz.s3_acl import Grants, acl_headers

REPLICATE_OBJECT, REPLICATE_DELETE, REPLICATE_TAGS = "s3:ReplicateObject", "s3:ReplicateDelete", "s3:ReplicateTags"


class VersionEffect(Enum):
    CREATE = "create"
    CHANGE = "change"
    READ = "read"
    REMOVE = "remove"


class AccessRoute(Enum):
    """How a request reaches a version."""

    CLIENT = (
        "the request states the version and its attributes, from which proxy/s3/actions.py has taken the permissions"
    )
    RESTORE = "the attributes come from a stored version"
    SENDER = "the attributes come from another cluster"
    SITE = "the paired site has admitted the version already"
    HISTORY = "a time or a snapshot selects the version"


@dataclass(frozen=True, slots=True)
class VersionState:
    """What the rules need to know about a version or an object without versions.

    grants: Its own ACL, or None.
    tags: Its tags as a URL query.
    metadata: Its other changeable metadata, which is only compared.
    expires: Whether it has an expiry time.
    is_null: Whether its id is `null`.
    is_reference: Whether it is a symlink or a dynamic manifest.
    sender: The user who has replicated it, '' if an earlier release did not record that, or None for an original.
    """

    size_bytes: int = 0
    grants: Grants | None = None
    tags: str = ""
    lock: VersionLock = field(default_factory=VersionLock)
    encryption: ObjectEncryption | None = None
    storage_class: str = ""
    metadata: tuple[Mapping[str, str], ...] = ()
    expires: bool = False
    is_marker: bool = False
    is_null: bool = False
    is_current: bool = False
    is_reference: bool = False
    sender: str | None = None


@dataclass(frozen=True, slots=True)
class BucketTerms:
    """The settings of a bucket, as they apply to one key.

    owner: The name of the bucket's account in ACLs.
    quotas: What remains of each quota.
    keeps_versions: Whether versioning is enabled.
    is_replicated: Whether one of the bucket's own replication rules covers the key.
    """

    owner: str = ""
    access: BucketAccess = field(default_factory=BucketAccess)
    encryption: BucketEncryption = field(default_factory=BucketEncryption)
    quotas: tuple[QuotaAllowance, ...] = ()
    keeps_versions: bool = False
    is_replicated: bool = False


@dataclass(frozen=True, slots=True)
class VersionAccess:
    """One effect on one version.

    wanted: The version that is created, the state after a change, or the version that replaces a removed one.
    stored: The version that is changed, read or removed, if it exists.
    caller: The user, as VersionState.sender names it.
    is_listing: Whether a read lists versions instead of returning one.
    """

    effect: VersionEffect
    route: AccessRoute
    bucket: BucketTerms = field(default_factory=BucketTerms)
    wanted: VersionState | None = None
    stored: VersionState | None = None
    caller: str = ""
    now_s: float = 0.0
    is_listing: bool = False

    @property
    def is_of_other_writer(self) -> bool:
        """Whether a sender acts on a version that it has not replicated."""
        is_sender = self.route is AccessRoute.SENDER
        return is_sender and self.stored is not None and self.stored.sender not in ("", self.caller)


@dataclass(frozen=True, slots=True)
class Admission:
    """The terms on which an effect is allowed.

    refusal: Why the bucket's settings refuse it to every caller, or None.
    permissions, values: What the caller needs on the key, and the condition values with which policies evaluate that.
    on_bucket: What the caller needs on the bucket, with the key as the prefix.
    on_targets: What the caller needs on every object to which the version leads.
    encryption: The encryption of a new version.
    """

    refusal: DomainError | None = None
    permissions: tuple[Permission, ...] = ()
    values: Values = field(default_factory=dict)
    on_bucket: tuple[Permission, ...] = ()
    on_targets: tuple[Permission, ...] = ()
    encryption: ObjectEncryption | None = None


class AclsDisabled(PolicyRefusal):
    """The bucket's ownership setting disables ACLs."""


def admit(access: VersionAccess) -> Admission:
    route, wanted = access.route, access.wanted or VersionState()
    if route is AccessRoute.SITE:
        return Admission(encryption=wanted.encryption)
    if route is AccessRoute.HISTORY and access.is_listing:
        return Admission(permissions=(_undenied("s3:ListBucket"),))
    if route is AccessRoute.HISTORY:
        # A caller who may not list versions must not reach a deleted or replaced one, even if its own ACL is public.
        is_current = access.stored is not None and access.stored.is_current
        on_bucket = () if is_current else (Permission("s3:ListBucketVersions"),)
        return Admission(permissions=(_undenied("s3:GetObject"),), on_bucket=on_bucket)
    refusal, encryption = next(_refusals(access, wanted), None), _encryption(access, wanted)
    if route is AccessRoute.CLIENT:
        return Admission(refusal, encryption=encryption)
    permissions = _of_restore(wanted) if route is AccessRoute.RESTORE else _of_sender(access, wanted)
    on_targets: tuple[Permission, ...] = ()
    if route is AccessRoute.SENDER and wanted.is_reference:
        on_targets = (Permission(REPLICATE_OBJECT), _undenied("s3:GetObject"))
    values = _condition_values(access, wanted, encryption)
    return Admission(refusal, tuple(dict.fromkeys(permissions)), values, (), on_targets, encryption)


# The bucket's settings


def _refusals(access: VersionAccess, wanted: VersionState) -> Iterator[DomainError]:
    bucket, stored = access.bucket, access.stored or VersionState()
    is_new = access.effect is VersionEffect.CREATE
    if wanted.grants is not None and (is_new or wanted.grants != stored.grants):
        if bucket.access.ownership == ENFORCED:
            yield AclsDisabled("ACLs are disabled in this bucket.")
        if wanted.grants.is_public and BLOCK_PUBLIC_ACLS in bucket.access.blocks:
            yield PolicyRefusal("Public ACLs are blocked in this bucket.")
    if not is_new:
        return
    if wanted.encryption is not None and wanted.encryption.mode == SSE_C == bucket.encryption.blocked:
        yield PolicyRefusal("This bucket blocks uploads with customer-provided keys (SSE-C).")
    usage = QuotaUsage(wanted.size_bytes, 1)
    yield from (quota.exceeded_by(usage) for quota in bucket.quotas if not quota.takes(usage))


def _encryption(access: VersionAccess, wanted: VersionState) -> ObjectEncryption | None:
    """Returns the version's own encryption, or else the bucket's default.

    A restored version also exchanges SSE-S3 for a default key, because nobody has stated SSE-S3 for the new version.
    """
    own, default = wanted.encryption, access.bucket.encryption.default
    if access.route is AccessRoute.RESTORE and own is not None and default is not None:
        return default if (own.mode, default.mode) == (SSE_S3, SSE_KMS) else own
    return own or default


# The caller's permissions


def _of_restore(wanted: VersionState) -> Iterator[Permission]:
    """Yields the permissions of a PUT with the version's attributes."""
    yield Permission("s3:PutObject")
    if wanted.grants is not None:
        yield Permission("s3:PutObjectAcl", GrantedBy.MAIN_GRANT)
    if wanted.tags:
        yield Permission("s3:PutObjectTagging", GrantedBy.MAIN_GRANT)


def _of_sender(access: VersionAccess, wanted: VersionState) -> Iterator[Permission]:
    """Yields the actions of replication. For another writer's version, it adds those that a client would need."""
    stored = access.stored or VersionState()
    if access.effect is VersionEffect.REMOVE:
        is_overwrite = access.wanted is not None and stored.is_null and not access.bucket.keeps_versions
        yield Permission(REPLICATE_OBJECT if is_overwrite else REPLICATE_DELETE)
        yield from _as_client(access, "s3:PutObject" if is_overwrite else "s3:DeleteObject")
        return
    yield Permission(REPLICATE_DELETE if wanted.is_marker else REPLICATE_OBJECT)
    if wanted.expires:
        yield Permission(REPLICATE_DELETE)
    if wanted.metadata != stored.metadata:
        yield from _as_client(access, "s3:PutObject")
        yield from _as_client(access, "s3:DeleteObject") if wanted.expires else ()
    if wanted.tags != stored.tags:
        yield Permission(REPLICATE_TAGS)
        yield from _as_client(access, "s3:PutObjectTagging")
    # Replication has no actions of its own for the other attributes, so a Deny of the client's action applies.
    if wanted.grants != stored.grants:
        yield _undenied("s3:PutObjectAcl")
        yield from _as_client(access, "s3:PutObjectAcl", needs_grant=_grants_more(access, wanted, stored))
    if wanted.lock.retention != stored.lock.retention:
        yield _undenied("s3:PutObjectRetention")
        yield from _as_client(access, "s3:PutObjectRetention")
    if (wanted.lock.hold == ON) != (stored.lock.hold == ON):
        yield Permission("s3:PutObjectLegalHold") if stored.lock.hold == ON else _undenied("s3:PutObjectLegalHold")
        yield from _as_client(access, "s3:PutObjectLegalHold")


_OF_VERSIONS = frozenset({"s3:DeleteObject", "s3:PutObjectAcl", "s3:PutObjectTagging"})
"""The actions that have another name in a request for a version."""


def _as_client(access: VersionAccess, action: str, *, needs_grant: bool = False) -> Iterator[Permission]:
    """Yields the permission for an action on a version that the sender has not replicated.

    A key that the bucket replicates itself gets changes back from its destination, so only a Deny refuses those.
    """
    if access.stored is None or not access.is_of_other_writer:
        return
    if action in _OF_VERSIONS and (access.bucket.keeps_versions or not access.stored.is_null):
        yield _undenied(action)
        action = action.replace("Object", "ObjectVersion")
    yield _undenied(action) if access.bucket.is_replicated and not needs_grant else Permission(action)


def _grants_more(access: VersionAccess, wanted: VersionState, stored: VersionState) -> bool:
    private = Grants.private(access.bucket.owner)
    old, new = ((each.grants or private).in_bucket_of(private.owner) for each in (stored, wanted))
    return new.owner not in (old.owner, private.owner) or not set(new.grants) <= {*old.grants, *private.grants}


def _undenied(action: str) -> Permission:
    return Permission(action, GrantedBy.DEFAULT)


def _condition_values(access: VersionAccess, wanted: VersionState, encryption: ObjectEncryption | None) -> Values:
    """Returns the condition values of the PutObject that would store this version."""
    stated = {"s3:x-amz-storage-class": wanted.storage_class}
    if wanted.grants is not None:
        stated |= {f"s3:{name}": value for name, value in acl_headers(wanted.grants, access.bucket.owner).items()}
    if encryption is not None and encryption.mode == SSE_C:
        stated["s3:x-amz-server-side-encryption-customer-algorithm"] = SSE_S3
    elif encryption is not None:
        stated |= {"s3:x-amz-server-side-encryption": encryption.mode, KMS_KEY: encryption.key}
    values = tag_values(decode_tags(wanted.tags)) | lock_values(wanted.lock, access.now_s)
    return values | {key: (value,) for key, value in stated.items() if value}
