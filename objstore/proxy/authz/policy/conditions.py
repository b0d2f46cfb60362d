"""The Condition element of a policy statement. The module is pure.

    {"IpAddress": {"aws:SourceIp": ["10.0.0.0/8"]}, "Bool": {"aws:SecureTransport": "true"}}

Every key of every operator must match one of its values. If the request lacks a key, the condition fails, unless the
operator is negated or ends in IfExists. An unknown key or operator is refused when the policy is stored.

An empty value, such as that of the tag `project=`, never works in the caller's favour: for Null it is both present and
absent in a Deny, and neither in an Allow. A policy variable with an empty value matches nothing.

Source: docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_condition_operators.html
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from ipaddress import IPv6Address, ip_address, ip_network
from operator import eq, ge, gt, le, lt
from typing import Any

from objstore.core.encryption import key_name
from objstore.core.errors import BadRequest
from objstore.proxy.authz.policy.condition_keys import (
    COPY_SOURCE,
    EXISTING_TAG,
    KMS_KEY,
    OF_EVERY_ACTION,
    OF_SOME_ACTIONS,
    PRINCIPAL_TAG,
    REQUEST_TAG,
    is_known,
)
from objstore.proxy.authz.policy.wildcards import VariableLookup, matches, resolved, variables

ConditionLookup = Callable[[str], Sequence[str]]
"""Returns a request's values for a lower-case condition key. The result is empty if the request lacks the key."""


class Synonyms(tuple[str, ...]):
    """Several names for the one value of a key. It matches if any of them does. A policy variable has the first."""


CONDITION_HEADERS = frozenset(
    key.removeprefix("s3:") for key in (*OF_EVERY_ACTION, *OF_SOME_ACTIONS) if key.startswith("s3:x-amz-")
)
"""Request headers that are condition keys as well: x-amz-acl is s3:x-amz-acl."""
VARIABLE_KEYS = frozenset(key for key in (*OF_EVERY_ACTION, *OF_SOME_ACTIONS) if not key.startswith("s3:x-amz-")) - {
    REQUEST_TAG,
    EXISTING_TAG,
}
"""The keys that may be used as policy variables."""


def is_variable(name: str) -> bool:
    return name in VARIABLE_KEYS or (name.startswith(PRINCIPAL_TAG) and "," not in name)


@dataclass(frozen=True, slots=True)
class ConditionKeys:
    """The lower-case keys that one kind of policy may use in conditions and as variables."""

    is_key: Callable[[str], bool]
    is_variable: Callable[[str], bool]


OF_S3 = ConditionKeys(is_known, is_variable)
Compare = Callable[[Any, Any], bool]
Read = Callable[[str], Any]
"""Converts a text to the form that Compare takes. Raises ValueError."""


@dataclass(frozen=True, slots=True)
class _Operator:
    """A condition operator. parse converts a request's value once for all values of the policy, or raises
    ValueError."""

    compare: Compare
    read: Read
    is_negated: bool = False
    takes_variables: bool = False
    parse: Read = str


@dataclass(frozen=True, slots=True)
class PolicyCondition:
    """One operator applied to one key. each is 'any' for ForAnyValue, 'all' for ForAllValues, and otherwise ''."""

    operator: _Operator
    key: str
    wanted: tuple[Any, ...]
    each: str
    may_be_absent: bool

    def holds(self, facts: ConditionLookup, in_deny: bool = False) -> bool:
        values = facts(self.key)
        if self.operator is _NULL:
            if values and not any(values):
                return in_deny
            return any(wanted != bool(values) for wanted in self.wanted)
        if not values:
            return self.may_be_absent or self.each == "all" or (self.operator.is_negated and self.each != "any")
        results = [self._is_met(value, facts) for value in values]
        needs_all = self.operator.is_negated if isinstance(values, Synonyms) else self.each == "all"
        return all(results) if needs_all else any(results)

    def _is_met(self, value: str, facts: ConditionLookup) -> bool:
        wanted: Sequence[Any] = self.wanted
        try:
            parsed = self.operator.parse(value)
        except ValueError:
            return self.operator.is_negated
        if self.operator.takes_variables:
            fact, pairs = single_valued(facts), [(parsed, text) for text in wanted]
            if self.key == KMS_KEY:  # A key's name, its alias and its ARN select the same key.
                pairs += [(key_name(parsed), key_name(text)) for text in wanted]
            return any(self.operator.compare(own, (text, fact)) for own, text in pairs) != self.operator.is_negated
        return any(self.operator.compare(parsed, each) for each in wanted) != self.operator.is_negated

    @property
    def fixes_value(self) -> bool:
        """Whether only requests with one of a few known values pass."""
        return not (self.operator.is_negated or self.may_be_absent or self.each == "all" or self.operator is _NULL)

    @property
    def needs_value(self) -> bool:
        """Whether the condition fails for every request that lacks the key."""
        return not self.holds(lambda key: ())


def single_valued(facts: ConditionLookup) -> VariableLookup:
    """Adapts a lookup for policy variables, which resolve only if the key has exactly one non-empty value."""

    def fact(name: str) -> str | None:
        values = facts(name)
        return values[0] if (len(values) == 1 or isinstance(values, Synonyms)) and values[0] else None

    return fact


def read_conditions(content: object, keys: ConditionKeys = OF_S3) -> tuple[PolicyCondition, ...]:
    """Parses the Condition element of a statement. Raises BadRequest."""
    if not isinstance(content, Mapping):
        raise BadRequest("Condition must be an object.")
    return tuple(
        _condition(name, key, values, keys)
        for name, demands in content.items()
        for key, values in _keys_of_operator(name, demands).items()
    )


