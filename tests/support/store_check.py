"""`objstore check` for the end of a test, on a real cluster or on the simulator's.

    report = check_store(cluster.directory.etc)                     real processes, or `within` a network namespace
    report = process.run(check_simulated, node.swift_dir)           in a Process of tests/sim/host.py
    assert problems_in(report) == []                                nothing is damaged, degraded, unused or silent
    assert data_left(report) == {}                                  after the deletion of everything

The report is that of `objstore check --json`. Nothing is given time to settle, so the writes must have ended, and the
daemons must have delivered them.
"""

import json
import subprocess
import sys
import tempfile
from contextlib import closing
from pathlib import Path

from objstore.admin.check.acceptance import accept_losses, follow_up_options
from objstore.admin.check.options import CheckOptions
from objstore.admin.check.report import findings_in
from objstore.admin.check.run import run_check
from objstore.admin.check.spool import CheckSpool
from objstore.cluster.local.identity import identity_of
from objstore.http.client.peer_identity import calling_as
from objstore.runtime.config.cluster import load_cluster

AT_REST = {"read_share": 1.0, "settle_s": 0.0, "grace_s": 0.0}
"""The options for a cluster without writes in progress."""
_PATIENCE_S = 600


def check_cluster(cluster, options):
    """Runs a whole check with a temporary spool, and returns the report with all its findings."""
    with tempfile.TemporaryDirectory() as directory, closing(CheckSpool.open(Path(directory, "spool.db"))) as spool:
        return run_check(cluster, options, spool) | {"findings": list(findings_in(spool))}


def check_simulated(swift_dir, **options):
    """Returns the report. options: Fields of CheckOptions, which replace those of AT_REST."""
    return check_cluster(load_cluster(Path(swift_dir)), CheckOptions(**{**AT_REST, **options}))


def check_store(swift_dir, within=(), **options):
    """Works like check_simulated(), and proves the cluster's key. within: A command prefix, as for a Cluster."""
    if within:
        words = [*within, sys.executable, "-m", __name__, str(swift_dir), json.dumps(options)]
        done = subprocess.run(words, capture_output=True, text=True, timeout=_PATIENCE_S, cwd=Path(__file__).parents[2])
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)
    with calling_as(identity_of(load_cluster(Path(swift_dir)))):
        return check_simulated(swift_dir, **options)


def accept_all_losses(swift_dir, **options):
    """Works like `objstore check --accept-loss --yes`. Returns the findings of its plan, and the last report."""
    cluster, chosen = load_cluster(Path(swift_dir)), CheckOptions(**{**AT_REST, **options})
    with calling_as(identity_of(cluster)):
        with tempfile.TemporaryDirectory() as folder, closing(CheckSpool.open(Path(folder, "spool.db"))) as spool:
            run_check(cluster, chosen, spool)
            plan = [each for each in findings_in(spool) if each["consequence"]]
            accept_losses(cluster, chosen, spool)
        return plan, check_cluster(cluster, follow_up_options(chosen))


def problems_in(report, ignored=()):
    """Returns a line for each silent drive, and for each finding that is not repaired or of an ignored kind."""
    findings = [each for each in report["findings"] if not each["is_repaired"] and each["kind"] not in ignored]
    return [f"silent: {each['drive']}: {each['reason']}" for each in report["silent"]] + list(map(line_of, findings))


def line_of(finding):
    names = "/".join(finding[name] for name in ("account", "bucket", "key"))
    parts = repr(names), finding["version_id"], finding["item"], finding["detail"], " ".join(finding["drives"])
    return f"{finding['kind']}: {', '.join(filter(None, parts))}"


def data_left(report):
    """Returns the number of stored objects for each use that has any. The system's own documents do not count."""
    return {each["use"]: each["objects"] for each in report["space"] if each["objects"] and each["use"] != "system"}


if __name__ == "__main__":
    print(json.dumps(check_store(sys.argv[1], **json.loads(sys.argv[2]))))
