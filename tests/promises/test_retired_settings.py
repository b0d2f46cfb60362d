"""The upgrade removes the settings that only earlier releases have, and says what that means."""

import time
from dataclasses import replace

import pytest

from objstore.admin.configuration.node_files import NodeFiles
from objstore.cluster.configuration import record as config_record
from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.local.identity import drive_problem, inspecting_guards
from objstore.cluster.local.upgrade_record import BLOCK_CHECKSUMS, DATABASE_CHECKSUMS, read_record
from objstore.core.upgrade_steps import ALL_STEPS, RETIRED_KEYS
from objstore.migrate.upgrade import checks, local
from objstore.migrate.upgrade.machine import Machine, refuse_exemptions
from objstore.ring.identity import format_mark
from objstore.runtime.config.cluster import PACKED_MODULE
from objstore.runtime.process.supervisor import CannotStart
from tests.promises.upgraded import fingerprints
from tests.support.cluster import Cluster, objstore

FORMAT_ENTRY = "objstore.stored_format"


@pytest.fixture
def cluster(tmp_path):
    return Cluster(tmp_path / "cluster", nodes=1, replicas=1).init()


def with_lines(cluster, lines, *, is_upgraded=False):
    """Gives a new store the swift.conf of an earlier release, or that of a store which lacks only the cleanup."""
    file = cluster.directory.swift_conf
    text = file.read_text()
    text = text.replace("cleanup, ", "") if is_upgraded else text.partition("upgrade_steps")[0]
    file.write_text(f"{text}{lines}\n")
    return Machine.of(cluster.directory)


def assert_clean(machine):
    assert not any(key in machine.directory.swift_conf.read_text() for key in RETIRED_KEYS)
    assert objstore("config", "check", machine.directory.root)[0] == 0


@pytest.mark.parametrize("line", ["stored_format = 6", "unauthenticated_hosts = 127.0.0.9"])
def test_a_retired_setting_is_unknown_in_a_new_store(cluster, line):
    file = cluster.directory.swift_conf
    file.write_text(f"{file.read_text()}{line}\n")
    code, _, error = objstore("config", "check", cluster.directory.root)
    assert code == 78 and "a known setting" in error


def test_a_new_store_has_the_lines_that_earlier_releases_refuse(cluster):
    text = cluster.directory.swift_conf.read_text()
    assert f"diskfile_module = {PACKED_MODULE}" in text and "upgrade_steps = " in text


@pytest.mark.parametrize(
    ("lines", "left"),
    [
        ("", (DATABASE_CHECKSUMS, BLOCK_CHECKSUMS)),
        ("stored_format = 5", (DATABASE_CHECKSUMS,)),
        ("stored_format = 6", ()),
    ],
)
def test_the_old_format_decides_which_checksums_are_added(cluster, lines, left):
    machine = with_lines(cluster, lines)
    local.change_settings(machine)
    local.clean_up(machine)
    assert read_record(machine.etc).background == left
    assert_clean(machine)


def test_an_unfinished_change_of_the_engine_ends(cluster):
    machine, file = with_lines(cluster, ""), cluster.directory.swift_conf
    file.write_text(file.read_text().replace(PACKED_MODULE, "egg:objstore#unpacking\nconvert_to = files"))
    local.change_settings(machine)
    assert PACKED_MODULE in file.read_text()
    local.clean_up(machine)
    assert_clean(machine)


def test_the_removal_reaches_the_register_although_the_cleanup_is_interrupted(cluster, monkeypatch):
    machine, directory = with_lines(cluster, "stored_format = 6", is_upgraded=True), cluster.directory
    register = ClusterConfig().changed({FORMAT_ENTRY: "6"}, "root", int(time.time()))
    config_record.write_record(directory, replace(config_record.read_record(directory), config=register))
    with monkeypatch.context() as patch, pytest.raises(ZeroDivisionError):
        patch.setattr(local, "replace_swift_conf", lambda *_: 1 / 0)
        local.clean_up(machine)
    assert objstore("upgrade", directory.root)[0] == 0 and machine.steps == ALL_STEPS
    register = register.merged(config_record.read_record(directory).config)
    assert register.value(FORMAT_ENTRY) is None
    config_record.write_record(directory, config_record.ConfigRecord())  # Like a node that joins.
    assert not NodeFiles(directory).apply(register).problems
    assert_clean(machine)


@pytest.mark.cluster
def test_a_store_that_lacks_only_the_cleanup_starts_by_itself(cluster):
    machine = with_lines(cluster, "stored_format = 6\nunauthenticated_hosts = 127.0.0.9", is_upgraded=True)
    with cluster:
        assert cluster.request("PUT", "/photos")[0] == 201
        assert "the storage servers will refuse 127.0.0.9" in cluster.output()
    assert machine.steps == ALL_STEPS
    assert_clean(machine)


def test_the_dry_run_names_the_hosts_that_lose_their_exemption(cluster):
    with_lines(cluster, "unauthenticated_hosts = 127.0.0.9")
    code, output, _ = objstore("upgrade", cluster.directory.root, "--dry-run")
    assert code == 0 and "the storage servers will refuse 127.0.0.9" in output


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_the_upgrade_is_refused_if_it_would_cut_off_a_server_in_the_rings(cluster, monkeypatch, is_upgraded):
    machine = with_lines(cluster, "unauthenticated_hosts = 127.0.0.8/30", is_upgraded=is_upgraded)
    own = machine.rings()["object"].devices[0]
    monkeypatch.setattr(checks, "_other_devices", lambda _: [replace(own, ip="127.0.0.9", replication_ip="127.0.0.9")])
    before = fingerprints(cluster.directory.root)
    code, output, error = objstore("upgrade", cluster.directory.root, *() if is_upgraded else ("--dry-run",))
    assert code == 78 and "the rings have servers on 127.0.0.9" in output + error
    assert fingerprints(cluster.directory.root) == before


def test_a_separate_server_does_not_ignore_exempt_hosts(cluster):
    machine = with_lines(cluster, "unauthenticated_hosts = 127.0.0.9", is_upgraded=True)
    with pytest.raises(CannotStart, match="objstore upgrade"):
        refuse_exemptions(machine.etc)


def test_a_drive_is_refused_until_it_is_converted(cluster):
    machine, drive = Machine.of(cluster.directory), cluster.device_path("n1")
    (drive / "containers" / "1").mkdir(parents=True)
    (drive / "identity" / format_mark.NAME).unlink(missing_ok=True)
    assert "has not been converted" in drive_problem(inspecting_guards(machine.servers), drive.name)
    assert objstore("upgrade", cluster.directory.root)[0] == 0
    assert not drive_problem(inspecting_guards(machine.servers), drive.name)
