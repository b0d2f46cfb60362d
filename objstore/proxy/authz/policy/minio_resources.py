"""The resource patterns that match here what one pattern matches on MinIO. The module is pure.

MinIO compares a pattern with `bucket/` in a request for a bucket, where AWS compares it with `bucket`. A pattern
without wildcards also matches if it only lacks the final slash. These rules were found by comparing the responses of
both stores (tests/clients/test_minio_resources.py).

    pattern       buckets on MinIO     buckets here
    photos/       photos               none
    *-logs/*      app-logs             none
    *-logs        none                 app-logs
    photos?       photos               photos2

Each function takes and returns whole ARNs. Those of other services have no such differences.
"""

import re

_S3 = "arn:aws:s3:::"
_VARIABLE = re.compile(r"\$\{[^{}]*\}")


def bucket_patterns(arn: str) -> list[str]:
    """Returns the patterns for the buckets that the pattern matches on MinIO. They may match objects too."""
    if not arn.startswith(_S3):
        return []
    shape = _shape(arn)
    head = shape.rstrip("*")
    found = [arn] if "/" not in shape and (head != shape or _is_literal(shape)) else []
    if head.endswith(("/", "?")) and "/" not in head[:-1] and head[:-1] != _S3:
        found.append(arn[: len(head) - 1])
    return found


def matches_buckets_here(arn: str) -> bool:
    return arn.startswith(_S3) and "/" not in _shape(arn)


def object_patterns(arn: str) -> list[str]:
    """Returns patterns that match the same objects as one without a slash, and no bucket."""
    wildcards = re.finditer(r"\*+|\?", _shape(arn))
    return [arn[: each.start()] + ("/" if each[0] == "?" else "*/*") + arn[each.end() :] for each in wildcards]


def adds_no_objects(bucket_pattern: str, arn: str) -> bool:
    """Returns whether one of bucket_patterns(arn) matches only objects that `arn` matches too."""
    shape = _shape(bucket_pattern)
    is_prefix = _is_literal(shape.rstrip("*")) and arn.endswith("*") and arn.rstrip("*") == f"{bucket_pattern}/"
    return _is_literal(shape) or is_prefix


def folder_patterns(arn: str) -> list[str]:
    """Returns the pattern for the key `docs/`, which the pattern for the key `docs` also matches on MinIO."""
    shape = _shape(arn)
    return [f"{arn}/"] if arn.startswith(_S3) and "/" in shape and _is_literal(shape) and shape[-1] != "/" else []


def _shape(arn: str) -> str:
    """Replaces the variables, whose values are literal text, without changing the length."""
    return _VARIABLE.sub(lambda found: "x" * len(found[0]), arn)


def _is_literal(shape: str) -> bool:
    return "*" not in shape and "?" not in shape
