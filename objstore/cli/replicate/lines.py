"""The text that `objstore replicate` prints. A status is the JSON form of a DestinationStatus."""

import time

from objstore.admin.buckets.replication import JsonObject
from objstore.core.bucket_replication.rules import BucketChange, ChangeKind, ReplicationRule
from objstore.core.sizes import describe_size


def rule_line(rule: ReplicationRule) -> str:
    conditions = [f"prefix {rule.prefix!r}"] * bool(rule.prefix) + [f"tag {key}={value}" for key, value in rule.tags]
    copied = {
        "existing objects": rule.copies_existing,
        "delete markers": rule.copies(BucketChange(ChangeKind.MARKER, "", 0)),
        "permanent deletions": rule.copies_deletions,
    }
    details = [f"{'with' if is_copied else 'without'} {name}" for name, is_copied in copied.items()]
    details += [f"as {rule.storage_class}"] * bool(rule.storage_class) + [f"priority {rule.priority or 0}"]
    state = "" if rule.is_enabled else " (disabled)"
    return f"{rule.id}{state}: {', '.join(conditions) or 'all objects'} to {rule.destination}; {', '.join(details)}"


def has_problem(status: JsonObject) -> bool:
    return bool(status["error"] or status["failed_count"])


def status_lines(status: JsonObject) -> list[str]:
    point_s, others_s, failed_count = status["recovery_point_s"], status["others_point_s"], status["failed_count"]
    summary = "there is no recovery point yet"
    if point_s is not None:
        summary = f"everything acknowledged before {_clock(point_s)} is at the target"
    lines = []
    if status["is_paused"]:
        lines.append("paused, because its rules are disabled")
    if status["error"]:
        lines.append(f"stopped: {status['error']}")
    if not status["has_daemon"]:
        lines.append("no node has reported on it recently")
    if status["copying"]:
        lines.append(f"the {status['copying']} is running")
    if status["pending_count"]:
        size = describe_size(status["pending_bytes"])
        lines.append(f"pending: {status['pending_count']} ({size}), for up to {status['behind_s']:.0f} s")
    if failed_count:
        others = "" if others_s is None else f"; all other changes before {_clock(others_s)} are there"
        lines.append(f"failed, and being retried: {failed_count} ({describe_size(status['failed_bytes'])}){others}")
        failures = [f"{_version(each['key'], each['version_id'])}: {each['reason']}" for each in status["failures"]]
        lines += _first(failures, failed_count)
    return [f"{status['destination']}: {summary}", *(f"  {line}" for line in lines)]


def comparison_lines(status: JsonObject, field: str) -> list[str]:
    """Describes the resync (`repair`) or the `verification` that has ended."""
    found = status[field]
    missing_count = found["missing_count"]
    size = f" ({describe_size(found['missing_bytes'])})" if missing_count else ""
    result = f"{'missing before the resync' if field == 'repair' else 'missing'}: {missing_count}{size}"
    lines = [f"{status['destination']}: versions compared: {found['checked_count']}; {result}"]
    if field != "repair":
        lines += _first([_version(*each) for each in found["missing"]], missing_count)
    if found.get("expired_count"):
        lines.append(f"  absent, but old enough for the target's own lifecycle rules: {found['expired_count']}")
    if found["extra_count"]:
        lines.append(f"  keys that exist only at the target, and stay there: {found['extra_count']}")
    return lines + (status_lines(status) if field == "repair" else [])


def _first(lines: list[str], count: int) -> list[str]:
    return [f"  {line}" for line in lines] + [f"  and {count - len(lines)} more"] * (count > len(lines))


def _version(key: str, version_id: str) -> str:
    return key if version_id in ("", "null") else f"{key} (version {version_id})"


def _clock(at_s: float) -> str:
    """Formats a local time, rounded down, with its date unless that is today's."""
    moment = time.localtime(at_s)
    return time.strftime("%H:%M:%S %Z" if moment[:3] == time.localtime()[:3] else "%Y-%m-%d %H:%M:%S %Z", moment)
