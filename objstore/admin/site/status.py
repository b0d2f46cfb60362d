"""The state of a pair of sites in words, for `objstore site status`, `objstore status` and the console."""

import time
from typing import Any

from objstore.admin.site.store import SiteReport
from objstore.runtime.config.site import ACTIVE, INVITING, JOINING, LEAVING, PAUSED, STANDBY, SitePairing

LATE_S = 300.0
_ROLES = {
    "": "this cluster has no second site",
    INVITING: "this cluster is waiting for objstore site join",
    JOINING: "this cluster is joining {url}; if that has failed, run: objstore site unpair",
    LEAVING: "this cluster is ending its pairing with {url}",
    ACTIVE: "this site is active, and the other is {url}",
    PAUSED: "this site has paused writes for a switch to {url}",
    STANDBY: "this site is the standby of {url}",
}


def describe(pairing: SitePairing, report: SiteReport) -> dict[str, Any]:
    """Returns the state as JSON values. The recovery point is that of the copy from the active site to the standby."""
    now_s, is_standby = time.time(), pairing.role == STANDBY
    role = "" if pairing.role == INVITING and now_s > pairing.until_s else pairing.role
    summary = {"role": role, "text": _ROLES[role].format(url=pairing.other_url), "at_s": now_s}
    if not pairing.is_paired:
        return summary | {"problems": []}
    point_s, problems = report.received_s if is_standby else report.delivered_s, list(report.problems)
    if point_s is not None and now_s - point_s > LATE_S:
        problems.append(f"the standby is {(now_s - point_s) // 60:.0f} minutes behind")
    if report.at_s and now_s - report.at_s > LATE_S:
        problems.append(f"no node has followed the other site since {moment(report.at_s)}")
    if is_standby and report.other_role == STANDBY:
        problems.append("neither site is active; on one of them, run: objstore site failover")
    behind = list(report.behind)
    if pairing.diverged_s and not is_standby:
        behind.append(f"what the other site accepted after {moment(pairing.diverged_s)} may not have arrived here")
    return summary | {
        "other_url": pairing.other_url,
        "other_role": report.other_role,
        "is_primary": pairing.is_primary,
        "contact_s": report.contact_s,
        "recovery_point_s": point_s,
        "recovery_point": (
            "the first copy is not complete"
            if point_s is None
            else f"everything acknowledged before {moment(point_s)} is at the standby"
        ),
        "behind": behind,
        "problems": problems,
        "notes": [*map(lacking_text, report.lacking), *report.notes],
    }


def lacking_text(safeguard: str) -> str:
    return f"only the other site has {safeguard}"


def moment(seconds: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(seconds))
