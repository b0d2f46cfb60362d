"""Translates ACLs between stores. The owner and the predefined groups exist in both, and other users do not."""

from collections.abc import Mapping
from urllib.parse import parse_qsl, urlencode

from objstore.client.s3 import response_document

_GROUPS = frozenset(f"http://acs.amazonaws.com/groups/global/{name}" for name in ("AllUsers", "AuthenticatedUsers"))


def grants_of(body: bytes) -> tuple[str, str]:
    """Returns an ACL's grants to groups as text, which is '' for a private ACL, and what cannot be translated.

    Raises ClientError.
    """
    policy = response_document(body, "AccessControlPolicy")
    owner = policy.findtext("Owner/ID") or ""
    grants, others = set(), set()
    for grant in policy.iterfind("AccessControlList/Grant"):
        grantee = next(filter(None, (grant.findtext(f"Grantee/{tag}") for tag in ("URI", "ID", "EmailAddress"))), "")
        if grantee in _GROUPS:
            grants.add((grant.findtext("Permission") or "", grantee))
        elif grantee not in ("", owner):
            others.add(grantee)
    lost = f"the ACL's grants to {', '.join(sorted(others))} name users of the source" if others else ""
    return urlencode(sorted(grants)), lost


def grant_headers(grants: str, owner: str) -> Mapping[str, str]:
    """Returns the request headers that set an ACL with these grants and full control for the owner."""
    if not grants:
        return {"x-amz-acl": "private"}
    grantees = {"FULL_CONTROL": [f'id="{owner}"']}
    for permission, group in parse_qsl(grants):
        grantees.setdefault(permission, []).append(f'uri="{group}"')
    return {f"x-amz-grant-{name.lower().replace('_', '-')}": ", ".join(each) for name, each in grantees.items()}
