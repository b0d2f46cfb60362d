"""The JSON form of the console API's errors, from which a remote command reconstructs the original exception.

    {"error": "the rings are at version 3, …", "kind": "overtaken", "expected": 2, "found": 3}

An error that carries only a message has no kind.
"""

from collections.abc import Mapping
from typing import Any

from objstore.admin.drive_changes import WrongZone
from objstore.admin.nodes import SingleHostCluster
from objstore.admin.rings import UnknownNode
from objstore.admin.users.user_file import UserError
from objstore.cluster.rebalance.coordinator import VersionConflict
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.strict_json import Fields
from objstore.core.errors import DomainError

_TEXT_MAX = 65_536
_REASONS_MAX = 1000
_BY_TEXT: Mapping[str, type[UserError | UnknownNode | WrongZone | SingleHostCluster]] = {
    "user": UserError,
    "unknown-node": UnknownNode,
    "zone": WrongZone,
    "one-machine": SingleHostCluster,
}


class ConsoleRefusal(DomainError):
    """An error from the console that commands do not handle specially. `status` is the HTTP status of the response."""

    def __init__(self, text: str, status: int) -> None:
        super().__init__(text)
        self.status = status


def refusal_to_json(error: Exception) -> dict[str, Any]:
    """Returns the JSON form of an error."""
    body: dict[str, Any] = {"error": str(error)}
    if isinstance(error, VersionConflict):
        return {**body, "kind": "overtaken", "expected": error.expected, "found": error.found}
    if isinstance(error, ChangeRefused):
        return {**body, "kind": "refused", "reasons": [{"text": reason} for reason in error.reasons]}
    kind = next((name for name, known in _BY_TEXT.items() if isinstance(error, known)), "")
    return {**body, "kind": kind} if kind else body


def refusal_from_json(answer: Fields, status: int) -> Exception:
    """Reconstructs the error from its JSON form. Raises BadFields if the response is not such a form."""
    # The text will be printed as one line on a terminal.
    text = "".join(each if each.isprintable() else " " for each in answer.long_text("error", _TEXT_MAX))
    kind = answer.text("kind") if "kind" in answer else ""
    if kind == "overtaken":
        return VersionConflict(answer.number("expected"), answer.number("found"))
    if kind == "refused":
        return ChangeRefused(*(each.text("text", _TEXT_MAX) for each in answer.objects("reasons", _REASONS_MAX)))
    return _BY_TEXT[kind](text) if kind in _BY_TEXT else ConsoleRefusal(text, status)
