"""Parsing and evaluation of bucket policies and session policies. The module is pure.

A policy is JSON of at most 20 KB. A statement applies if it matches the caller, the action, the resource and the
conditions. An applicable Deny always wins. If no statement applies, the ACLs decide.

    {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::test:user/ann"},
     "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}]}

A session policy limits temporary credentials to what it allows. It has no principals, and may name any bucket and
other services.

A principal is an account (arn:aws:iam::test:root, or its id), one of its users (arn:aws:iam::test:user/ann) or roles
(arn:aws:iam::test:role/backup), or `*`.

Source: docs.aws.amazon.com/AmazonS3/latest/userguide/access-policy-language-overview.html
"""

import json
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from ipaddress import IPv4Network, IPv6Network, collapse_addresses
from typing import Any

from objstore.core.errors import BadRequest
from objstore.proxy.authz.namesakes import ID_MARK
from objstore.proxy.authz.operation import KeyCoverage
from objstore.proxy.authz.policy.actions import BUCKET_ACTIONS, OBJECT_ACTIONS
from objstore.proxy.authz.policy.aws_actions import OF_BUCKETS, OF_IDENTITIES, OWN_SERVICES, UNSUPPORTED_ACTIONS
from objstore.proxy.authz.policy.condition_keys import EXISTING_TAG, applies_to, is_identity_key, is_other_key
from objstore.proxy.authz.policy.conditions import (
    OF_S3,
    ConditionKeys,
    ConditionLookup,
    PolicyCondition,
    check_variables,
    is_variable,
    read_conditions,
    single_valued,
)
from objstore.proxy.authz.policy.minio_actions import MINIO_ACTION, minio_actions_in
from objstore.proxy.authz.policy.wildcards import matches, matches_every, matches_some

POLICY_BYTES_MAX = 20_480
_VERSIONS = ("2008-10-17", "2012-10-17")
_ELEMENTS = frozenset({"Version", "Id", "ID", "Statement"})
"""MinIO writes ID for Id."""
_WITHOUT_RESOURCES = ("admin:", "kms:")
"""The services for whose actions MinIO's policies name no resource."""
_SLASHES = re.compile(r"\A([^/]*/)/+")
STATEMENT_FIELDS = frozenset({"Sid", "Effect", "Action", "NotAction", "Resource", "NotResource", "Condition"})
_PRINCIPAL_FIELDS = frozenset({"Principal", "NotPrincipal"})
_IAM_ARN = re.compile(r"arn:aws(?:-[a-z-]+)?:(iam|sts)::([^:]*):(?:(root)|([a-z-]+)/(.+))")
ROLE_MARK = ":role/"
"""What distinguishes a role's name from a user's: the role backup of the account test is `test::role/backup`."""
_S3_ARN = re.compile(r"arn:aws(?:-[a-z-]+)?:s3:[^:]*:[^:]*:(.+)", re.DOTALL)
_ANY_PRINCIPAL = "*"
_UNSUPPORTED = frozenset(action.lower() for action in UNSUPPORTED_ACTIONS)
_OTHER_ARN = re.compile(r"arn:[a-z-]+:(?!s3:)[a-z0-9-]+:")
_ACTION = re.compile(r"\*|[A-Za-z0-9-]+:[A-Za-z0-9*?-]+")
_OF_IDENTITIES = ConditionKeys(is_identity_key, lambda name: is_variable(name) or is_other_key(name))
_ANY_KEYS = ConditionKeys(lambda key: ":" in key, lambda name: ":" in name)
_OF_AWS = re.compile(r"[\w-]+(?:\.[\w-]+)+|arn:[\w-]+:(?:sts::.+|iam::cloudfront:.+|iam::[^:]*:\w+-provider/.+)")
"""Principals that only AWS has: services, single sessions, CloudFront's identities and identity providers."""
_OTHER_PRINCIPAL_TYPES = ("Service", "Federated")
"""AWS's services and identity providers. No caller here is one of them."""
_NOT_IN_A_NAME = re.compile(r"\A\.|[,\s]|\$\{")
"""Matches text that no account or user name contains. The auth filters reserve it, and variables are not expanded."""
_IDENTIFYING_KEYS = frozenset(
    {
        "aws:principalaccount", "aws:principalarn", "aws:principalorgid", "aws:sourceaccount", "aws:sourcearn",
        "aws:sourceip", "aws:sourceowner", "aws:sourcevpc", "aws:sourcevpce", "aws:userid", "aws:username",
        "s3:dataaccesspointaccount", "s3:dataaccesspointarn",
    }
)  # fmt: skip
"""A statement for `*` is not public if it requires fixed values of one of these keys."""
_SHORTEST_PREFIX = {4: 8, 6: 32}
"""The shortest prefix length by IP version. AWS treats a larger network as public, unless its addresses are private."""
_PRIVATE_IPV6 = IPv6Network("fc00::/7")
ANONYMOUS = "anonymous"
"""The value of aws:PrincipalAccount and aws:userid in a request without credentials."""


