"""The state of the pairing with a second site, which the node's follower leaves in DIR/run (admin/site/follower.py)."""

import json
import time
from typing import Any

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.rules import HealthProblem, site_problem
from objstore.runtime.config.site import SiteFile

SUMMARY_FILE = "site.json"
_STALE_S = 600.0
_PROBLEMS_MAX = 3


def site_summary(directory: ClusterDirectory) -> dict[str, Any] | None:
    """Returns None if the cluster is not paired, or if this node has no proxy."""
    pairing = SiteFile(directory.etc).current()
    if not (pairing.is_paired and directory.has_proxy):
        return None
    try:
        summary: dict[str, Any] = json.loads((directory.run / SUMMARY_FILE).read_bytes())
    except OSError, ValueError:
        return {"role": pairing.role, "text": f"this site is {pairing.role}", "problems": []}
    if time.time() - summary["at_s"] > _STALE_S:
        summary["problems"].insert(0, "this node does not follow the other site")
    return summary


def site_problems(summary: dict[str, Any] | None) -> list[HealthProblem]:
    return [site_problem(text) for text in summary["problems"][:_PROBLEMS_MAX]] if summary else []
