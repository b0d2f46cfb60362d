"""Parsing of identity policies and of the trust policies of roles. The module is pure.

Both are evaluated like bucket policies (document.py), with two differences. Their resources are complete ARNs, because
they also cover IAM and STS. They may name the actions and condition keys of other AWS services, which never occur here,
so that one policy can serve both AWS and this store.

Source: docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_grammar.html
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from functools import lru_cache
from typing import Any

from objstore.authz.policy import document
from objstore.authz.policy.condition_keys import is_known
from objstore.authz.policy.conditions import ConditionKeys, check_variables, is_variable, read_conditions
from objstore.authz.policy.document import UNREADABLE, AccessPolicy, PolicyPatterns, PolicyStatement
from objstore.core.errors import BadRequest

S3_ARN = "arn:aws:s3:::"
"""The text that makes an ARN of `bucket` or `bucket/key`."""
_ACTION = re.compile(r"\*|[A-Za-z0-9-]+:[A-Za-z0-9*?-]+")
_ARN = re.compile(r"arn:[^:]+:([^:]+):([^:]*):(.*)", re.DOTALL)
_OWN_SERVICES = ("aws:", "s3:", "iam:", "sts:")
_OF_IAM_AND_STS = frozenset(
    {"aws:tagkeys", "iam:permissionsboundary", "iam:policyarn", "iam:resourcetag/", "sts:externalid",
     "sts:rolesessionname"}
)  # fmt: skip
_OTHER_KEY = re.compile(r"[^\s,:]+:[^\s,]+")
"""The key of another service, or a claim of an OpenID Connect provider, such as login.example.com:sub."""
_TRUST_FIELDS = frozenset({"Sid", "Effect", "Principal", "Action", "NotAction", "Condition"})
_EVERYTHING = PolicyPatterns(("*",), is_inverted=False)


def _is_other_key(key: str) -> bool:
    return not key.startswith(_OWN_SERVICES) and _OTHER_KEY.fullmatch(key) is not None


def _is_key(key: str) -> bool:
    return is_known(key) or "".join(key.partition("/")[:2]) in _OF_IAM_AND_STS or _is_other_key(key)


_KEYS = ConditionKeys(_is_key, lambda name: is_variable(name) or _is_other_key(name))


def read_identity_policy(text: str, owner: str) -> AccessPolicy:
    """Parses a policy of the account `owner`. Raises BadRequest with an explanation."""
    found = document.statements_of(_with_account(text, owner))
    return AccessPolicy(tuple(_identity_statement(each, number) for number, each in enumerate(found, 1)))


def read_trust_policy(text: str, owner: str) -> AccessPolicy:
    """Parses the policy that states who may assume a role. A provider's name is its ARN. Raises BadRequest."""
    found = document.statements_of(_with_account(text, owner))
    return AccessPolicy(tuple(_trust_statement(each, number) for number, each in enumerate(found, 1)))


@lru_cache(maxsize=1024)
def stored_identity_policy(text: str, owner: str, label: str) -> AccessPolicy:
    """Parses a stored policy, and puts the label before the name of each statement."""
    try:
        policy = read_identity_policy(text, owner)
    except BadRequest:
        policy = UNREADABLE
    return AccessPolicy(tuple(replace(each, name=f"{label}, {each.name}") for each in policy.statements))


def _with_account(text: str, owner: str) -> str:
    """Completes the IAM ARNs that omit the account, which mean the policy's own."""
    return text.replace("arn:aws:iam:::", f"arn:aws:iam::{owner}:")


def _identity_statement(content: Mapping[str, Any], number: int) -> PolicyStatement:
    if "Principal" in content or "NotPrincipal" in content:
        raise BadRequest("An identity policy has no Principal; it applies to the identities that it is attached to.")
    document.check_names(content, document.STATEMENT_FIELDS)
    given = document.patterns_of(content, "Resource")
    resources = PolicyPatterns(tuple(map(_resource, given.patterns)), given.is_inverted)
    return _statement(content, number, frozenset({"*"}), resources)


def _trust_statement(content: Mapping[str, Any], number: int) -> PolicyStatement:
    document.check_names(content, _TRUST_FIELDS)
    given = content.get("Principal")
    if not isinstance(given, dict) or not given or not given.keys() <= {"AWS", "Federated", "Service"}:
        raise BadRequest('Each statement of a trust policy needs a Principal with "AWS" or "Federated".')
    names: set[str] = set()
    if "AWS" in given:
        found, unmatched = document.principals_of({"AWS": given["AWS"]})
        if unmatched:
            raise BadRequest(f"Invalid principal in policy: {unmatched[0][:128]}")
        names |= found
    for arn in document.texts_of(given["Federated"], "Federated") if "Federated" in given else ():
        if not arn.startswith("arn:aws:iam::") or ":oidc-provider/" not in arn:
            raise BadRequest(f"A Federated principal must be the ARN of an OpenID Connect provider, not {arn[:128]}")
        names.add(arn)
    return _statement(content, number, frozenset(names), _EVERYTHING)


def _statement(
    content: Mapping[str, Any], number: int, principals: frozenset[str], resources: PolicyPatterns
) -> PolicyStatement:
    sid, effect = content.get("Sid"), content.get("Effect")
    if effect not in ("Allow", "Deny"):
        raise BadRequest(f"Invalid effect: {str(effect)[:64]}")
    actions = document.patterns_of(content, "Action")
    for action in actions.patterns:
        if _ACTION.fullmatch(action) is None:
            raise BadRequest(f"Policy has invalid action: {action[:64]}. Write it as SERVICE:ACTION.")
    conditions = read_conditions(content.get("Condition", {}), _KEYS)
    for each in conditions:
        if not each.wanted:
            raise BadRequest(f"The condition on {each.key[:64]} has no values.")
        if not _is_key(each.key):
            raise BadRequest(f"Policy has an invalid condition key: {each.key[:64]}. Write s3:{each.key[:64]}.")
    return PolicyStatement(
        sid if isinstance(sid, str) and sid else f"statement {number}",
        effect == "Allow",
        principals,
        False,
        PolicyPatterns(tuple(action.lower() for action in actions.patterns), actions.is_inverted),
        resources,
        conditions,
    )


def _resource(arn: str) -> str:
    """Returns an ARN's pattern in the partition `aws`. That of a bucket has no region and no account."""
    if arn == "*":
        return arn
    found = _ARN.fullmatch(arn)
    if found is None or (found[1] == "s3" and ":" not in found[3]):
        raise BadRequest(f"Policy has invalid resource: {arn[:128]}. Write * or an ARN, such as {S3_ARN}photos/*.")
    check_variables(arn, _KEYS)
    service, region, rest = found.groups()
    if service == "s3" and rest.partition(":")[0] in ("", "*"):
        return S3_ARN + rest.partition(":")[2]
    return f"arn:aws:{service}:{region}:{rest}"