@dataclass(frozen=True, slots=True)
class PolicyRequest:
    """The request that a policy evaluates.

    names: The caller's account and user (`account:user`). An anonymous client has no names.
    resource: `bucket` or `bucket/key`, or '' for an action that concerns no bucket.
    facts: Returns the values of a condition key.
    is_administrator: Returns whether the caller administers the caller's own account.
    delegating: An account name through which no Allow applies, because identity policies decide for that account.
    alias: The resource under the name of the snapshot that is read, or ''. A Deny that names it applies too.
    drops_slashes: The store drops a key's leading slashes, so a Deny that names a key with them applies too.
    """

    names: frozenset[str]
    action: str
    resource: str
    facts: ConditionLookup
    is_administrator: Callable[[], bool] = lambda: False
    delegating: str = ""
    extent: KeyCoverage = KeyCoverage.OBJECT
    alias: str = ""
    drops_slashes: bool = False


@dataclass(frozen=True, slots=True)
class PolicyPatterns:
    """The patterns of an Action or Resource element. One must match, or none if the element is inverted by Not…."""

    patterns: tuple[str, ...]
    is_inverted: bool


@dataclass(frozen=True, slots=True)
class PolicyStatement:
    """One statement of a policy.

    name: Its Sid, or else its position in the policy.
    principals: The names of the principals, with `*` for all callers.
    is_for_others: Whether the principals come from NotPrincipal.
    actions: The action patterns, in lower case.
    unmatched: The principals, as written, that can match no caller here.
    is_bound: Whether it names IAM users and roles by their IDs only (proxy/authz/policy/bindings.py).
    withheld: The actions of MinIO that a Deny names, or that an Allow excepts (minio_actions.py).
    """

    name: str
    allows: bool
    principals: frozenset[str]
    is_for_others: bool
    actions: PolicyPatterns
    resources: PolicyPatterns
    conditions: tuple[PolicyCondition, ...]
    unmatched: tuple[str, ...] = ()
    is_bound: bool = False
    withheld: frozenset[str] = frozenset()

    def fits(self, asked: PolicyRequest) -> bool:
        if not self._applies_to_caller(asked):
            return False
        action = asked.action.lower()
        is_named = any(matches(pattern, action) for pattern in self.actions.patterns)
        if self.withheld and not is_named:
            is_named = not self.withheld.isdisjoint(asked.facts(MINIO_ACTION))
        if is_named == self.actions.is_inverted:
            return False
        if asked.extent is not KeyCoverage.OBJECT:
            return self._fits_extent(asked)
        lookup, patterns = single_valued(asked.facts), self._resource_patterns(asked)
        matches_resource = any(matches(pattern, asked.resource, lookup) for pattern in patterns)
        if asked.alias and not (matches_resource or self.allows or self.resources.is_inverted):
            matches_resource = any(matches(pattern, asked.alias, lookup) for pattern in patterns)
        return matches_resource != self.resources.is_inverted and all(
            each.holds(asked.facts, not self.allows) for each in self.conditions
        )

    def _resource_patterns(self, asked: PolicyRequest) -> tuple[str, ...]:
        """Only patterns that withhold access lose their slashes, so that no stored policy grants more than before."""
        patterns = self.resources.patterns
        if not asked.drops_slashes or self.allows != self.resources.is_inverted:
            return patterns
        return tuple(_SLASHES.sub(r"\1", each) if "//" in each else each for each in patterns)

    def _fits_extent(self, asked: PolicyRequest) -> bool:
        """Returns whether an Allow applies to all objects that the request may concern, or a Deny to any of them."""
        lookup, resources, patterns = single_valued(asked.facts), self.resources, self._resource_patterns(asked)
        if asked.extent is KeyCoverage.PREFIX:
            match = matches_every if self.allows != resources.is_inverted else matches_some
            is_matched = any(match(each, asked.resource.removesuffix("*"), lookup) for each in patterns)
        else:
            is_matched = any(matches(each, asked.resource, lookup) for each in patterns)
        if is_matched == resources.is_inverted:
            return False
        return all(
            not self.allows
            if each.key.startswith(EXISTING_TAG) and applies_to(each.key, asked.action)
            else each.holds(asked.facts, not self.allows)
            for each in self.conditions
        )

    def _applies_to_caller(self, request: PolicyRequest) -> bool:
        if _ANY_PRINCIPAL in self.principals:
            return not self.is_for_others
        named = self.principals & request.names
        if named and self.is_bound and any(ID_MARK in name for name in request.names):
            named = frozenset(name for name in named if ID_MARK in name or ":" not in name)
        if not self.is_for_others:
            return bool(named) and not (self.allows and named == {request.delegating})
        accounts = {name.partition(":")[0] for name in request.names if ":" in name}
        if not named or named - accounts:
            return not named
        # NotPrincipal names only the caller's account. AWS requires the account beside each exempt user, so it does not
        # exempt the other users. On its own it exempts the root user, for whom the account's administrators stand here.
        has_exempt_users = any(":" in name and name.partition(":")[0] in accounts for name in self.principals)
        return has_exempt_users or not request.is_administrator()

    @property
    def is_public(self) -> bool:
        if not self.allows or _ANY_PRINCIPAL not in self.principals:
            return False
        return not any(each.key in _IDENTIFYING_KEYS and _is_narrow(each) for each in self.conditions)


