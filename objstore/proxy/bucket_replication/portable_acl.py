"""The part of an object's ACL that means the same in a cluster with other users. The module is pure."""

from objstore.client.copying.version import Stamped
from objstore.proxy.authz.s3_acl import GROUPS, Grants, stored_grants


def portable_acl(acl: Stamped[str]) -> Stamped[str]:
    """Returns an ACL with only its grants to S3's groups. Without an owner, it belongs to the owner of its bucket.

    The result keeps its time, so that it withdraws earlier grants. It sorts before the original, and so loses the tie
    if the other cluster sends it back (proxy/object_layer/replicas/attributes.py).
    """
    grants = stored_grants(acl.value) if acl.value else None
    kept = () if grants is None else tuple(each for each in grants.grants if each.grantee in GROUPS)
    return Stamped(Grants("", kept).dump() if kept else "", acl.changed)
