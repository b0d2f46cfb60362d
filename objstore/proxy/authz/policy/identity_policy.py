"""Parsing of identity policies and of the trust policies of roles. The module is pure.

Both are evaluated like bucket policies (document.py), with two differences. Their resources are complete ARNs, because
they also cover IAM and STS. They may name the actions and condition keys of other AWS services, which never occur here,
so that one policy can serve both AWS and this store.

Source: docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_grammar.html
"""

import re
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from functools import lru_cache
from typing import Any

from objstore.core.errors import BadRequest
from objstore.proxy.authz.policy import document
from objstore.proxy.authz.policy.aws_actions import OF_IDENTITIES, OF_TRUST
from objstore.proxy.authz.policy.conditions import ConditionKeys, check_variables
from objstore.proxy.authz.policy.document import UNREADABLE, AccessPolicy, PolicyPatterns, PolicyStatement
from objstore.proxy.authz.policy.void_statements import S3_ARN, PolicyScope, check_effective

_ARN = re.compile(r"arn:[^:]+:([^:]+):([^:]*):(.*)", re.DOTALL)
_TRUST_FIELDS = frozenset({"Sid", "Effect", "Principal", "Action", "NotAction", "Condition"})
_EVERYTHING = PolicyPatterns(("*",), is_inverted=False)


def read_identity_policy(
    text: str,
    owner: str,
    providers: Collection[str] | None = None,
    classes: Collection[str] = (),
    *,
    is_for_minio: bool = False,
) -> AccessPolicy:
    """Parses and validates a new policy of the account `owner`. Raises BadRequest with an explanation.

    providers: The lower-case names of the OpenID Connect providers that can exist, or None if they are unknown.
    classes: The storage classes that the operator has defined.
    is_for_minio: As in PolicyScope.
    """
    policy = _parsed(text, owner, _identity_statement)
    check_effective(policy, PolicyScope(OF_IDENTITIES, "", owner, providers, classes, is_for_minio))
    return policy


def check_syntax(text: str, owner: str) -> None:
    """Like read_identity_policy(), but accepts statements that have no effect."""
    _parsed(text, owner, _identity_statement)


def read_trust_policy(text: str, owner: str, providers: Collection[str] | None = None) -> AccessPolicy:
    """Like read_identity_policy(), for the policy that states who may assume a role. A provider's name is its ARN."""
    policy = _parsed(text, owner, _trust_statement)
    document.check_principals(policy)
    check_effective(policy, PolicyScope(OF_TRUST, owner=owner, providers=providers))
    return policy


@lru_cache(maxsize=1024)
def stored_identity_policy(text: str, owner: str, label: str) -> AccessPolicy:
    """Parses a stored policy, and puts the label before the name of each statement."""
    try:
        policy = _parsed(text, owner, _identity_statement)
    except BadRequest:
        policy = UNREADABLE
    return AccessPolicy(tuple(replace(each, name=f"{label}, {each.name}") for each in policy.statements))


def stored_trust_policy(text: str, owner: str) -> AccessPolicy:
    try:
        return _parsed(text, owner, _trust_statement)
    except BadRequest:
        return UNREADABLE


def _parsed(text: str, owner: str, parse: Callable[[Mapping[str, Any], int], PolicyStatement]) -> AccessPolicy:
    found = document.statements_of(_with_account(text, owner))
    return AccessPolicy(tuple(parse(each, number) for number, each in enumerate(found, 1)))


def _with_account(text: str, owner: str) -> str:
    """Completes the IAM ARNs that omit the account, which mean the policy's own."""
    return text.replace("arn:aws:iam:::", f"arn:aws:iam::{owner}:")


def _identity_statement(content: Mapping[str, Any], number: int) -> PolicyStatement:
    if "Principal" in content or "NotPrincipal" in content:
        raise BadRequest("An identity policy has no Principal; it applies to the identities that it is attached to.")
    document.check_names(content, document.STATEMENT_FIELDS)
    given, keys = document.resources_of(content), document.identity_keys(document.actions_of(content))
    resources = PolicyPatterns(tuple(_resource(arn, keys) for arn in given.patterns), given.is_inverted)
    return _statement(content, number, frozenset({"*"}), resources)


def _trust_statement(content: Mapping[str, Any], number: int) -> PolicyStatement:
    document.check_names(content, _TRUST_FIELDS)
    given = content.get("Principal")
    if not isinstance(given, dict) or not given or not given.keys() <= {"AWS", "Federated", "Service"}:
        raise BadRequest('Each statement of a trust policy needs a Principal with "AWS" or "Federated".')
    names, unmatched = document.principals_of({"AWS": given["AWS"]}) if "AWS" in given else (frozenset[str](), ())
    services = given.get("Service", [])
    unmatched += tuple(map(str, services if isinstance(services, list) else [services]))
    for arn in document.texts_of(given["Federated"], "Federated") if "Federated" in given else ():
        if not arn.startswith("arn:aws:iam::") or ":oidc-provider/" not in arn:
            raise BadRequest(f"A Federated principal must be the ARN of an OpenID Connect provider, not {arn[:128]}")
        names |= {arn}
    return replace(_statement(content, number, names, _EVERYTHING), unmatched=unmatched)


def _statement(
    content: Mapping[str, Any], number: int, principals: frozenset[str], resources: PolicyPatterns
) -> PolicyStatement:
    sid, effect = content.get("Sid"), content.get("Effect")
    if effect not in ("Allow", "Deny"):
        raise BadRequest(f"Invalid effect: {str(effect)[:64]}")
    actions = document.actions_of(content)
    conditions = document.conditions_of(content, document.identity_keys(actions))
    name = sid if isinstance(sid, str) and sid else f"statement {number}"
    allows = effect == "Allow"
    withheld = document.withheld_by(allows, actions)
    return PolicyStatement(name, allows, principals, False, actions, resources, conditions, withheld=withheld)


def _resource(arn: str, keys: ConditionKeys) -> str:
    """Returns an ARN's pattern in the partition `aws`. That of a bucket has no region and no account."""
    if arn == "*":
        return arn
    found = _ARN.fullmatch(arn)
    if found is None or (found[1] == "s3" and ":" not in found[3]):
        raise BadRequest(f"Policy has invalid resource: {arn[:128]}. Write * or an ARN, such as {S3_ARN}photos/*.")
    check_variables(arn, keys)
    service, region, rest = found.groups()
    if service == "s3" and rest.partition(":")[0] in ("", "*"):
        return S3_ARN + rest.partition(":")[2]
    return f"arn:aws:{service}:{region}:{rest}"