@dataclass(frozen=True, slots=True)
class AccessPolicy:
    statements: tuple[PolicyStatement, ...]

    def verdict(self, asked: PolicyRequest) -> bool | None:
        """Returns True if the policy allows the request, False if it denies it, and None if no statement applies."""
        decisive = self.decisive(asked)
        return None if decisive is None else decisive.allows

    def decisive(self, asked: PolicyRequest) -> PolicyStatement | None:
        """Returns the first applicable Deny, or else the first applicable Allow, or else None."""
        found = None
        for each in self.statements:
            if (found is None or not each.allows) and each.fits(asked):
                if not each.allows:
                    return each
                found = each
        return found

    @property
    def is_public(self) -> bool:
        """Whether the policy grants public access, as defined in docs.aws.amazon.com/AmazonS3/latest/userguide/
        access-control-block-public-access.html#access-control-block-public-access-policy-status
        """
        return any(each.is_public for each in self.statements)


_ANYTHING = PolicyPatterns(("*",), is_inverted=False)
UNREADABLE = AccessPolicy(
    (PolicyStatement("cannot be read", False, frozenset({_ANY_PRINCIPAL}), False, _ANYTHING, _ANYTHING, ()),)
)
"""The substitute for a stored policy that cannot be parsed. It denies everything, since the original might."""


@lru_cache(maxsize=256)
def stored_policy(text: str, bucket: str) -> AccessPolicy:
    """Parses a stored bucket policy. It may have statements without effect, which earlier releases accepted."""
    try:
        return parse_policy(text, bucket)
    except BadRequest:
        return UNREADABLE


@lru_cache(maxsize=256)
def stored_session_policy(text: str) -> AccessPolicy:
    try:
        return parse_policy(text, None)
    except BadRequest:
        return UNREADABLE


