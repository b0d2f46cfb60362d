"""The result of a check, as JSON values. See doc/formats/check.md."""

import json
from collections import Counter
from collections.abc import Iterator
from typing import Any

from objstore.admin.check.context import CheckContext
from objstore.admin.check.findings import CheckVerdict, FindingSeverity
from objstore.admin.check.space import TITLES, SpaceUse
from objstore.admin.check.spool import CheckSpool
from objstore.core.names import SYSTEM_ACCOUNT

BUCKETS_SHOWN = 100
_DAMAGED_NAMES = f"""
SELECT count(*) FROM (
    SELECT DISTINCT account, bucket, key FROM findings
    WHERE severity = '{FindingSeverity.DAMAGED}' AND NOT is_repaired)"""
_COUNTS = ("buckets", "databases", "rows", "objects", "copies", "read_objects", "read_bytes", "opaque")


def summary_of(context: CheckContext) -> dict[str, Any]:
    """Returns all of the report but its findings, of which there may be millions."""
    spool, state, options = context.spool, context.state, context.options
    query = "SELECT severity, kind, count(*), sum(is_repaired) FROM findings GROUP BY 1, 2 ORDER BY 1, 2"
    kinds = [dict(zip(("severity", "kind", "count", "repaired"), row, strict=True)) for row in spool.rows(query)]
    left = {each["severity"] for each in kinds if each["count"] > each["repaired"]}
    if state.silent:
        verdict = CheckVerdict.INCOMPLETE
    elif FindingSeverity.DAMAGED in left:
        verdict = CheckVerdict.DAMAGED
    else:
        verdict = CheckVerdict.DEGRADED if FindingSeverity.DEGRADED in left else CheckVerdict.OK
    return {
        "verdict": verdict.value,
        "started_s": state.started_s,
        "finished_s": context.clock.now().seconds,
        "bucket": options.bucket or None,
        "read_percent": round(options.read_share * 100, 6),
        "repair": options.repairs,
        "checked": {"drives": len(set(state.mounts.values()))} | {name: state.counts.get(name, 0) for name in _COUNTS},
        "silent": [{"drive": label, "reason": reason} for label, reason in sorted(state.silent.items())],
        "problems": kinds,
        "damaged": spool.value(_DAMAGED_NAMES),
        "repairable": spool.value("SELECT count(*) FROM findings WHERE is_repairable AND NOT is_repaired"),
        "acceptable": spool.value("SELECT count(*) FROM losses"),
        **_space(context),
    }


def findings_in(spool: CheckSpool) -> Iterator[dict[str, Any]]:
    """Yields the findings, the most severe first and then by their names. The severities sort in that order."""
    query = "SELECT json FROM findings ORDER BY severity, is_repaired, account, bucket, key, version_id, json"
    return (json.loads(text) for (text,) in spool.rows(query))


def _space(context: CheckContext) -> dict[str, Any]:
    spool = context.spool
    spool.run(
        "UPDATE objects SET use = ? WHERE hash IN (SELECT hash FROM queued) AND use = ?",
        SpaceUse.COMPACTION,
        SpaceUse.UNEXPLAINED,
    )
    # The log and its records are measured at different times. A check of one bucket does not measure the log.
    used = Counter({key: max(0, size) for key, size in context.state.used_bytes.items()})
    counts = Counter[str]()
    for use, count, size in spool.rows("SELECT use, count(*), sum(used_bytes) FROM objects GROUP BY use"):
        counts[SpaceUse(use).key] = count
        used[SpaceUse(use).key] += size
    columns = ", ".join(f"total(used_bytes * (use = {use:d}))" for use in TITLES)
    query = f"SELECT bucket, sum(used_bytes), {columns} FROM objects WHERE bucket NOT LIKE ? GROUP BY 1"
    query += " ORDER BY 2 DESC, 1 LIMIT ?"
    buckets = [
        dict(zip(("account", "bucket"), name.split("/", 1), strict=True))
        | {"bytes": total, "space": {use.key: int(size) for use, size in zip(TITLES, sizes, strict=True) if size}}
        for name, total, *sizes in spool.rows(query, f"{SYSTEM_ACCOUNT}%", BUCKETS_SHOWN)
    ]
    space = [
        {"use": use.key, "title": title, "bytes": used[use.key], "objects": counts[use.key]}
        for use, title in TITLES.items()
    ]
    return {"space": space, "buckets": buckets}
