"""Refuses a new policy if a part of it is meant to withhold access and can never match. The module is pure.

Such a part is an action, a resource or a condition of a Deny, or a NotAction or NotResource of an Allow. Its author
relies on it, and nothing else would show the mistake. Any other part of an Allow that cannot match only grants nothing.
Stored policies are not checked. Whether a principal exists is checked in proxy/authz/iam/bindings.py.
"""

import re
from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from difflib import get_close_matches

from objstore.core.errors import BadRequest
from objstore.proxy.authz.policy.actions import BUCKET_ACTIONS, CHANGES_ACCOUNT, OBJECT_ACTIONS
from objstore.proxy.authz.policy.admin_actions import ADMIN_ACTIONS, ADMIN_SERVICE, SERVED_ADMIN_ACTIONS
from objstore.proxy.authz.policy.aws_actions import (
    ASSUME_ROLE,
    ASSUME_ROLE_WITH_WEB_IDENTITY,
    IAM_ACTIONS,
    OF_BUCKETS,
    OF_IDENTITIES,
    OF_TRUST,
    OWN_SERVICES,
    UNSUPPORTED_ACTIONS,
)
from objstore.proxy.authz.policy.condition_keys import (
    COPY_SOURCE,
    POSSIBLE_VALUES,
    SESSION_CLAIMS,
    applies_to,
    is_other_key,
)
from objstore.proxy.authz.policy.conditions import CONDITION_HEADERS, PolicyCondition
from objstore.proxy.authz.policy.document import AccessPolicy, PolicyStatement
from objstore.proxy.authz.policy.minio_actions import MINIO_ACTIONS, minio_actions_in
from objstore.proxy.authz.policy.minio_resources import bucket_patterns
from objstore.proxy.authz.policy.wildcards import matches, variables

S3_ARN = "arn:aws:s3:::"
"""The text that makes an ARN of `bucket` or `bucket/key`."""
_UNGOVERNED = ("sts:GetCallerIdentity", "sts:GetSessionToken", ASSUME_ROLE_WITH_WEB_IDENTITY)
_ALL_ACTIONS = {action.lower(): action for action in (*OF_IDENTITIES, *_UNGOVERNED, *UNSUPPORTED_ACTIONS)}
_SORTED = sorted(_ALL_ACTIONS)
_S3_NAMES = frozenset(action.lower().partition(":")[2] for action in OF_BUCKETS)
_SAMPLES = (
    "s3:GetObject",
    "s3:ListBucket",
    CHANGES_ACCOUNT,
    ASSUME_ROLE,
    *{v: k for k, v in IAM_ACTIONS.items()}.values(),
)
"""One action for each kind of resource."""
_VARIABLE = re.compile(r"\$\{[^{}]*\}")
_PROVIDER_MARK = ":oidc-provider/"
_OF_MINIO = ("jwt:", "ldap:", "svc:")
"""The prefixes of the condition keys that only MinIO has."""
_NO_BUCKET = "arn:|s3://|https?://"
"""The beginnings of other ways to write a place, where `bucket/key` is expected."""
_WRONG_FORMS: Mapping[str, tuple[str, str]] = {
    "aws:principalarn": (r"(?!arn:)[^*?$]*$", "an ARN such as arn:aws:iam::ACCOUNT:user/NAME"),
    "aws:sourceip": (r"[^$]*/", "one address; use the operator IpAddress for a network"),
    COPY_SOURCE: (_NO_BUCKET, "BUCKET/KEY"),
}
"""For some condition keys, a pattern of the texts that their values never match, and the form that they have."""


@dataclass(frozen=True, slots=True)
class PolicyScope:
    """The requests for which a policy will be evaluated.

    actions: OF_BUCKETS, OF_IDENTITIES or OF_TRUST.
    bucket: The bucket of a bucket policy.
    owner: The account of an identity policy or a trust policy.
    providers: The lower-case names of the OpenID Connect providers that can exist, or None if they are unknown.
    classes: The storage classes that the operator has defined.
    is_for_minio: Whether the policy was written for MinIO. A Deny may then have actions that match none of its
        resources, as long as one does. An Allow must not depend on the absence of a key that only MinIO supplies.
    """

    actions: frozenset[str]
    bucket: str = ""
    owner: str = ""
    providers: Collection[str] | None = None
    classes: Collection[str] = ()
    is_for_minio: bool = False