def check_principals(policy: AccessPolicy) -> None:
    """Raises BadRequest for a principal that is invalid on AWS too, such as a group."""
    for text in (text for statement in policy.statements for text in statement.unmatched):
        if _OF_AWS.fullmatch(text) is None:
            raise BadRequest(
                f"Invalid principal in policy: {text[:128]}. A principal here is an account "
                "(arn:aws:iam::ACCOUNT:root), a user (arn:aws:iam::ACCOUNT:user/NAME), a role "
                "(arn:aws:iam::ACCOUNT:role/NAME) or *."
            )


def parse_policy(text: str, bucket: str | None) -> AccessPolicy:
    """Parses a policy. bucket is None for a session policy. Raises BadRequest."""
    return AccessPolicy(tuple(_statement(each, number, bucket) for number, each in enumerate(statements_of(text), 1)))


def statements_of(text: str) -> list[Mapping[str, Any]]:
    """Returns the JSON objects of a policy's statements. Raises BadRequest."""
    try:
        content = json.loads(text, object_pairs_hook=unique_keys)
    except json.JSONDecodeError as error:
        raise BadRequest(f"Policies must be valid JSON: {_syntax_problem(error)}") from None
    except ValueError, RecursionError:
        raise BadRequest("A policy must be a JSON object.") from None
    if not isinstance(content, dict):
        raise BadRequest("A policy must be a JSON object.")
    check_names(content, _ELEMENTS)
    version = content.get("Version", _VERSIONS[0])
    if version not in _VERSIONS:
        raise BadRequest(f"The policy's Version must be {' or '.join(_VERSIONS)}")
    if version != _VERSIONS[1] and "${" in text:
        raise BadRequest(f"Policy variables require Version {_VERSIONS[1]}")
    statements = content.get("Statement")
    found: list[Any] = statements if isinstance(statements, list) else [statements]
    if not found or not all(isinstance(each, dict) for each in found):
        raise BadRequest("Missing required field Statement")
    return found


def _syntax_problem(error: json.JSONDecodeError) -> str:
    """Describes a syntax error and its position."""
    if error.doc.startswith("\ufeff"):
        return "the text begins with a byte order mark; save it as UTF-8 without one"
    return f"{error.msg.removesuffix(' at')} at line {error.lineno}, column {error.colno}"


def unique_keys(pairs: Sequence[tuple[str, Any]]) -> dict[str, Any]:
    """Builds a JSON object and refuses duplicate keys, whose meaning here could differ from the author's intent."""
    found = dict(pairs)
    if len(found) != len(pairs):
        raise BadRequest("An element of the policy is given more than once.")
    return found


def check_names(content: Mapping[str, object], known: frozenset[str]) -> None:
    unknown = sorted(content.keys() - known)
    if unknown:
        raise BadRequest(f"Unknown field {unknown[0][:64]}")


def _statement(content: Mapping[str, Any], number: int, bucket: str | None) -> PolicyStatement:
    sid = content.get("Sid")
    check_names(content, STATEMENT_FIELDS if bucket is None else STATEMENT_FIELDS | _PRINCIPAL_FIELDS)
    effect = content.get("Effect")
    if effect not in ("Allow", "Deny"):
        raise BadRequest(f"Invalid effect: {str(effect)[:64]}")
    is_for_others = bucket is not None and _is_inverted(content, "Principal")
    if is_for_others and effect == "Allow":
        raise BadRequest("Allow with NotPrincipal is not allowed: it would grant access to anonymous clients.")
    actions, resources = actions_of(content), resources_of(content)
    principals, unmatched = principals_of(
        content["NotPrincipal" if is_for_others else "Principal"] if bucket is not None else _ANY_PRINCIPAL
    )
    keys = OF_S3 if bucket is not None else identity_keys(actions)
    patterns = tuple(_resource(arn, bucket, resources, keys) for arn in resources.patterns)
    statement = PolicyStatement(
        sid if isinstance(sid, str) and sid else f"statement {number}",
        effect == "Allow",
        principals,
        is_for_others,
        actions,
        PolicyPatterns(patterns, resources.is_inverted),
        conditions_of(content, keys),
        unmatched,
        withheld=withheld_by(effect == "Allow", actions),
    )
    if bucket is not None:
        _check_actions(statement)
    return statement


