"""The part of `objstore status` that names the storage engine of each policy and shows an unfinished conversion."""

from collections.abc import Mapping, Sequence
from typing import Any

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.engine_settings import EngineStage
from objstore.cluster.local.engine_state import current_reports
from objstore.config.cluster import load_cluster
from objstore.config.errors import ConfigError
from objstore.core.policy import PACKED_ENGINE
from objstore.core.stored_formats import LATEST_FORMAT
from objstore.runtime.process import control

_EARLIER_FORMATS = {4: ("0.4", "checksums and faster versioning"), 5: ("0.5", "checksums for listings")}
"""The release of each earlier format, and what the latest one adds to it."""


def engine_rows(directory: ClusterDirectory, supervisor: control.Message) -> list[dict[str, Any]]:
    """Returns the engine of each policy on this machine, with the progress of its drives if it is being converted.

    The list is empty if swift.conf cannot be read, which status reports as a separate problem.
    """
    try:
        cluster = load_cluster(directory.etc)
    except ConfigError:
        return []
    policies = cluster.policies
    drives, _ = current_reports(directory, {policy.index: EngineStage.of(policy) for policy in policies}, supervisor)
    return [
        {
            "policy": policy.name,
            "engine": policy.engine,
            "convert_to": policy.convert_to,
            "stored_format": cluster.stored_format,
            "drives": [each.to_json() for each in drives if each.policy == policy.index],
        }
        for policy in policies
    ]


def engine_lines(rows: Sequence[Mapping[str, Any]]) -> list[str]:
    """Formats the result of engine_rows()."""
    named = [(row["policy"], str(EngineStage(row["engine"], row["convert_to"]))) for row in rows]
    texts = {text for _, text in named}
    listed = texts if len(texts) == 1 else [f"{text} for {name}" for name, text in named]
    lines = [f"Engine:   {', '.join(listed)}"] if rows else []
    for row in rows:
        if row["convert_to"]:
            lines.append(f"  {row['policy']}: {progress_text(row['drives'])} on this machine")
            lines += [
                f"    {each['node']}/{each['drive']}: {each['problem']}" for each in row["drives"] if each["problem"]
            ]
            lines.append(
                f"    Complete it with: objstore engine --cluster DIR {row['convert_to']} --policy {row['policy']}"
            )
    # The rows from a console of an earlier release have no format.
    packed = [row for row in rows if row["engine"] == PACKED_ENGINE and not row["convert_to"]]
    stored_format = min((row.get("stored_format", LATEST_FORMAT) for row in packed), default=LATEST_FORMAT)
    if stored_format in _EARLIER_FORMATS:
        release, gain = _EARLIER_FORMATS[stored_format]
        lines.append(f"Format:   that of release {release}; the new format has {gain}")
        command = f"objstore config set --cluster DIR stored_format={LATEST_FORMAT}"
        lines.append(f"  Switch to it: {command}")
    return lines


def progress_text(drives: Sequence[Mapping[str, Any]]) -> str:
    """Summarizes the JSON forms of some DriveReports. A drive's first pass moves the objects, and later ones check."""
    if not drives:
        return "no objects converted yet"
    shares = [1.0 if each["passes"] else each["visited"] / max(1, each["partitions"]) for each in drives]
    places = {(each["node"], each["drive"]) for each in drives}
    busy = {(each["node"], each["drive"]) for each in drives if not each["is_finished"]}
    return (
        f"{sum(each['moved'] for each in drives):,} replicas converted, {int(100 * sum(shares) / len(shares))} % of "
        f"the data visited, {len(places - busy)} of {len(places)} drives finished"
    )
