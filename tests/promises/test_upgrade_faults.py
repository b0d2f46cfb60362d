"""The upgrade while drives or members are absent, fail or return."""

import time
from dataclasses import replace

import pytest

from objstore.cluster.local.identity import drive_problem, inspecting_guards
from objstore.cluster.local.upgrade_record import BLOCK_CHECKSUMS, KeptBucket, UpgradeRecord, change_record, read_record
from objstore.core.upgrade_steps import ALL_STEPS, MACHINE_STEPS, UpgradeStep
from objstore.migrate.upgrade import background, buckets, local, procedure
from objstore.migrate.upgrade.machine import Machine, UpgradeRefused
from objstore.migrate.upgrade.members import ClusterState, MemberState
from objstore.migrate.upgrade.procedure import Upgrade, UpgradeProgress
from objstore.ring.identity import format_mark
from tests.promises import releases
from tests.promises.test_upgrade_command import UNCHANGED, WITH_FEATURES, run
from tests.promises.upgraded import fingerprints, forget_copying, stored_cluster
from tests.support.cluster import objstore, until

pytestmark = pytest.mark.cluster


def with_machine_steps(cluster):
    """Returns the upgrade of a store that was interrupted before the steps of the cluster."""
    upgrade = Upgrade(Machine.of(cluster.directory), UpgradeProgress(lambda text: None), waits=False)
    upgrade.prepare()
    upgrade.convert_machine()
    return upgrade


def test_a_store_whose_drives_are_not_mounted_is_refused(tmp_path, directory_ports):
    cluster = stored_cluster(releases.OLDEST, tmp_path)
    for node in cluster.nodes:
        cluster.device_path(node).rename(tmp_path / node)
    before = fingerprints(cluster.directory.root)
    code, output = run(cluster)
    assert code == 78 and "cannot find all buckets" in output and UNCHANGED in output
    assert fingerprints(cluster.directory.root) == before
    code, output, _ = objstore("upgrade", cluster.directory.root, "--dry-run")
    assert code == 78 and "cannot find all buckets" in output


def test_a_resumed_upgrade_waits_for_drives_that_are_not_mounted(tmp_path, directory_ports):
    cluster = stored_cluster(releases.OLDEST, tmp_path)
    local.change_settings(machine := Machine.of(cluster.directory))
    for node in cluster.nodes:
        cluster.device_path(node).rename(tmp_path / node)
    cluster.start_unready()
    try:
        until(lambda: "waiting for n1/d1" in cluster.output() or machine.steps == ALL_STEPS, "it waits or ends")
        assert machine.steps <= {*MACHINE_STEPS, UpgradeStep.REPLICAS}
    finally:
        cluster.close()


def test_a_drive_that_is_mounted_late_does_not_end_the_upgrade_of_separate_services(tmp_path, directory_ports):
    cluster = stored_cluster(releases.OLDEST, tmp_path)
    upgrade = with_machine_steps(cluster)
    change_record(upgrade.machine.etc, lambda record: replace(record, converts=False))
    (cluster.device_path("n1") / "identity" / format_mark.NAME).unlink()
    code, output, _ = objstore("upgrade", "--conf", cluster.directory.etc)
    assert code == 3 and "repeat this command" in output and not upgrade.machine.old_drives()


def test_a_node_that_was_excluded_while_it_was_cut_off_does_not_end(tmp_path, directory_ports, monkeypatch):
    upgrade = with_machine_steps(stored_cluster(releases.OLDEST, tmp_path))
    states = {
        "n1": MemberState(ALL_STEPS, UpgradeRecord(without=("n3",), converts=True)),
        "n3": MemberState(MACHINE_STEPS, read_record(upgrade.machine.etc)),
    }
    monkeypatch.setattr(procedure, "cluster_state", lambda machine: ClusterState("n3", states, {}))
    with pytest.raises(UpgradeRefused, match="n3 has been excluded"):
        upgrade.convert_cluster()
    with pytest.raises(UpgradeRefused, match="must not return"):
        upgrade.convert_machine()


def test_a_drive_that_responds_but_cannot_list_its_containers_is_named(tmp_path, directory_ports, monkeypatch):
    upgrade = with_machine_steps(stored_cluster(releases.OLDEST, tmp_path))
    monkeypatch.setattr(buckets, "silent_drives", lambda machine, ignored: {})
    monkeypatch.setattr("objstore.admin.check.drives._RETRY_PAUSES_S", ())
    with pytest.raises(UpgradeRefused, match="the conversion needs n1/d1"):
        upgrade.convert_cluster()


def test_audits_count_although_the_clock_was_fast_during_the_upgrade(tmp_path, monkeypatch):
    directory = stored_cluster(releases.OLDEST, tmp_path).directory
    change_record(directory.etc, lambda _: UpgradeRecord(int(time.time()) + 86_400, background=(BLOCK_CHECKSUMS,)))
    pauses = iter(range(3))
    monkeypatch.setattr(background.green, "sleep", lambda seconds: next(pauses))
    monkeypatch.setattr(background, "_are_audited", lambda servers, since_s: since_s <= time.time())
    background._follow(directory, ())
    assert not read_record(directory.etc).background


@pytest.mark.long
def test_a_key_that_only_an_interrupted_attempt_has_kept_is_not_reported(tmp_path, directory_ports):
    cluster = stored_cluster(releases.OLDEST, tmp_path)
    kept = (KeptBucket("AUTH_admin", "enabled", 1, "a", "A version is lost."),)
    change_record(with_machine_steps(cluster).machine.etc, lambda record: replace(record, kept=kept))
    code, output = run(cluster)
    assert code == 0 and "could not convert" not in output


@pytest.mark.long
def test_a_drive_that_was_left_out_after_it_got_its_mark_is_not_used(tmp_path, directory_ports):
    cluster = stored_cluster(WITH_FEATURES, tmp_path)
    forget_copying(cluster)
    machine = with_machine_steps(cluster).machine
    cluster.device_path("n4").rename(tmp_path / "absent")
    code, output = run(cluster, "--without", "n4/d1")
    assert code == 0, output
    (tmp_path / "absent").rename(cluster.device_path("n4"))
    guards = inspecting_guards(each for each in machine.servers if each.node == "n4")
    assert "has missed the upgrade" in drive_problem(guards, "d1")