def actions_of(content: Mapping[str, Any]) -> PolicyPatterns:
    """Returns a statement's action patterns in lower case. Raises BadRequest."""
    actions = patterns_of(content, "Action")
    for action in actions.patterns:
        if _ACTION.fullmatch(action) is None and not _names_any(action.lower(), OF_IDENTITIES):
            raise BadRequest(f"Policy has invalid action: {action[:64]!r}. Write it as SERVICE:ACTION.")
    return PolicyPatterns(tuple(action.lower() for action in actions.patterns), actions.is_inverted)


def withheld_by(allows: bool, actions: PolicyPatterns) -> frozenset[str]:
    return minio_actions_in(actions.patterns) if allows == actions.is_inverted else frozenset()


def resources_of(content: Mapping[str, Any]) -> PolicyPatterns:
    """Returns a statement's resource patterns as they are written. Raises BadRequest."""
    if content.get("Resource") in (None, []) and "NotResource" not in content:
        actions = actions_of(content)
        if not actions.is_inverted and all(each.startswith(_WITHOUT_RESOURCES) for each in actions.patterns):
            return _ANYTHING
    return patterns_of(content, "Resource")


def identity_keys(actions: PolicyPatterns) -> ConditionKeys:
    """Returns the keys that a statement outside a bucket policy may use.

    A statement whose actions all belong to other services, or to features that this store lacks, may use any.
    """
    is_own = actions.is_inverted or any(
        (each.partition(":")[0] in OWN_SERVICES and each not in _UNSUPPORTED) or _names_any(each, OF_IDENTITIES)
        for each in actions.patterns
    )
    return _OF_IDENTITIES if is_own else _ANY_KEYS


def conditions_of(content: Mapping[str, Any], keys: ConditionKeys) -> tuple[PolicyCondition, ...]:
    """Parses a statement's conditions. Raises BadRequest.

    An Allow outside a bucket policy may require a key that is unknown here, because it then grants nothing.
    """
    given = content.get("Condition", {})
    if keys is _OF_IDENTITIES and content["Effect"] == "Allow":
        found = read_conditions(given, replace(keys, is_key=_ANY_KEYS.is_key))
        if all(keys.is_key(each.key) or each.needs_value for each in found):
            return found
    return read_conditions(given, keys)


def _is_inverted(content: Mapping[str, Any], name: str) -> bool:
    """Returns whether the statement has Not<name> instead of <name>. Raises BadRequest unless it has exactly one."""
    if (name in content) == (f"Not{name}" in content):
        raise BadRequest(f"A statement must have either {name} or Not{name}, but not both.")
    return name not in content


def patterns_of(content: Mapping[str, Any], name: str) -> PolicyPatterns:
    is_inverted = _is_inverted(content, name)
    return PolicyPatterns(texts_of(content[f"Not{name}" if is_inverted else name], name), is_inverted)


def texts_of(content: object, name: str) -> tuple[str, ...]:
    """Returns the strings of an element, which is one string or a list of them. Raises BadRequest."""
    found: list[Any] = content if isinstance(content, list) else [content]
    if not found or not all(isinstance(each, str) and each for each in found):
        raise BadRequest(f"{name} must be a string, or a list of strings")
    return tuple(found)


def principals_of(content: object) -> tuple[frozenset[str], tuple[str, ...]]:
    """Returns the names, and the principals that can match no caller here. Raises BadRequest."""
    if content == _ANY_PRINCIPAL:
        return frozenset({_ANY_PRINCIPAL}), ()
    if not isinstance(content, dict) or not content:
        raise BadRequest("Invalid principal in policy")
    names: set[str] = set()
    unmatched = []
    for kind, values in content.items():
        texts = texts_of(values, "Principal")
        if kind != "AWS" and (_ANY_PRINCIPAL in texts or kind not in ("CanonicalUser", *_OTHER_PRINCIPAL_TYPES)):
            raise BadRequest("Invalid principal in policy")
        for text in texts:
            name = _name_of(text) if kind == "AWS" else text if kind == "CanonicalUser" else None
            if name is not None:
                names.add(name)
            if name is None or _NOT_IN_A_NAME.search(name):
                unmatched.append(text)
    return frozenset(names), tuple(unmatched)


