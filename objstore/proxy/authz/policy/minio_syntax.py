"""Rewrites the spellings that MinIO accepts in a user's policy, and AWS does not. The module is pure.

MinIO ignores the case of element names, a Principal, and elements that it does not know. An unknown element that looks
like a misspelled known one is kept here, so that the parser refuses it: its author relies on a restriction.
"""

import json
from collections.abc import Collection, Mapping
from difflib import get_close_matches
from typing import Any

from objstore.core.errors import BadRequest
from objstore.proxy.authz.policy.aws_actions import ASSUME_ROLE_WITH_WEB_IDENTITY
from objstore.proxy.authz.policy.document import STATEMENT_FIELDS, unique_keys

_ELEMENTS = ("Version", "ID", "Statement")
_PRINCIPALS = ("Principal", "NotPrincipal")
_WITHOUT_RESOURCE = ("*", ASSUME_ROLE_WITH_WEB_IDENTITY)
"""The actions for which MinIO needs no resource, besides those of its own services."""


def in_aws_syntax(text: str) -> str:
    """Returns the text itself if nothing needs to change, or if it is not a JSON object. Raises BadRequest."""
    try:
        given = json.loads(text, object_pairs_hook=unique_keys)
    except ValueError, RecursionError:
        return text
    if not isinstance(given, dict):
        return text
    content = _known(given, _ELEMENTS)
    if isinstance(statements := content.get("Statement"), list):
        content["Statement"] = [_statement(each) if isinstance(each, dict) else each for each in statements]
    return text if content == given else json.dumps(content, separators=(",", ":"))


def _statement(given: Mapping[str, Any]) -> dict[str, Any]:
    content = _known(given, (*STATEMENT_FIELDS, *_PRINCIPALS))
    for name in _PRINCIPALS:
        content.pop(name, None)
    for name, opposite in (("NotResource", "Resource"), ("Resource", "NotResource")):
        if content.get(opposite) and content.get(name) in (None, []):
            content.pop(name, None)
    actions = content.get("Action")
    needs_none = all(each in _WITHOUT_RESOURCE for each in (actions if isinstance(actions, list) else [actions]))
    if actions and needs_none and not content.get("Resource") and "NotResource" not in content:
        content["Resource"] = ["*"]
    return content


def _known(given: Mapping[str, Any], names: Collection[str]) -> dict[str, Any]:
    """Returns the elements under their proper names, without comments. Raises BadRequest."""
    proper, content = {name.lower(): name for name in names}, {}
    for name, value in given.items():
        lower = name.lower()
        if lower in proper or isinstance(value, dict) or get_close_matches(lower[:64], proper, 1, 0.75):
            name = name if name == "Id" else proper.get(lower, name)
            if name in content:
                raise BadRequest(f"The element {name[:64]} is given more than once.")
            content[name] = value
    return content
