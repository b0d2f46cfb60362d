"""The policy of a POST upload, which states what the holder of a signed form may upload. The module is pure.

    {"expiration": "2030-01-01T00:00:00Z",
     "conditions": [{"bucket": "photos"}, ["starts-with", "$key", "user/"], ["content-length-range", 1, 1048576]]}

Every condition must hold, and every field must be named by a condition. A form therefore cannot add an ACL, a redirect
or metadata that its signer did not allow.

Source: docs.aws.amazon.com/AmazonS3/latest/API/sigv4-HTTPPOSTConstructPolicy.html.
"""

import json
import re
from base64 import b64decode
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NamedTuple

from objstore.proxy.s3.protocol.errors import S3Error

_EXACT, _PREFIX, _RANGE = "eq", "starts-with", "content-length-range"
_NEEDS_NO_CONDITION = frozenset({"awsaccesskeyid", "policy", "signature", "x-amz-signature"})
_CHECKSUM_PREFIX = "x-amz-checksum-"
"""A checksum needs no condition either. The signer rarely knows it, and it can only cause an upload to be refused."""
_is_time = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:?\d\d)", re.ASCII).fullmatch
_STRING_OR_LAST_COMMA = re.compile(r'"(?:[^"\\]|\\.)*+"?|,(?=\s*+[\]}])', re.DOTALL)
_ESCAPE = re.compile(r"\\.", re.DOTALL)
_AWS_ESCAPES = {r"\$": "$", r"\v": r"\u000b"}
_SHOWN_CHARACTERS = 200


class SizeRange(NamedTuple):
    """The allowed sizes of a file in bytes, including both ends."""

    least: int = 0
    most: int = 1 << 63


class FieldCondition(NamedTuple):
    """A condition on the field with this lower-case name. A missing field counts as empty."""

    operator: str
    name: str
    value: str

    def holds(self, given: str) -> bool:
        if self.operator == _EXACT:
            return given == self.value
        if self.name == "content-type" and "," not in self.value:
            # A browser uses the last type of a list, so `image/png,text/html` must not pass as an image.
            return all(each.strip().startswith(self.value) for each in given.split(","))
        return given.startswith(self.value)


@dataclass(frozen=True, slots=True)
class PostPolicy:
    expiration: datetime
    conditions: tuple[FieldCondition, ...]
    sizes: SizeRange

    @classmethod
    def parse(cls, encoded: str) -> PostPolicy:
        """Parses the value of the field `policy`. Raises S3Error."""
        content = _decoded(encoded)
        if not isinstance(content, dict) or content.keys() != {"expiration", "conditions"}:
            raise _invalid('it must be an object with the members "expiration" and "conditions"')
        if not isinstance(content["conditions"], list):
            raise _invalid('"conditions" must be a list')
        conditions: list[FieldCondition] = []
        sizes = SizeRange()
        for item in content["conditions"]:
            if isinstance(item, dict) and item:
                conditions += [_condition([_EXACT, f"${name}", value]) for name, value in item.items()]
            elif isinstance(item, list) and item and str(item[0]).lower() == _RANGE:
                stated = _size_range(item)
                sizes = SizeRange(max(sizes.least, stated.least), min(sizes.most, stated.most))
            else:
                conditions.append(_condition(item))
        return cls(_expiration(content["expiration"]), tuple(conditions), sizes)

    def check(self, fields: Mapping[str, str], now_s: float) -> None:
        """Raises S3Error unless the policy allows a form. The caller checks the size of the file.

        fields: The form's values by lower-case name, including `bucket`.
        """
        if now_s >= self.expiration.timestamp():
            raise _denied(f"Policy expired at {self.expiration.isoformat()}.")
        for condition in self.conditions:
            if not condition.holds(fields.get(condition.name, "")):
                # The value of an exact condition can be a session token or an encryption key.
                is_secret = condition.name.endswith(("-token", "-customer-key"))
                shown = [condition.operator, f"${condition.name}", "..." if is_secret else condition.value]
                raise _denied(f"Policy Condition failed: {_shown(shown)}")
        named = _NEEDS_NO_CONDITION | {condition.name for condition in self.conditions}
        extra = [name for name in fields if name not in named and not name.startswith(_CHECKSUM_PREFIX)]
        if extra:
            raise _denied(f"Extra input fields: {', '.join(extra)[:_SHOWN_CHARACTERS]}. Add a condition for each.")


def _decoded(encoded: str) -> Any:
    """Decodes base64 and JSON. AWS also accepts two further escapes, and its examples end lists with a comma."""

    def standard(match: re.Match[str]) -> str:
        return "" if match[0] == "," else _ESCAPE.sub(lambda escape: _AWS_ESCAPES.get(escape[0], escape[0]), match[0])

    try:
        text = b64decode("".join(encoded.split()), validate=True).decode("utf-8-sig")
        return json.loads(_STRING_OR_LAST_COMMA.sub(standard, text))
    except ValueError, RecursionError:
        raise _invalid("it must be a JSON document in UTF-8, encoded in base64") from None


def _expiration(value: object) -> datetime:
    try:
        if isinstance(value, str) and _is_time(value):
            return datetime.fromisoformat(value)
    except ValueError:
        pass
    raise _invalid(f'"expiration" must be a time such as 2030-01-01T12:00:00Z, not {_shown(value)}')


def _condition(item: object) -> FieldCondition:
    match item:
        case [str(operator), str(name), str() | int() as value] if (
            operator.lower() in (_EXACT, _PREFIX) and name.startswith("$") and not isinstance(value, bool)
        ):
            return FieldCondition(operator.lower(), name[1:].lower(), str(value))
    forms = '{"name": "value"}, ["eq", "$name", "value"] or ["starts-with", "$name", "prefix"]'
    raise _invalid(f"the condition {_shown(item)} must have the form {forms}")


def _size_range(item: list[Any]) -> SizeRange:
    limits = [re.fullmatch(r"([0-9]{1,20})(\.0)?", str(each)) for each in item[1:]]
    sizes = [int(each[1]) for each in limits if each is not None]
    if len(limits) != 2 or len(sizes) != 2 or sizes[0] > sizes[1]:
        raise _invalid(f"{_shown(item)} must give the least and the greatest size in bytes")
    return SizeRange(*sizes)


def _shown(value: object) -> str:
    return json.dumps(value, ensure_ascii=False)[:_SHOWN_CHARACTERS]


def _invalid(problem: str) -> S3Error:
    return S3Error("InvalidPolicyDocument", f"Invalid Policy: {problem}.")


def _denied(problem: str) -> S3Error:
    """The messages begin with AWS's words, because upload libraries search them to recognize an expired form."""
    return S3Error("AccessDenied", f"Invalid according to Policy: {problem}")