def check_effective(policy: AccessPolicy, scope: PolicyScope) -> None:
    """Raises BadRequest, which names the statement and the cause."""
    for statement in policy.statements:
        for condition in statement.conditions:
            key = condition.key[:64]
            if key in CONDITION_HEADERS:
                raise BadRequest(f"Policy has an invalid condition key: {key}. Write s3:{key}.")
            if not condition.wanted:
                raise BadRequest(f"The condition on {key} has no values.")
            if scope.is_for_minio and statement.allows and key.startswith(_OF_MINIO) and not condition.needs_value:
                raise BadRequest(
                    f"The condition in {statement.name[:64]} cannot be enforced: no request has the key {key} here, so "
                    "it would always hold."
                )
        cause = next(_causes(statement, scope), None)
        if cause is not None:
            part = "exception" if statement.allows else "Deny"
            raise BadRequest(f"The {part} in {statement.name[:64]} would never apply: {cause}")


def _causes(statement: PolicyStatement, scope: PolicyScope) -> Iterator[str]:
    actions, resources = statement.actions, statement.resources
    if statement.allows and not (actions.is_inverted or resources.is_inverted):
        return
    by_pattern = {pattern: _actions_named(pattern) for pattern in dict.fromkeys(actions.patterns)}
    for pattern in by_pattern if statement.withheld else ():
        by_pattern[pattern] |= {MINIO_ACTIONS[each] for each in minio_actions_in([pattern])}
    if statement.allows == actions.is_inverted:
        yield from _of_actions(statement, by_pattern, scope)
    named = frozenset[str]().union(*by_pattern.values())
    governed = sorted(scope.actions - named if actions.is_inverted else scope.actions & named)
    if statement.allows == resources.is_inverted and governed:
        yield from _of_resources(statement, governed, scope)
    if statement.allows:
        return
    if not governed:
        yield from _of_admin_conditions(statement, scope)
        # A statement that is only for other services is accepted, so that one policy can serve AWS as well.
        if actions.is_inverted and (scope.actions is not OF_IDENTITIES or "*" in actions.patterns):
            yield "its NotAction leaves no action."
        return
    yield from _of_principals(statement, governed, scope)
    is_one_group = actions.is_inverted or scope.is_for_minio
    yield from _of_pairs(statement, governed, [frozenset(governed)] if is_one_group else by_pattern.values(), scope)
    for condition in statement.conditions:
        yield from _of_condition(statement, condition, governed, scope)


# Actions and resources


def _actions_named(pattern: str) -> frozenset[str]:
    """Returns the actions of S3, IAM and STS that a lower-case pattern matches, whether supported or not."""
    head = pattern.replace("?", "*").partition("*")[0]
    first, end = bisect_left(_SORTED, head), bisect_right(_SORTED, head if head == pattern else f"{head}~")
    return frozenset(_ALL_ACTIONS[each] for each in _SORTED[first:end] if matches(pattern, each))


def _of_actions(
    statement: PolicyStatement, by_pattern: Mapping[str, frozenset[str]], scope: PolicyScope
) -> Iterator[str]:
    is_for_buckets = all(_arn(each).startswith(S3_ARN) for each in statement.resources.patterns)
    for pattern, named in by_pattern.items():
        service, _, name = pattern.partition(":")
        if pattern.startswith(ADMIN_SERVICE):
            if not any(matches(pattern, action.lower()) for action in ADMIN_ACTIONS):
                yield f"there is no action {pattern[:64]}."
        elif not named:
            if service in OWN_SERVICES or (is_for_buckets and name in _S3_NAMES):
                similar = get_close_matches(pattern[:64], _ALL_ACTIONS, 1)
                hint = f" The closest one is {_ALL_ACTIONS[similar[0]]}." if similar else ""
                yield f"there is no action {pattern[:64]}.{hint}"
        elif named.isdisjoint(scope.actions) and named.isdisjoint(UNSUPPORTED_ACTIONS) and not statement.allows:
            yield f"this kind of policy does not govern {min(named)}."


def _of_resources(statement: PolicyStatement, governed: Sequence[str], scope: PolicyScope) -> Iterator[str]:
    for pattern in statement.resources.patterns:
        arn = _arn(pattern)
        if arn != arn.rstrip() or arn.startswith(f"{S3_ARN} "):
            yield f"the resource {arn[:128]!r} has white space at an end. Remove it, or write ? to match it."
        if re.match(f"{S3_ARN}({_NO_BUCKET})", arn):
            yield f"the resource {arn[:128]} has no bucket's name. Write {S3_ARN}BUCKET/KEY."
        if _is_of_own_kind(arn) and not any(_can_match(arn, action, scope) for action in _SAMPLES):
            yield f"the resource {arn[:128]} matches no bucket or object, and no identity of this account."
        for name in sorted(variables(arn)):
            yield from _of_key(statement, name, governed, scope)