def _keys_of_operator(name: str, demands: object) -> Mapping[str, object]:
    if not isinstance(demands, Mapping):
        raise BadRequest(f"Condition {name[:64]} must be an object.")
    return demands


def _condition(name: str, key: str, values: object, keys: ConditionKeys) -> PolicyCondition:
    each, colon, bare = name.rpartition(":")
    quantifier = {"": "", "foranyvalue": "any", "forallvalues": "all"}.get(each.lower())
    lower = bare.lower()
    may_be_absent = lower.endswith("ifexists")
    operator = _OPERATORS.get(lower.removesuffix("ifexists"))
    if quantifier is None or operator is None or (operator is _NULL and (may_be_absent or colon)):
        raise BadRequest(f"Invalid Condition type: {name[:64]}")
    known = key.lower()
    _check_key(known, key, keys)
    texts = values if isinstance(values, list) else [values]
    wanted = []
    for value in texts:
        text = str(value).lower() if isinstance(value, bool) else str(value)
        if not isinstance(value, str | int | float):
            raise BadRequest(f"Condition {key[:64]} requires string values.")
        if known == COPY_SOURCE:
            # A policy may write the source with a leading slash. The request's value has none.
            text = text.removeprefix("/")
        try:
            wanted.append(operator.read(text))
        except ValueError:
            raise BadRequest(f"{text[:64]!r} is not a valid value for {name[:64]}.") from None
        if operator.takes_variables:
            check_variables(text, keys)
    return PolicyCondition(operator, known, tuple(wanted), quantifier, may_be_absent)


def _check_key(known: str, shown: str, keys: ConditionKeys) -> None:
    # An earlier release stored header keys without their prefix. Such a policy stays readable, but read_policy()
    # refuses a new one.
    if not keys.is_key(known) and known not in CONDITION_HEADERS:
        raise BadRequest(f"Policy has an invalid or unsupported condition key: {shown[:64]}")


def check_variables(text: str, keys: ConditionKeys) -> None:
    """Raises BadRequest if the text uses a policy variable that no request has."""
    for name in variables(text):
        if not keys.is_variable(name):
            raise BadRequest(f"The policy variable {name[:64]!r} is not supported.")


# Operators


def _string(value: str, wanted: tuple[str, VariableLookup]) -> bool:
    return resolved(*wanted) == value


def _string_ignoring_case(value: str, wanted: tuple[str, VariableLookup]) -> bool:
    """Compares without regard to case. The value is already in lower case."""
    text = resolved(*wanted)
    return text is not None and text.lower() == value


def _like(value: str, wanted: tuple[str, VariableLookup]) -> bool:
    return matches(wanted[0], value, wanted[1])


def _number(text: str) -> float:
    number = float(text)
    if number != number:
        raise ValueError(text)
    return number


def _epoch_seconds(text: str) -> float:
    """Parses an ISO 8601 date or a number of seconds, and returns seconds since 1970."""
    if text.isascii() and text.isdigit():
        return float(text)
    found = datetime.fromisoformat(text.replace("Z", "+00:00"))
    return (found if found.tzinfo else found.replace(tzinfo=UTC)).timestamp()


def _address(text: str) -> Any:
    address = ip_address(text.partition("%")[0])
    return (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address


def _is_in_network(address: Any, network: Any) -> bool:
    return address in network


def _boolean(text: str) -> bool:
    if text.lower() not in ("true", "false"):
        raise ValueError(text)
    return text.lower() == "true"


_NULL = _Operator(eq, _boolean)
_OPERATORS: dict[str, _Operator] = {
    "stringequals": _Operator(_string, str, takes_variables=True),
    "stringnotequals": _Operator(_string, str, is_negated=True, takes_variables=True),
    "stringequalsignorecase": _Operator(_string_ignoring_case, str, takes_variables=True, parse=str.lower),
    "stringnotequalsignorecase": _Operator(
        _string_ignoring_case, str, is_negated=True, takes_variables=True, parse=str.lower
    ),
    "stringlike": _Operator(_like, str, takes_variables=True),
    "stringnotlike": _Operator(_like, str, is_negated=True, takes_variables=True),
    "arnequals": _Operator(_like, str, takes_variables=True),
    "arnlike": _Operator(_like, str, takes_variables=True),
    "arnnotequals": _Operator(_like, str, is_negated=True, takes_variables=True),
    "arnnotlike": _Operator(_like, str, is_negated=True, takes_variables=True),
    "bool": _Operator(eq, _boolean, parse=_boolean),
    "ipaddress": _Operator(_is_in_network, lambda text: ip_network(text, strict=False), parse=_address),
    "notipaddress": _Operator(
        _is_in_network, lambda text: ip_network(text, strict=False), is_negated=True, parse=_address
    ),
    "null": _NULL,
}
for _suffix, _compare, _is_negated in (
    ("equals", eq, False),
    ("notequals", eq, True),
    ("lessthan", lt, False),
    ("lessthanequals", le, False),
    ("greaterthan", gt, False),
    ("greaterthanequals", ge, False),
):
    _OPERATORS[f"numeric{_suffix}"] = _Operator(_compare, _number, _is_negated, parse=_number)
    _OPERATORS[f"date{_suffix}"] = _Operator(_compare, _epoch_seconds, _is_negated, parse=_epoch_seconds)
