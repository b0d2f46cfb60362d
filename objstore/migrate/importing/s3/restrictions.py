"""Finds what the access settings of a bucket forbid. The module is pure, and its functions raise ClientError."""

import json
from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Any

from objstore.client.errors import ClientError
from objstore.client.s3 import response_document

OWNERSHIP, BLOCK, POLICY = "ownershipControls", "publicAccessBlock", "policy"
"""The settings that can take away what an ACL or a policy grants."""
NO_ACLS = "BucketOwnerEnforced"
_READS = ("s3:GetObject", "s3:GetObjectVersion")
_Statement = Mapping[str, Any]


def restrictions_of(name: str, text: str) -> set[str]:
    """Returns a text for each restriction in the setting OWNERSHIP, BLOCK or POLICY."""
    if not text:
        return set()
    if name == OWNERSHIP:
        return {NO_ACLS} if NO_ACLS in text else set()
    if name == BLOCK:
        flags = response_document(text.encode(), "PublicAccessBlockConfiguration")
        return {flag.tag for flag in flags if (flag.text or "").strip().lower() == "true"}
    return {json.dumps(each, sort_keys=True) for each in _denials(text)}


def has_allow(policy: str) -> bool:
    return len(_denials(policy)) < len(statements_in(policy))


def without_allows(policy: str) -> str:
    """Returns a policy with only the Deny statements, or '' if there are none."""
    return with_statements(policy, _denials(policy))


def tightened(old: str, new: str) -> str:
    """Returns a policy that denies what either one denies, and has only the Allow statements that both have."""
    before, after = ([{k: v for k, v in each.items() if k != "Sid"} for each in statements_in(p)] for p in (old, new))
    kept = [each for each in before if each.get("Effect") != "Allow" or each in after]
    kept += [each for each in after if each.get("Effect") != "Allow" and each not in before]
    return old if kept == before else with_statements(new or old, kept)


def read_denials(policy: str) -> str:
    """Returns a policy that denies the same reads of objects and does nothing else, or '' if none are denied."""
    narrowed = []
    for statement in _denials(policy):
        is_inverted = "NotAction" in statement
        patterns = [str(each).lower() for each in items_of(statement.get("NotAction" if is_inverted else "Action"))]
        if reads := [read for read in _READS if any(fnmatchcase(read.lower(), p) for p in patterns) != is_inverted]:
            narrowed.append({**{k: v for k, v in statement.items() if k != "NotAction"}, "Action": reads})
    return with_statements(policy, narrowed)


def _denials(policy: str) -> list[_Statement]:
    return [each for each in statements_in(policy) if each.get("Effect") != "Allow"]


def statements_in(policy: str) -> list[_Statement]:
    try:
        return [dict(each) for each in items_of(json.loads(policy)["Statement"])] if policy else []
    except ValueError, TypeError, KeyError, RecursionError:
        raise ClientError("the policy is not a JSON document with statements") from None


def with_statements(policy: str, statements: Sequence[_Statement]) -> str:
    return json.dumps({**json.loads(policy), "Statement": statements}, separators=(",", ":")) if statements else ""


def items_of(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]
