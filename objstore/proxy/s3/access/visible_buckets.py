"""Decides which buckets ListBuckets shows with minio_grants, to a caller who lacks s3:ListAllMyBuckets.

A bucket is shown if some listing of it would be allowed. The candidates come from the conditions of the caller's
policies, and each is evaluated like a real request, so that every Deny, boundary and session policy applies.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice, product

from objstore.proxy.authz.bucket_access import bucket_access
from objstore.proxy.authz.evaluation import session_policy_of
from objstore.proxy.authz.policy.conditions import single_valued
from objstore.proxy.authz.policy.document import AccessPolicy, PolicyRequest, PolicyStatement
from objstore.proxy.authz.policy.void_statements import S3_ARN
from objstore.proxy.authz.policy.wildcards import resolved
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.iam.caller import ActionValues, IamCaller
from objstore.runtime.concurrency.time_slice import TimeSlice

_LIST, _LOCATE = "s3:ListBucket", "s3:GetBucketLocation"
_USUAL_VALUES = {"s3:prefix": ("",), "s3:max-keys": ("1",), "s3:delimiter": ("/",)}
_CANDIDATES_MAX = 256
"""The most listings that are evaluated for one bucket, so that a long policy cannot occupy the proxy."""


def is_visible(call: S3Call, caller: IamCaller, bucket: str, turns: TimeSlice) -> bool:
    """Returns whether the caller may locate a bucket of its own account, or list a part of it. Raises S3Error."""
    principal, session_policy = caller.principal, session_policy_of(call.environ)
    assert principal is not None
    for action, values in _requests(caller, session_policy, bucket):
        turns.give()
        asked = caller.request(action, bucket, values)
        statement = principal.decisive(replace(asked, resource=S3_ARN + bucket))
        if statement is None or not statement.allows or not (session_policy is None or session_policy.verdict(asked)):
            continue
        access = bucket_access(call.info(caller.account, bucket).sysmeta, bucket)
        if access is None or access.policy is None or access.policy.verdict(asked) is not False:
            return True
    return False


def _requests(
    caller: IamCaller, session_policy: AccessPolicy | None, bucket: str
) -> Iterator[tuple[str, ActionValues]]:
    """Yields the action and the condition values of each request that could be allowed."""
    yield _LOCATE, {}
    principal, asked = caller.principal, caller.request(_LIST, S3_ARN + bucket, {})
    assert principal is not None
    statements = _concerning(principal.policy, asked)
    if any(each.allows for each in statements):
        statements += _concerning(principal.boundary, asked) + _concerning(principal.key_policy, asked)
        statements += _concerning(session_policy, replace(asked, resource=bucket))
        choices = [_values_of(key, statements, asked) for key in _USUAL_VALUES]
        for values in islice(product(*choices), _CANDIDATES_MAX):
            yield _LIST, dict(zip(_USUAL_VALUES, values, strict=True))


def _concerning(policy: AccessPolicy | None, asked: PolicyRequest) -> list[PolicyStatement]:
    """Returns the statements that apply to a request if their conditions hold."""
    return [] if policy is None else [each for each in policy.statements if replace(each, conditions=()).fits(asked)]


def _values_of(key: str, statements: Sequence[PolicyStatement], asked: PolicyRequest) -> list[tuple[str, ...]]:
    """Returns the values to try for a parameter, beginning with its absence. A pattern matches its own text."""
    conditions = (each for statement in statements for each in statement.conditions if each.key == key)
    patterns = [wanted for each in conditions for wanted in each.wanted if isinstance(wanted, str)]
    texts = (resolved(pattern, single_valued(asked.facts)) for pattern in patterns)
    return [(), *dict.fromkeys((text,) for text in (*_USUAL_VALUES[key], *texts) if text is not None)]
