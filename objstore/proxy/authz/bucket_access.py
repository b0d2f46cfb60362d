"""A bucket's access settings, as stored in its container's system metadata. The module is pure.

Most containers have none of these items, and finding that out costs only one check of their metadata.

    S3Api-Acl                         the bucket's ACL (proxy/authz/s3_acl.py); Swift3-Acl in old clusters
    Objstore-Policy                   its policy (proxy/authz/policy/document.py, core/long_values.py)
    Objstore-Policy-Ids               the IDs of its principals (proxy/authz/policy/bindings.py)
    Objstore-Public-Access-Block      the enabled flags, such as BlockPublicAcls,IgnorePublicAcls; `-` for none
    Objstore-Ownership                ObjectWriter, BucketOwnerPreferred or BucketOwnerEnforced
    Objstore-Object-Acls              `true` if some object has an ACL of its own
"""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache

from objstore.core.long_values import joined
from objstore.proxy.authz.policy.bindings import bound
from objstore.proxy.authz.policy.document import UNREADABLE, AccessPolicy, stored_policy
from objstore.proxy.authz.s3_acl import Grants, stored_grants

ACL, OLD_ACL = "s3api-acl", "swift3-acl"
POLICY = "objstore-policy"
POLICY_IDS = f"{POLICY}-ids"
"""An earlier release takes this for a piece of the policy, and so removes it when it replaces the policy."""
BLOCK = "objstore-public-access-block"
OWNERSHIP = "objstore-ownership"
OBJECT_ACLS = "objstore-object-acls"
OWNERS_LISTED = "owners-listed"
"""The value of OBJECT_ACLS if release 0.7 or later has set it. Rows then name any owner but the bucket's."""
_KEYS = frozenset({ACL, OLD_ACL, POLICY, BLOCK, OWNERSHIP, OBJECT_ACLS})

BLOCK_PUBLIC_ACLS, IGNORE_PUBLIC_ACLS = "BlockPublicAcls", "IgnorePublicAcls"
BLOCK_PUBLIC_POLICY, RESTRICT_PUBLIC_BUCKETS = "BlockPublicPolicy", "RestrictPublicBuckets"
BLOCKS = (BLOCK_PUBLIC_ACLS, IGNORE_PUBLIC_ACLS, BLOCK_PUBLIC_POLICY, RESTRICT_PUBLIC_BUCKETS)
NO_BLOCKS = "-"

WRITER, PREFERRED, ENFORCED = "ObjectWriter", "BucketOwnerPreferred", "BucketOwnerEnforced"
OWNERSHIPS = (WRITER, PREFERRED, ENFORCED)

OBJECT_ACL = "x-object-transient-sysmeta-s3-acl"
"""The header with an object's ACL. It is transient sysmeta, so the ACL can change without a new upload."""
OBJECT_ACL_HEADERS = (OBJECT_ACL, "x-object-sysmeta-s3api-acl", "x-object-sysmeta-swift3-acl")
"""That header, and those in which Swift's S3 API stores an object's ACL."""


@dataclass(frozen=True, slots=True)
class BucketAccess:
    """The access settings of one bucket.

    acl: None if no ACL was set.
    blocks: The enabled flags of BLOCKS.
    ownership: '' if none was chosen.
    """

    acl: Grants | None = None
    policy: AccessPolicy | None = None
    blocks: frozenset[str] = frozenset()
    ownership: str = ""
    has_object_acls: bool = False

    def effective(self, grants: Grants | None) -> Grants | None:
        """Returns the part of a bucket's or object's ACL that is in effect under these settings."""
        if grants is None or self.ownership == ENFORCED:
            return None
        return grants.without_public() if IGNORE_PUBLIC_ACLS in self.blocks else grants


def bucket_access(sysmeta: Mapping[str, str], bucket: str) -> BucketAccess | None:
    """Returns a container's access settings, or None if it has none. sysmeta has lower-case names without the
    prefix."""
    if not sysmeta or _KEYS.isdisjoint(sysmeta):
        return None
    found = tuple((name, value) for name, value in sysmeta.items() if value and name.startswith(_PREFIXES))
    return _read(found, bucket) if found else None


_PREFIXES = tuple(_KEYS)


@lru_cache(maxsize=1024)
def _read(values: tuple[tuple[str, str], ...], bucket: str) -> BucketAccess:
    found = dict(values)
    acl = found.get(ACL) or found.get(OLD_ACL)
    return BucketAccess(
        acl=stored_grants(acl) if acl else None,
        policy=_policy(found, bucket),
        blocks=frozenset(found.get(BLOCK, "").split(",")) & frozenset(BLOCKS),
        ownership=found.get(OWNERSHIP, ""),
        # Swift's S3 API gives every bucket an ACL, and does not record whether any object has one.
        has_object_acls=OBJECT_ACLS in found or ACL in found or OLD_ACL in found,
    )


def _policy(found: Mapping[str, str], bucket: str) -> AccessPolicy | None:
    try:
        text, bindings = joined(POLICY, found), joined(POLICY_IDS, found)
    except ValueError:
        return UNREADABLE
    return None if text is None else bound(stored_policy(text, bucket), text, bindings or "")


def object_grants(headers: Mapping[str, str]) -> Grants | None:
    """Returns the ACL in an object's stored headers, or None if it has none of its own."""
    text = next((value for name in OBJECT_ACL_HEADERS if (value := headers.get(name))), None)
    return None if text is None else stored_grants(text)
