"""Rewrites MinIO's policies so that they have the same effect here, where AWS's rules apply. The module is pure.

The functions take parsed JSON. They raise the usual errors of Python for a value of the wrong type.
"""

from collections.abc import Iterable, Mapping
from fnmatch import fnmatchcase
from typing import Any

from objstore.proxy.authz.policy import minio_resources
from objstore.proxy.authz.policy.actions import BUCKET_ACTIONS
from objstore.proxy.authz.policy.minio_actions import MINIO_ACTIONS

PolicyJson = dict[str, Any]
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
    statements = [_sorted(_with_versions(each)) for each in _with_resources(_items(content.get("Statement")))]
    return {**content, "Version": content.get("Version") or "2012-10-17", "Statement": statements}


def with_supplements(content: Mapping[str, Any]) -> PolicyJson:
    """Like identity_policy(), but a statement stays as it is written, and is followed by its wider form.

    without_supplements() can then show a client its own policy. A statement that becomes narrower is replaced, as one
    with NotAction or NotResource does.
    """
    statements = []
    for statement in _items(content.get("Statement")):
        main, *extras = _rewritten(statement)
        is_kept = set(_items(statement.get("Resource"))) <= set(main.get("Resource", ()))
        if main == _sorted(statement) or (is_kept and statement.keys().isdisjoint({"NotAction", "NotResource"})):
            statements += [statement, *_supplements(statement)]
        else:
            statements += [main, *extras]
    return {**content, "Statement": statements}


def without_supplements(statements: list[PolicyJson]) -> list[PolicyJson]:
    written: list[PolicyJson] = []
    expected: list[PolicyJson] = []
    for statement in statements:
        if expected[:1] == [statement]:
            del expected[0]
        else:
            written.append(statement)
            expected = _supplements(statement)
    return written


def _supplements(statement: Mapping[str, Any]) -> list[PolicyJson]:
    """Returns the statements without a Sid that give a statement its effect on MinIO, if it lacks that."""
    return [_without(each, "Sid") for each in _rewritten(statement) if each != _sorted(statement)]


def _rewritten(statement: Mapping[str, Any]) -> list[PolicyJson]:
    return [_sorted(_with_versions(each)) for each in _with_resources([statement])]


def bucket_policy(content: Mapping[str, Any]) -> tuple[PolicyJson, list[str]]:
    """Returns a policy with the same effect, and the principals that were left out because they had none.

    MinIO applies a bucket policy only to anonymous requests. A named principal would gain or lose rights here, and a
    Deny for everyone would lock the applications out. Without a Deny, a key gains only what it could do unsigned.
    """
    statements, named = [], set[str]()
    for statement in _with_resources(_items(content.get("Statement"))):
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


def _with_resources(statements: Iterable[Mapping[str, Any]]) -> list[PolicyJson]:
    """Gives the statements the resources that they have on MinIO. Doing that twice changes nothing more."""
    result: list[PolicyJson] = []
    extra: PolicyJson | None = None
    for statement in statements:
        if extra is None or _sorted(statement) != _sorted(extra):
            main, extra = _split(statement)
            result += [main, extra] if extra else [main]
    return result


def _split(statement: Mapping[str, Any]) -> tuple[PolicyJson, PolicyJson | None]:
    """Returns the statement, and one for the actions on buckets whose patterns would match further objects in it.

    An exception cannot be split, so it errs towards less access.
    """
    name = "NotResource" if "NotResource" in statement else "Resource"
    given, is_inverted = _items(statement.get(name)), "NotAction" in statement
    patterns = statement.get("NotAction" if is_inverted else "Action")
    actions = sorted(each for each in _OF_BUCKETS if _covers(patterns, each) != is_inverted)
    is_only_for_buckets = not is_inverted and _OF_BUCKETS.issuperset(_items(patterns))
    # The second statement of an earlier call has each pattern also with a final slash.
    if not given or (is_only_for_buckets and _has_both_forms(given)):
        return dict(statement), None
    resources = [] if is_only_for_buckets else [each for arn in given for each in minio_resources.folder_patterns(arn)]
    pairs = [(each, arn) for arn in given for each in minio_resources.bucket_patterns(arn)] if actions else []
    buckets = {each for each, _ in pairs}
    withholds = name == "NotResource" and statement.get("Effect") == "Allow"
    for arn in given:
        is_too_wide = actions and minio_resources.matches_buckets_here(arn) and arn not in buckets and not withholds
        resources += minio_resources.object_patterns(arn) if is_too_wide else [arn]
    resources += [each for each, arn in pairs if withholds or minio_resources.adds_no_objects(each, arn)]
    main = {**statement, name: resources}
    if name == "NotResource" or not (left := buckets.difference(resources)):
        return main, None
    both_forms = sorted(form for each in left for form in (each, f"{each}/"))
    return main, {**_without(statement, "Sid", "NotAction"), "Action": actions, "Resource": both_forms}


def _has_both_forms(resources: list[str]) -> bool:
    names = {each for each in resources if minio_resources.matches_buckets_here(each)}
    return set(resources) == names | {f"{each}/" for each in names}


def _without(statement: Mapping[str, Any], *names: str) -> PolicyJson:
    return {name: value for name, value in statement.items() if name not in names}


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
