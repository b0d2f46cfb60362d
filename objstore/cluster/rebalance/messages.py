"""The JSON messages between a command and the coordinator's agent: changes, plans and refusals.

Both ends validate what they receive. This module does no I/O.
"""

import json
import math
from typing import Any

from objstore.cluster.rebalance.changes import Change, InvalidChange, from_json, to_json
from objstore.cluster.rebalance.coordinator import ForeignRing, VersionConflict
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.plan import ChangePlan, DriveUsage, InvalidPlan, plan_from_json
from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.errors import DomainError

_ENTRIES_MAX = 100_000
_REASONS_MAX = 1000


class CoordinatorRefused(DomainError):
    """The coordinator refused a request. The message is meant for the user."""


def encode_request(change: Change, usage: DriveUsage | None, expected_version: int | None = None) -> bytes:
    """Returns the body that requests a plan or, with `expected_version`, its application."""
    message: dict[str, Any] = {"change": to_json(change), "usage": usage_to_json(usage or DriveUsage())}
    if expected_version is not None:
        message["version"] = expected_version
    return json.dumps(message).encode()


def usage_to_json(usage: DriveUsage) -> dict[str, Any]:
    """Returns the usage as JSON values."""
    return {
        "partition_bytes": dict(usage.partition_bytes),
        "room": [[*place, room] for place, room in usage.room.items()],
    }


def usage_of(fields: Fields) -> DriveUsage:
    """Raises BadFields."""
    sizes = fields.object("partition_bytes")
    partition_bytes = {name: sizes.number(name) for name in sizes.names(_ENTRIES_MAX)}
    room = fields.plain().get("room")
    if not isinstance(room, list) or len(room) > _ENTRIES_MAX:
        raise BadFields(f"usage: room: expected a list of at most {_ENTRIES_MAX} entries")
    return DriveUsage(partition_bytes, dict(map(_free_space, room)))


def change_of(fields: Fields) -> tuple[Change, DriveUsage]:
    """Raises BadFields."""
    try:
        return from_json(fields.plain().get("change")), usage_of(fields.object("usage"))
    except InvalidChange as error:
        raise BadFields(str(error)) from None


def plan_of(body: bytes) -> ChangePlan:
    """Raises BadFields."""
    try:
        return plan_from_json(Fields.parse(body, "plan").plain())
    except InvalidPlan as error:
        raise BadFields(str(error)) from None


def encode_refusal(error: DomainError | ChangeRefused) -> bytes:
    """Encodes an error of the coordinator as a response body.

    The class names ChangeRefused and ForeignRing are part of the wire format.
    """
    message: dict[str, Any] = {"error": str(error)}
    if isinstance(error, VersionConflict):
        message |= {"expected": error.expected, "found": error.found}
    elif isinstance(error, ChangeRefused | ForeignRing):
        message |= {"kind": type(error).__name__, "reasons": list(error.reasons)}
    return json.dumps(message).encode()


def decode_refusal(body: bytes) -> Exception:
    """Decodes the output of encode_refusal() into a VersionConflict, ChangeRefused, ForeignRing or
    CoordinatorRefused."""
    try:
        fields = Fields.parse(body, "response")
        if "expected" in fields:
            return VersionConflict(fields.number("expected"), fields.number("found"))
        reasons = fields.plain().get("reasons")
        if isinstance(reasons, list) and len(reasons) <= _REASONS_MAX:
            texts = [reason for reason in reasons if isinstance(reason, str) and reason.isprintable()]
            return ForeignRing(texts) if fields.text("kind") == ForeignRing.__name__ else ChangeRefused(*texts)
        return CoordinatorRefused(fields.text("error", 4096))
    except BadFields:
        return CoordinatorRefused("the ring coordinator refused the request, and its response could not be parsed")


def _free_space(entry: object) -> tuple[tuple[str, int, str], int]:
    match entry:
        case [str() as ip, int() as port, str() as device, int() | float() as room] if math.isfinite(room):
            return (ip, port, device), int(room)
    raise BadFields("usage: room: expected entries of ip, port, device and bytes")
