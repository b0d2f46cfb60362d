"""The output of `objstore upgrade --dry-run`."""

import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from objstore.cli.cluster.options import owner_key
from objstore.cluster.directory import ON_DRIVE, ClusterDirectory
from objstore.cluster.health.rules import duration
from objstore.cluster.local.consistency_settings import strong_rings
from objstore.cluster.recovery.drive_places import has_outside_drives, node_places
from objstore.core.sizes import describe_size
from objstore.core.upgrade_steps import LIMIT_MINUTES, UpgradeStep
from objstore.migrate.upgrade import checks
from objstore.migrate.upgrade.checks import listed
from objstore.migrate.upgrade.machine import Machine
from objstore.migrate.upgrade.survey import START_S, survey
from objstore.runtime.config.errors import ConfigError

_STEPS = {
    UpgradeStep.SETTINGS: "select the packed engine in swift.conf, and keep the earlier defaults",
    UpgradeStep.CLEANUP: "remove the settings that this release does not have",
    UpgradeStep.TUNING: "add the settings of a new store that its files lack",
    UpgradeStep.DRIVES: "merge the pending rows, and mark the drives",
    UpgradeStep.REPLICAS: "bring the replicas to their primaries, unless the consistency is strong",
    UpgradeStep.ROWS: "restore missing rows from the drives",
    UpgradeStep.VERSIONS: "copy the versions into the native format",
    UpgradeStep.UPLOADS: "let the open multipart uploads continue with the present protocol",
}
_ONLINE = """\
To copy the versions without downtime, run these with release 0.6 before the upgrade. They need strong consistency:
  objstore engine packed
  objstore config set stored_format=6
  objstore bucket convert BUCKET --account ACCOUNT --to native"""
_MUCH_S = 60.0


def plan_fields(machine: Machine) -> dict[str, Any]:
    """Returns the plan as JSON values. Raises ConfigError, DomainError or OSError."""
    steps = [step for step in UpgradeStep if step not in machine.steps]
    if problems := checks.configuration_problems(machine):
        return {"steps": steps, "problems": problems}
    found, rings = survey(machine), machine.rings()
    strong = strong_rings(machine.directory) if machine.directory else rings.keys() if machine.cluster.is_strong else ()
    unusable = [drive.name for drive in machine.drives if drive not in found.usable]
    if UpgradeStep.SETTINGS in steps:
        problems = [*checks.data_problems(machine, found), *checks.absence_problems(machine, unusable)]
    warnings = [
        *checks.exemption_warnings(machine),
        *(recovery_warnings(machine.directory) if machine.directory else ()),
    ]
    return {
        "steps": steps,
        "problems": problems,
        "warnings": warnings,
        "is_share": bool(checks.other_machines(machine) or len(machine.members.nodes if machine.members else ()) > 1),
        "buckets": sorted(found.buckets),
        "versions": round(found.version_count),
        "version_bytes": round(found.version_bytes),
        "needed_bytes": max(found.needed_bytes.values(), default=0),
        "copying_s": round(found.copying_s),
        "downtime_s": round(START_S + found.downtime_s),
        "unusable": unusable,
        "needing_both_replicas": [name for name, ring in rings.items() if len(ring.rows) == 2 and name not in strong],
    }


def plan_lines(machine: Machine, plan: Mapping[str, Any]) -> Iterator[str]:
    if not plan["steps"]:
        yield "The store has the present format."
    elif "downtime_s" in plan:
        yield from _estimate_lines(machine, plan)
    yield from (f"Refused:  {problem}" for problem in plan["problems"])


def recovery_warnings(directory: ClusterDirectory) -> Iterator[str]:
    """The first step already seals the copies on the drives without root keys that came from variables."""
    with suppress(ConfigError, OSError):  # The checks of the upgrade report these.
        pair = owner_key.stored_pair(directory)
        is_affected = pair is not None and not pair.verifier and not directory.root.name.startswith(ON_DRIVE)
        if is_affected and has_outside_drives(directory, node_places(directory)):
            command = shlex.join(["objstore", "recovery-key", str(directory.root)])
            yield (
                f"once the upgrade has begun, the owner's secret key no longer restores {directory.root} from the "
                f"drives; keep the recovery key, which this command shows: {command}"
            )


def _estimate_lines(machine: Machine, plan: Mapping[str, Any]) -> Iterator[str]:
    buckets, share = plan["buckets"], " (this machine's share; add those of the others)" * plan["is_share"]
    needless = () if buckets or plan["is_share"] else (UpgradeStep.REPLICAS, UpgradeStep.ROWS, UpgradeStep.VERSIONS)
    yield "Steps:"
    yield from (f"  {step:<9} {_STEPS[step]}" for step in plan["steps"] if step not in needless)
    yield "  The auditors add missing checksums afterwards, while the store serves."
    if buckets:
        yield f"Versions: {plan['versions']:,} with {describe_size(plan['version_bytes'])}{share}, in {listed(buckets)}"
    space = f"about {describe_size(plan['needed_bytes'])} on each drive" if plan["needed_bytes"] else "none"
    yield f"Space:    {space}"
    yield f"Downtime: about {duration(plan['downtime_s'])}{share}"
    if machine.directory is not None and plan["downtime_s"] > 60 * LIMIT_MINUTES:
        yield f"  That is over {LIMIT_MINUTES} minutes, so a start does not begin it. Run: {machine.command}"
    if plan["unusable"]:
        yield f"Unusable: {listed(plan['unusable'])}; versions are converted only with all drives, or with --without"
    if rings := plan["needing_both_replicas"]:
        yield (
            f"Replicas: versions and multipart uploads will need both replicas in the rings {', '.join(rings)}, and "
            "get 503 while one is down"
        )
    yield from (f"Warning:  {each}" for each in plan["warnings"])
    if plan["copying_s"] > _MUCH_S:
        yield from _ONLINE.splitlines()
    yield "There is no way back: no earlier release starts on the store afterwards, and Swift must not."