def _name_of(text: str) -> str | None:
    """Returns the auth filters' name for a principal, or None if it can match no caller here."""
    if text == _ANY_PRINCIPAL:
        return text
    found = _IAM_ARN.fullmatch(text)
    if found is None:
        if ":" in text or "*" in text:
            raise BadRequest(f"Invalid principal in policy: {text[:128]}")
        return text
    service, account, root, kind, name = found.groups()
    if "*" in text or not (account or name):
        raise BadRequest(f"Invalid principal in policy: {text[:128]}")
    if root:
        return str(account) if service == "iam" else None
    if kind == "role" and service == "iam" and account:
        return f"{account}:{ROLE_MARK}{name.rpartition('/')[2]}"
    if kind != "user" or service != "iam":
        return None
    return f"{account}:{name}" if account else str(name)


def _resource(arn: str, bucket: str | None, choice: PolicyPatterns, keys: ConditionKeys) -> str:
    """Returns the `bucket/key` pattern of an ARN. Raises BadRequest if it is outside the bucket, if one is given.

    The ARN of another service, which a session policy may have, is returned unchanged.
    """
    if arn == "*" or (bucket is None and _OTHER_ARN.match(arn)):
        return arn
    found = _S3_ARN.fullmatch(arn)
    if found is None:
        raise BadRequest(f"Policy has invalid resource: {arn[:128]}")
    pattern = found[1]
    check_variables(pattern, keys)
    if bucket is not None and not choice.is_inverted and not matches(pattern.partition("/")[0], bucket):
        raise BadRequest(f"Policy has invalid resource: {arn[:128]} is not in the bucket {bucket}")
    return pattern


def _check_actions(statement: PolicyStatement) -> None:
    """Raises BadRequest for an action that is unknown or applies to none of the resources, as AWS does for buckets."""
    usable = OF_BUCKETS
    if not (statement.actions.is_inverted or statement.resources.is_inverted):
        resources = statement.resources.patterns
        usable = frozenset().union(
            OBJECT_ACTIONS if any("/" in each or each.endswith("*") for each in resources) else (),
            BUCKET_ACTIONS if any("/" not in each for each in resources) else (),
        )
    for pattern in dict.fromkeys(statement.actions.patterns):
        if _names_any(pattern, usable):
            continue
        if _names_any(pattern, OF_BUCKETS):
            raise BadRequest(f"This action applies to none of the statement's resources: {pattern[:64]}")
        if not (pattern.startswith("s3:") and _names_any(pattern, UNSUPPORTED_ACTIONS)):
            raise BadRequest(f"Policy has invalid action: {pattern[:64]}")


def _names_any(pattern: str, actions: frozenset[str]) -> bool:
    return any(matches(pattern, action.lower()) for action in actions)


def _is_narrow(condition: PolicyCondition) -> bool:
    """Returns whether a condition admits only a fixed set of callers."""
    if not condition.fixes_value:
        return False
    if condition.key == "aws:sourceip":
        return _are_small_networks(condition.wanted)
    return all(
        isinstance(wanted, str) and wanted.lower() != ANONYMOUS and not any(mark in wanted for mark in ("*", "?", "${"))
        for wanted in condition.wanted
    )


def _are_small_networks(wanted: Sequence[object]) -> bool:
    """Returns whether all networks are small. Adjacent ones are merged, because many small ones can cover the
    internet."""
    version_4 = [each for each in wanted if isinstance(each, IPv4Network)]
    version_6 = [each for each in wanted if isinstance(each, IPv6Network)]
    if len(version_4) + len(version_6) < len(wanted):
        return False
    public_6 = [each for each in version_6 if not each.subnet_of(_PRIVATE_IPV6)]
    joined: list[IPv4Network | IPv6Network] = [*collapse_addresses(version_4), *collapse_addresses(public_6)]
    return all(each.prefixlen >= _SHORTEST_PREFIX[each.version] for each in joined)
