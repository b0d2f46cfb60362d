"""Removes the source's users from ACLs and policies, because their names may belong to other people here.

The result treats a local namesake like any other user: a name grants nothing, and exempts nobody from a Deny. A name
that only restricts its bearer stays.
"""

from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from typing import Any

from objstore.migrate.importing.s3.restrictions import items_of, statements_in, with_statements
from objstore.proxy.authz.policy.condition_keys import PRINCIPAL_TAG
from objstore.proxy.authz.policy.document import ANONYMOUS
from objstore.proxy.authz.policy.wildcards import variables
from objstore.proxy.authz.swift_acl import LISTINGS, REFERRER

_NAMING_KEYS = ("aws:principalaccount", "aws:principalarn", "aws:userid", "aws:username", PRINCIPAL_TAG)
_NAMING_KINDS = ("AWS", "CanonicalUser")
_EVERYONE = "*"
_ADVICE = "; add --identities yes if the source's names mean the same people here"


@dataclass(frozen=True, slots=True)
class SourceUsers:
    """What the operator has said about the source's users. By default, whatever is left out is a problem.

    are_the_same: Their names mean the same people here, so nothing is left out.
    notice: Receives the reports instead, if the operator expects them.
    """

    are_the_same: bool = False
    notice: Callable[[str], None] | None = None

    def acl(self, text: str) -> tuple[str, list[str]]:
        """Returns the Swift ACL to store, and the entries that it lacks."""
        entries = [each.strip() for each in text.split(",") if each.strip()]
        named = [each for each in entries if not (self.are_the_same or each.startswith(REFERRER) or each == LISTINGS)]
        return ",".join(each for each in entries if each not in named) if named else text, named

    def policy(self, text: str) -> tuple[str, list[str]]:
        """Returns the bucket policy to store, and the names that it lacks. Raises ClientError."""
        if self.are_the_same:
            return text, []
        named: list[str] = []
        kept = [found for each in statements_in(text) if (found := _without_names(each, named))]
        return with_statements(text, kept) if named else text, list(dict.fromkeys(named))

    def reasons(self, bucket: str, setting: str, named: Sequence[str]) -> list[str]:
        """Reports what acl() or policy() has left out, and returns the report if it is a problem."""
        if not named:
            return []
        text = f"setting {setting}: grants and exceptions for users of the source are left out: {', '.join(named)}"
        if self.notice is None:
            return [text + _ADVICE]
        self.notice(f"{bucket}: {text}")
        return []


def _without_names(statement: Mapping[str, Any], named: list[str]) -> dict[str, Any] | None:
    """Returns a statement without the names that favour their bearers, or None if it is an Allow only for them."""
    result, allows = dict(statement), statement.get("Effect") == "Allow"

    def rest(values: Any, is_name: Callable[[str], bool]) -> Any:
        """Returns the values that are no names, or None if only names were among them."""
        found = [each for each in items_of(values) if isinstance(each, str) and is_name(each)]
        named.extend(found)
        return ([each for each in items_of(values) if each not in found] or None) if found else values

    # A match favours the caller in the plain elements of an Allow, and in the negated ones of a Deny.
    principal, resource = ("Principal", "Resource") if allows else ("NotPrincipal", "NotResource")
    emptied = []
    if isinstance(given := result.get(principal), dict):
        kinds = {kind: rest(each, _EVERYONE.__ne__) if kind in _NAMING_KINDS else each for kind, each in given.items()}
        result[principal] = {kind: each for kind, each in kinds.items() if each is not None}
        emptied += [] if result[principal] else [principal]
    if resource in result:
        result[resource] = rest(result[resource], _has_name_variable)
        emptied += [] if result[resource] else [resource]
    is_possible = not emptied
    if isinstance(conditions := result.pop("Condition", None), dict):
        conditions = deepcopy(conditions)
        for operator, tests in list(conditions.items()):
            if isinstance(tests, dict) and operator.lower() != "null" and ("not" in operator.lower()) != allows:
                for key in list(tests):
                    tests[key] = rest(tests[key], _is_name if _is_naming(key) else _has_name_variable)
                    if tests[key] is None:
                        is_possible = False
                        del tests[key]
                if not tests:
                    del conditions[operator]
    if allows and not is_possible:
        return None
    for name in emptied:
        del result[name]
        result[name.removeprefix("Not")] = _EVERYONE
    return result | ({"Condition": conditions} if conditions else {})


def _is_naming(key: str) -> bool:
    return key.lower().startswith(_NAMING_KEYS)


def _is_name(value: str) -> bool:
    return value not in (_EVERYONE, ANONYMOUS)


def _has_name_variable(value: str) -> bool:
    return any(map(_is_naming, variables(value)))