def _is_of_own_kind(arn: str) -> bool:
    """Returns False for the ARN of a resource that only AWS has, such as a key, an access point or a certificate."""
    kind = arn.split(":", 5)[-1].partition("/")[0]
    if arn.startswith("arn:aws:s3:"):
        return arn.startswith(S3_ARN) or not kind.startswith(("access", "async-request", "job", "storage-lens", "*"))
    return arn.startswith("arn:aws:iam:") and kind.removesuffix("s") in IAM_ACTIONS.values()


def _of_pairs(
    statement: PolicyStatement, governed: Sequence[str], groups: Iterable[frozenset[str]], scope: PolicyScope
) -> Iterator[str]:
    """Finds the actions of a Deny that apply to none of its resources. groups: The actions of each pattern."""
    patterns = tuple(dict.fromkeys(statement.resources.patterns))
    if statement.resources.is_inverted:
        if all(any(_covers(each, action, scope.bucket) for each in patterns) for action in governed):
            yield "its NotResource leaves no resource."
        return
    arns = [_arn(each) for each in patterns]
    usable = {action for action in governed if any(_can_match(arn, action, scope) for arn in arns)}
    if (statement.actions.is_inverted or "*" in statement.actions.patterns) and not all(map(_is_of_own_kind, arns)):
        return  # The statement also has the actions of other services, whose resources these may be.
    for group in groups:
        if usable.isdisjoint(group) and (named := sorted(group.intersection(governed))):
            yield f"{named[0]} applies to none of its resources. It needs one like {_example(named[0], scope)}."


def _can_match(arn: str, action: str, scope: PolicyScope) -> bool:
    """Returns whether a resource pattern can match the resource of an action."""
    if scope.is_for_minio and action in BUCKET_ACTIONS and bucket_patterns(arn):
        return True  # minio_policies.py has added a pattern for those buckets.
    if action not in IAM_ACTIONS and action != ASSUME_ROLE:
        if not arn.startswith(S3_ARN):
            head, star, _ = arn.partition("*")
            return bool(star) and S3_ARN.startswith(head)
        name = _VARIABLE.sub("?", arn.removeprefix(S3_ARN))
        bucket, slash, key = name.partition("/")
        if action in OBJECT_ACTIONS:
            return bool(bucket and (key or "*" in bucket)) if slash else name.endswith("*")
        return bool(name) and not slash if action in BUCKET_ACTIONS else matches(name, "")
    fields = _VARIABLE.sub("*", arn).split(":", 5)
    if len(fields) < 6:
        return fields[-1].endswith("*") and (len(fields) < 3 or matches(fields[2], "iam"))
    _, _, service, region, account, name = fields
    kind = IAM_ACTIONS.get(action, "role")
    is_reachable = action == ASSUME_ROLE or not scope.owner or matches(account, scope.owner)
    if not (matches(service, "iam") and matches(region, "") and (is_reachable or (account, kind) == ("aws", "policy"))):
        return False
    head, star, _ = name.partition("/")[0].partition("*")
    return matches(f"{head}*", kind) if star else "/" in name and matches(head, kind)


def _covers(pattern: str, action: str, bucket: str) -> bool:
    """Returns whether a pattern matches every resource that a request for the action can have."""
    if not bucket:
        return pattern == "*"
    return (
        pattern.endswith("*") and matches(pattern, f"{bucket}/")
        if action in OBJECT_ACTIONS
        else matches(pattern, bucket)
    )


def _example(action: str, scope: PolicyScope) -> str:
    if action in OF_BUCKETS:
        return f"{S3_ARN}{scope.bucket or 'BUCKET'}{'/*' if action in OBJECT_ACTIONS else ''}"
    kind = "role" if action == ASSUME_ROLE else IAM_ACTIONS.get(action)
    return f"arn:aws:iam::{scope.owner}:{kind}/*" if kind else "*"


def _arn(pattern: str) -> str:
    """Returns the ARN of a pattern, which bucket policies and session policies keep as `bucket/key`."""
    return pattern if pattern == "*" or pattern.startswith("arn:") else S3_ARN + pattern


# Principals and conditions


