"""Rewrites MinIO's policies so that they have the same effect here, where AWS's rules apply. The module is pure.

The functions take parsed JSON. They raise the usual errors of Python for a value of the wrong type.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from fnmatch import fnmatchcase
from itertools import pairwise
from typing import Any

from objstore.authz.policy.actions import BUCKET_ACTIONS
from objstore.authz.policy.minio_actions import MINIO_ACTIONS

PolicyJson = dict[str, Any]
_ALL_KEYS = re.compile(r"(arn:aws:s3:::[^/]+)/\*")
_ANONYMOUS = {"aws:PrincipalType": ["Anonymous"]}
_ALSO_COVERED = {
    "s3:GetObject": "s3:GetObjectVersion",
    "s3:GetObjectVersion": "s3:GetObject",
    "s3:DeleteObject": "s3:DeleteObjectVersion",
    "s3:GetObjectTagging": "s3:GetObjectVersionTagging",
    "s3:PutObjectTagging": "s3:PutObjectVersionTagging",
    "s3:DeleteObjectTagging": "s3:DeleteObjectVersionTagging",
    "s3:ListBucket": "s3:ListBucketVersions",
}
"""On MinIO, an action also decides the requests for which AWS has a second one."""
_OF_BUCKETS = BUCKET_ACTIONS | {name for name, action in MINIO_ACTIONS.items() if action in BUCKET_ACTIONS}
_LISTS = ("Action", "NotAction", "Resource", "NotResource")


def identity_policy(content: Mapping[str, Any]) -> PolicyJson:
    """Returns a policy with the same effect, in a form that does not depend on the order in which MinIO lists sets."""
    statements = [_sorted(_with_versions(_with_buckets(each))) for each in _items(content.get("Statement"))]
    return {**content, "Version": content.get("Version") or "2012-10-17", "Statement": statements}


def with_supplements(content: Mapping[str, Any]) -> PolicyJson:
    """Like identity_policy(), but a statement stays as it is written, and is followed by its wider form.

    without_supplements() can then show a client its own policy. A statement with NotAction or NotResource is replaced,
    because it becomes narrower.
    """
    statements = []
    for statement in _items(content.get("Statement")):
        supplement = _supplement(statement)
        if supplement is None:
            statements.append(statement)
        elif "NotAction" in statement or "NotResource" in statement:
            statements.append({**statement, **supplement})
        else:
            statements += [statement, supplement]
    return {**content, "Statement": statements}


def without_supplements(statements: list[PolicyJson]) -> list[PolicyJson]:
    return statements[:1] + [each for before, each in pairwise(statements) if each != _supplement(before)]


def _supplement(statement: Mapping[str, Any]) -> PolicyJson | None:
    """Returns the statement with its effect on MinIO and without its Sid, or None if it has that effect already."""
    rewritten = _sorted(_with_versions(_with_buckets(statement)))
    return (
        None if rewritten == _sorted(statement) else {name: each for name, each in rewritten.items() if name != "Sid"}
    )


def bucket_policy(content: Mapping[str, Any]) -> tuple[PolicyJson, list[str]]:
    """Returns a policy with the same effect, and the principals that were left out because they had none.

    MinIO applies a bucket policy only to anonymous requests. A named principal would gain or lose rights here, and a
    Deny for everyone would lock the applications out. Without a Deny, a key gains only what it could do unsigned.
    """
    statements, named = [], set[str]()
    for statement in map(_with_buckets, _items(content.get("Statement"))):
        # Old versions do not become public, and tools still recognize the policies that they have written.
        statement = _sorted(statement if statement.get("Effect") == "Allow" else _with_versions(statement))
        given = statement.get("Principal")
        principals = _items(given.get("AWS") if isinstance(given, dict) else given)
        if any(not each.strip("*") for each in principals):
            statements.append({**statement, "Principal": {"AWS": ["*"]}})
        else:
            named.update(principals)
    if has_denial({"Statement": statements}):
        statements = [_for_anonymous(each) for each in statements]
    return {**content, "Version": content.get("Version") or "2012-10-17", "Statement": statements}, sorted(named)


def has_denial(content: Mapping[str, Any]) -> bool:
    return any(each.get("Effect") != "Allow" for each in _items(content.get("Statement")))


def effect_of(content: Mapping[str, Any]) -> list[PolicyJson]:
    """Returns a value that is equal for two spellings of a policy."""
    statements = []
    for given in _items(content.get("Statement")):
        statement = {name: value for name, value in _sorted(given).items() if value and name != "Sid"}
        is_admin = all(each.startswith(("admin:", "kms:")) for each in statement.get("Action", ["*"]))
        if is_admin and statement.get("Resource") == ["arn:aws:s3:::*"]:
            del statement["Resource"]
        statements.append(statement)
    return statements


def _with_buckets(statement: Mapping[str, Any]) -> PolicyJson:
    """Adds the bucket to a resource BUCKET/*, which on MinIO also covers actions such as s3:ListBucket."""
    is_for_buckets = any(_covers(statement.get("Action"), action) for action in _OF_BUCKETS)
    result = dict(statement)
    for name in ("Resource", "NotResource") if is_for_buckets or "NotAction" in statement else ():
        if resources := _items(statement.get(name)):
            result[name] = [*resources, *(found[1] for found in map(_ALL_KEYS.fullmatch, resources) if found)]
    return result


def _with_versions(statement: Mapping[str, Any]) -> PolicyJson:
    result = dict(statement)
    for name in statement.keys() & {"Action", "NotAction"}:
        given = statement[name]
        added = [other for one, other in _ALSO_COVERED.items() if _covers(given, one) and not _covers(given, other)]
        result[name] = [*_items(given), *added]
    return result


def _covers(patterns: Any, action: str) -> bool:
    return any(fnmatchcase(action.lower(), each.lower()) for each in _items(patterns))


def _for_anonymous(statement: PolicyJson) -> PolicyJson:
    conditions = dict(statement.get("Condition") or {})
    operator = "StringEqualsIgnoreCase" if "aws:principaltype" in str(conditions).lower() else "StringEquals"
    return {**statement, "Condition": conditions | {operator: conditions.get(operator, {}) | _ANONYMOUS}}


def _sorted(statement: Mapping[str, Any]) -> PolicyJson:
    result = {name: sorted(set(_items(value))) if name in _LISTS else value for name, value in statement.items()}
    if conditions := statement.get("Condition"):
        result["Condition"] = {
            operator: {key: sorted(_items(values), key=str) for key, values in sorted(tests.items())}
            for operator, tests in sorted(conditions.items())
        }
    return result


def _items(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [] if value is None else [value]
