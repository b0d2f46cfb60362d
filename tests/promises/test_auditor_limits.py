"""The CPU limit that earlier releases wrote for the auditors yields to verify_days, and an operator's own does not."""

import time

import pytest

from objstore.admin.node.daemons import plans
from objstore.backend.daemon.audit_record import verification_of
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import scan_servers
from tests.promises import directories, everything, features
from tests.support.cluster import Cluster, objstore, until

AUDITORS = ("account-auditor", "container-auditor", "object-auditor")
NAMES = ("3fabf591", "7cdda70f-erasure-coded", "e876efb6-features", "99938818-features")


def limits(root):
    """Returns the limit of each auditor of each node, and whether it is strict."""
    found = (plan for server in scan_servers(ClusterDirectory(root)) for plan in plans([server], AUDITORS))
    return {(plan.name, plan.settings.cpu_percent, plan.settings.is_strict("cpu_percent")) for plan in found}


@pytest.mark.long_except(NAMES[-1])
@pytest.mark.parametrize("name", NAMES)
def test_the_generated_limit_yields_and_one_from_config_set_is_strict_until_it_is_unset(name, tmp_path):
    root = directories.unpack(name, tmp_path)
    generated = {(auditor, 0.02, False) for auditor in AUDITORS}
    assert limits(root) == generated
    assert objstore("config", "set", root, "object-auditor.cpu_percent", "0.5")[0] == 0
    assert limits(root) == generated - {("object-auditor", 0.02, False)} | {("object-auditor", 0.5, True)}
    assert objstore("config", "unset", root, "object-auditor.cpu_percent")[0] == 0
    assert limits(root) == generated


@pytest.mark.long
@pytest.mark.cluster
def test_a_directory_of_the_last_release_gets_verified_without_a_change_of_its_files(tmp_path, directory_ports):
    cluster = Cluster(directories.unpack(NAMES[-1], tmp_path))
    # With a pass every second, the other daemons would leave the auditors little time on a busy machine.
    for kind, section, key, _ in (*everything.SETTINGS, *features.SETTINGS):
        if key.endswith("interval"):
            cluster.configure(section, key, 60, kind=kind)
    files = {path: path.read_text() for path in cluster.directory.etc.glob("n*/*-server.conf")}
    with cluster:
        assert {path: path.read_text() for path in files} == files
    for kind in ("account", "container", "object"):
        cluster.configure(f"{kind}-auditor", "verify_days", 60 / 86_400, kind=kind)
        cluster.configure(f"{kind}-auditor", "interval", 5, kind=kind)
    with cluster:
        drives = [cluster.device_path(node) for node in cluster.nodes]
        until(lambda: all(verification_of(each, time.time()).age_s for each in drives), "all data is verified", 300)
        until(lambda: "Verified: all data" in objstore("status", cluster.directory.root)[1], "status says so")