def _of_principals(statement: PolicyStatement, governed: Sequence[str], scope: PolicyScope) -> Iterator[str]:
    if statement.is_for_others:
        if "*" in statement.principals:
            yield "its NotPrincipal exempts every caller."
        return
    for text in statement.unmatched:
        yield (
            f"no caller is the principal {text[:128]}. Name an account, a user or a role; temporary credentials match "
            "their role, or else their user."
        )
    for name in sorted(statement.principals - {"*"}) if scope.actions is OF_TRUST else ():
        account, is_provider, provider = name.partition(_PROVIDER_MARK)
        action = ASSUME_ROLE_WITH_WEB_IDENTITY if is_provider else ASSUME_ROLE
        if action not in governed:
            yield f"its principal {name[:128]} assumes a role with {action}, which is not among its actions."
        if is_provider and not (account == f"arn:aws:iam::{scope.owner}" and _may_be_provider(provider.lower(), scope)):
            yield f"{name[:128]} cannot be an OpenID Connect provider of this account."


def _of_condition(
    statement: PolicyStatement, condition: PolicyCondition, governed: Sequence[str], scope: PolicyScope
) -> Iterator[str]:
    if not condition.needs_value:
        return
    yield from _of_key(statement, condition.key, governed, scope)
    for wanted in condition.wanted if condition.fixes_value else ():
        names = variables(wanted) if isinstance(wanted, str) else frozenset()
        for name in sorted(names):
            yield from _of_key(statement, name, governed, scope)
        possible, single = POSSIBLE_VALUES.get(condition.key, ()), replace(condition, wanted=(wanted,), each="any")
        if condition.key == "s3:x-amz-storage-class":
            possible = tuple(sorted({*possible, *scope.classes}))
        if possible and not names and not single.holds({condition.key: possible}.__getitem__):
            yield f"{condition.key} is one of {', '.join(possible)}, and none of these matches {str(wanted)[:64]!r}."
        wrong, form = _WRONG_FORMS.get(condition.key, ("", ""))
        if wrong and isinstance(wanted, str) and re.match(wrong, wanted, re.IGNORECASE):
            yield f"{condition.key} never matches {wanted[:64]!r}. Its value is {form}."
        if condition.key == "aws:principalarn" and ":assumed-role/" in str(wanted):
            yield f"a session has the ARN of its role, and not {str(wanted)[:128]}. Name the role instead."


def _of_admin_conditions(statement: PolicyStatement, scope: PolicyScope) -> Iterator[str]:
    """Checks the conditions of a Deny that concerns only the admin API, unless none of its routes exists here."""
    patterns = () if statement.actions.is_inverted else statement.actions.patterns
    served = sorted(each for each in SERVED_ADMIN_ACTIONS if any(matches(one, each.lower()) for one in patterns))
    for condition in statement.conditions if served else ():
        yield from _of_condition(statement, condition, served, scope)


def _of_key(statement: PolicyStatement, key: str, governed: Sequence[str], scope: PolicyScope) -> Iterator[str]:
    """Finds a condition key or a variable that no request for the statement's actions has."""
    if not is_other_key(key):
        if not any(applies_to(key, action) for action in governed):
            yield f"no request for its actions has the key {key[:64]} here."
    elif scope.actions is OF_TRUST:
        named = {name.partition(_PROVIDER_MARK)[2].lower() for name in statement.principals if _PROVIDER_MARK in name}
        providers = (key[:at] for at, character in enumerate(key[:512]) if character == ":")
        is_for_all = "*" in statement.principals and ASSUME_ROLE_WITH_WEB_IDENTITY in governed
        if not any(each in named or (is_for_all and _may_be_provider(each, scope)) for each in providers):
            yield f"{key[:128]} is not a claim of a provider that it names. Write PROVIDER:CLAIM."
    elif not any(pattern.startswith(key.partition(":")[0] + ":") for pattern in statement.actions.patterns):
        provider, _, claim = key.rpartition(":")
        if claim not in SESSION_CLAIMS or not _may_be_provider(provider, scope):
            yield (
                f"no request has the key {key[:128]}. A session has the claims {', '.join(SESSION_CLAIMS)} of a "
                "configured OpenID Connect issuer, as in login.example.com:sub."
            )


def _may_be_provider(name: str, scope: PolicyScope) -> bool:
    """A provider's name is its issuer's URL without the scheme."""
    return any(mark in name for mark in ".:/") if scope.providers is None else name in scope.providers
