"""Handlers that plan and apply changes of drives.

The body has the fields of a ChangeRequest. Most changes need only `action`, `node` and `drive`.
"""

import shlex
from collections.abc import Mapping
from dataclasses import asdict
from typing import Any

from objstore.admin import drive_changes, drive_in_place
from objstore.admin.drive_changes import ACTIONS, WEIGHT_MAX, ChangeRequest
from objstore.admin.planned import LocalChange, PlannedChange
from objstore.admin.rings import RingAdmin
from objstore.cluster.rebalance.changes import POWER_MAX, REPLICAS_MAX, address_to_json
from objstore.cluster.rebalance.coordinator import VersionConflict
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.local_drives import PATH_MAX
from objstore.cluster.rebalance.plan import ChangePlan
from objstore.cluster.strict_json import BadFields, Fields
from objstore.console.api.request import AdminRequest

_NAME_MAX = 255
_BYTES_PER_S = 50e6
"""The assumed copy rate of a drive that also serves clients, the same as in `objstore drive`."""


def plan(asked: AdminRequest) -> Mapping[str, Any]:
    """Returns the plan for a change without applying it."""
    rings, request = RingAdmin(asked.directory), _request(asked.fields())
    if drive_in_place.is_in_place(rings, request):
        outcome = drive_in_place.replace_in_place(rings, request, asked.author, is_dry=True)
        texts = ((), (outcome.message,)) if outcome.is_new else ((outcome.message,), ())
        planned = PlannedChange(ChangePlan(rings.planner().version(), (), *texts), rings.nodes)
        words = ["drive", "replace", rings.node(request.node).name, request.drive]
    else:
        change = LocalChange(rings, drive_changes.resolve_change(rings, request), asked.author)
        planned, words = change.plan(), change.wanted.words
    found, (command, action, *rest) = planned.plan, words
    return {
        "version": found.version,
        "refusals": found.refusals,
        "notes": found.notes,
        "moves": found.moves,
        "bytes": found.bytes,
        "steps": found.step_count,
        "is_more": found.is_more,
        "copying_s": round(found.copying_s(_BYTES_PER_S)),
        "drives": [asdict(drive) for drive in drive_changes.drives_of(found, planned.nodes)],
        "command": shlex.join(["objstore", command, action, "--cluster", str(rings.directory.root), *rest]),
        "plan": found.to_json(),
        "nodes": [address_to_json(node) for node in planned.nodes.values()],
    }


def apply(asked: AdminRequest) -> Mapping[str, Any]:
    """Applies a change. `version` is that of the plan shown to the user. Raises VersionConflict if the rings have
    changed since."""
    version = asked.fields().number("version")
    rings, request = RingAdmin(asked.directory), _request(asked.fields())
    if drive_in_place.is_in_place(rings, request):
        outcome = drive_in_place.replace_in_place(rings, request, asked.author, is_dry=False)
        if not outcome.is_new:
            raise ChangeRefused(outcome.message)
        return {"version": version}
    change = LocalChange(rings, drive_changes.resolve_change(rings, request), asked.author)
    if change.wanted.prepare is not None:  # As in the command, only an acceptable plan may touch the new drive.
        found = change.plan().plan
        if found.version != version:
            raise VersionConflict(version, found.version)
        if found.refusals:
            raise ChangeRefused(*found.refusals)
        change.prepare()
    return {"version": change.apply(version)}


def _request(fields: Fields) -> ChangeRequest:
    action = fields.text("action")
    if action not in ACTIONS:
        raise BadFields(f"action: expected {', '.join(ACTIONS[:-1])} or {ACTIONS[-1]}")
    if action == "continue":
        return ChangeRequest(action)
    policy = fields.text("policy", _NAME_MAX) if "policy" in fields else ""
    if action == "replicas":
        return ChangeRequest(action, replicas=fields.number("replicas", 1, REPLICAS_MAX), policy=policy)
    if action == "power":
        return ChangeRequest(action, power=fields.number("power", 1, POWER_MAX), policy=policy)
    return ChangeRequest(
        action,
        fields.text("node", _NAME_MAX),
        "" if action.endswith("-node") else fields.text("drive", PATH_MAX),
        fields.text("by", PATH_MAX) if action == "replace" and "by" in fields else "",
        is_lost="is_lost" in fields and fields.truth("is_lost"),
        may_have_data="may_have_data" in fields and fields.truth("may_have_data"),
        weight=_weight(fields),
        zone=fields.number("zone") if "zone" in fields else None,
        policy=policy,
        second_copy="second_copy" in fields and fields.truth("second_copy"),
        reduce_tolerance="reduce_tolerance" in fields and fields.truth("reduce_tolerance"),
    )


def _weight(fields: Fields) -> float | None:
    weight = fields.plain().get("weight")
    if weight is None:
        return None
    if type(weight) not in (int, float) or not 0 < weight < WEIGHT_MAX:
        raise BadFields("weight: expected a number above 0")
    return float(weight)
