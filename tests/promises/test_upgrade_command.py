"""The upgrade of one machine: its plan, its refusals, its interruptions, and what it cannot convert."""

import json
import os
import pickle
import shutil
import subprocess
import sys
import time
from pathlib import Path
from urllib.parse import unquote

import pytest

from objstore.core.timestamp import Timestamp
from objstore.core.version_names import version_name, versions_container
from objstore.migrate.upgrade import local
from objstore.migrate.upgrade.machine import Machine
from objstore.ring.identity import format_mark
from objstore.runtime.config.cluster import load_cluster
from tests.promises import directories, releases, upgraded
from tests.promises.test_upgrade import installed
from tests.promises.upgraded import fingerprints, status_of, stored_cluster
from tests.support import warm
from tests.support.cluster import PATIENCE_S, Cluster, is_alive, objstore, until

pytestmark = pytest.mark.cluster
WITH_FEATURES = f"{releases.COMMITS['0.4']}-features"
UNCHANGED = "nothing has been changed, so the earlier release can be started again"


def run(cluster, *words):
    """Runs `objstore upgrade` in a process of its own, because it forks. Returns the exit code and the output."""
    file = cluster.directory.root.parent / "upgrade.output"
    with file.open("wb") as output:
        code = warm.start(["upgrade", cluster.directory.root, *words], output.fileno()).wait(5 * PATIENCE_S)
    return code, file.read_text()


def test_a_dry_run_states_the_plan_and_changes_nothing(tmp_path):
    root = directories.unpack(releases.OLDEST, tmp_path)
    before = fingerprints(root, ignored=("log", "cache"))
    code, output, _ = objstore("upgrade", root, "--dry-run")
    assert code == 0 and fingerprints(root, ignored=("log", "cache")) == before
    labels = [line.partition(":")[0] for line in output.splitlines() if not line.startswith(" ")]
    assert labels == ["Steps", "Versions", "Space", "Downtime", "Replicas", "There is no way back"]
    assert "need both replicas in the rings account, container, object, and" in output
    plan = json.loads(objstore("upgrade", root, "--dry-run", "--json")[1])
    assert "AUTH_admin/enabled" in plan["buckets"] and plan["versions"] > 0 and plan["needed_bytes"] > 0


def test_a_long_conversion_is_referred_to_the_online_commands(tmp_path, monkeypatch):
    monkeypatch.setattr("objstore.migrate.upgrade.survey._VERSIONS_PER_S", 0.001)
    output = objstore("upgrade", directories.unpack(releases.OLDEST, tmp_path), "--dry-run")[1]
    assert "over 15 minutes" in output and "objstore bucket convert BUCKET --account ACCOUNT --to native" in output


def test_a_new_store_needs_no_upgrade(tmp_path):
    assert objstore("init", tmp_path / "new")[0] == 0
    for options in ((), ("--dry-run",)):
        assert objstore("upgrade", tmp_path / "new", *options) == (0, "The store has the present format.\n", "")


def test_the_store_of_a_later_release_is_refused(tmp_path):
    assert objstore("init", tmp_path / "new")[0] == 0
    file = tmp_path / "new/etc/swift.conf"
    file.write_text(file.read_text().replace("upgrade_steps = ", "upgrade_steps = later, "))
    code, _, error = objstore("config", "check", tmp_path / "new")
    assert code == 78 and "a later release has upgraded the store" in error


def without_a_drive(cluster):
    cluster.device_path("n2").rename(cluster.directory.root.parent / "absent")


def without_keys(cluster):
    (cluster.directory.etc / "keymaster.conf").unlink()


def without_space(cluster):
    cluster.configure("app:object-server", "fallocate_reserve", "100%", kind="object")


@pytest.mark.long_except("time", "drive")
@pytest.mark.parametrize(
    ("prepare", "options", "cause"),
    [
        pytest.param(None, ("--upgrade-minutes", "0"), "objstore upgrade --cluster", id="time"),
        pytest.param(without_a_drive, (), "--without n2/d1", id="drive"),
        pytest.param(without_keys, (), "keymaster.conf", id="keys"),
        pytest.param(without_space, (), "free beyond its reserve", id="space"),
    ],
)
def test_a_refused_start_changes_nothing(prepare, options, cause, tmp_path, directory_ports):
    cluster = stored_cluster(WITH_FEATURES, tmp_path)
    if prepare:
        prepare(cluster)
    before = fingerprints(cluster.directory.root)
    assert cluster.start_unready(*options).wait(PATIENCE_S) == 78
    assert cause in cluster.output() and UNCHANGED in cluster.output()
    assert fingerprints(cluster.directory.root) == before


def test_a_server_that_runs_separately_refuses_an_old_drive(tmp_path):
    directory = stored_cluster(releases.OLDEST, tmp_path).directory
    for name in ("object-server", "container-replicator"):
        conf = directory.server_conf("n1", name.partition("-")[0])
        program = Path(sys.executable).with_name(f"objstore-{name}")
        done = subprocess.run([program, conf], capture_output=True, text=True, timeout=PATIENCE_S)
        assert done.returncode == 78 and f"objstore upgrade --cluster {directory.root}" in done.stderr


MOMENTS = ("checking", "changing the settings", "converting the drive", "restoring", "converting the versions")


@pytest.mark.long_except(MOMENTS[-1])
@pytest.mark.parametrize("moment", MOMENTS)
def test_a_killed_upgrade_is_resumed(moment, tmp_path, directory_ports):
    cluster = stored_cluster(releases.OLDEST, tmp_path)
    process = cluster.start_unready()
    until(lambda: f"upgrade: {moment}" in cluster.output(), "the step has begun", poll_s=0.002)
    children = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
    process.kill()
    process.wait()
    until(lambda: not any(is_alive(int(pid)) for pid in children), "its processes are gone")
    with cluster:
        upgraded.assert_same_responses(cluster, directories.recorded(releases.OLDEST))
        upgraded.assert_present_format(cluster)
        cluster.assert_no_traceback()


@pytest.mark.long
def test_a_drive_that_was_left_out_never_returns_with_its_data(tmp_path, directory_ports):
    cluster = stored_cluster(WITH_FEATURES, tmp_path)
    upgraded.forget_copying(cluster)
    cluster.device_path("n4").rename(tmp_path / "absent")
    assert run(cluster, "--without", "n4/d9")[0] == 2
    code, output = run(cluster, "--without", "n4/d1", "--without", "n3/d1")
    assert code == 78 and "has no quorum" in output and not load_cluster(cluster.directory.etc).upgrade_steps
    code, output = run(cluster, "--without", "n4/d1")
    assert code == 0, output
    before = fingerprints(tmp_path / "absent")
    (tmp_path / "absent").rename(cluster.device_path("n4"))
    with cluster:
        upgraded.assert_same_responses(cluster, directories.recorded(WITH_FEATURES))
        assert any("has missed the upgrade" in each["text"] for each in status_of(cluster)["reasons"])
    assert fingerprints(cluster.device_path("n4")).items() >= before.items()
    assert format_mark.is_old(cluster.device_path("n4"))


@pytest.mark.long
@pytest.mark.parametrize("is_given_up", [False, True])
def test_a_key_that_cannot_be_converted_stops_nothing_and_is_retried(is_given_up, tmp_path, directory_ports):
    cluster = stored_cluster(releases.OLDEST, tmp_path)
    recorded = directories.recorded(releases.OLDEST)
    target = next(asked.target for asked, reply in recorded if "?version-id=" in asked.target and reply.body)
    _, _, account, bucket, rest = target.split("/", 4)
    key, _, version_id = rest.partition("?version-id=")
    name = version_name(unquote(key), Timestamp.parse(version_id))
    hash_hex = load_cluster(cluster.directory.etc).secrets.hash_path(account, versions_container(bucket), name)
    folders = list(cluster.directory.nodes.glob(f"*/*/objects*/*/*/{hash_hex}"))
    for number, folder in enumerate(folders):
        folder.rename(tmp_path / f"lost-{number}")
    with cluster:
        assert cluster.request("GET", f"/{bucket}/{key}")[0] == 503
        assert cluster.request("PUT", f"/{bucket}/other", b"1")[0] == 201
        (reason,) = (each for each in status_of(cluster)["reasons"] if each["what"] == "unconverted")
        assert repr(unquote(key)) in reason["text"] and "objstore upgrade" in reason["step"]
        assert run(cluster)[0] == 1
        if is_given_up:
            # The drives cannot show that a listed version is lost, so only the check may give it up.
            assert run(cluster, "--give-up", f"{account}/{bucket}/{unquote(key)}", version_id)[0] == 1
            assert run(cluster, "--give-up", f"{account}/no-such-bucket/key", version_id)[0] == 2
            code, output, _ = objstore("check", "--cluster", cluster.directory.root, "--accept-loss", "--yes")
            assert code == 0, output
            code, output = run(cluster)
            assert code == 0, output
            assert cluster.raw_request("GET", target, None, {"X-Auth-Token": cluster.token()})[0] == 404
            assert cluster.request("PUT", f"/{bucket}/{key}", b"1")[0] == 201
        else:
            for number, folder in enumerate(folders):
                shutil.copytree(tmp_path / f"lost-{number}", folder, dirs_exist_ok=True)
            code, output = run(cluster)
            assert code == 0, output
            upgraded.assert_same_responses(cluster, [each for each in recorded if each[0].target == target])
        assert all(each["what"] != "unconverted" for each in status_of(cluster)["reasons"])


@pytest.mark.long
@pytest.mark.parametrize("release", releases.COMMITS)
def test_no_earlier_release_starts_after_the_first_change(release, tmp_path):
    earlier = installed(release, tmp_path, releases.system_python() if release < "0.6" else sys.executable)
    cluster = Cluster(tmp_path / "cluster", nodes=1, replicas=1, program=earlier).init()
    local.change_settings(Machine.of(cluster.directory))
    assert cluster.start_unready().wait(PATIENCE_S) == 78 and "swift.conf" in cluster.output()
    cluster.close()


@pytest.mark.long
def test_a_deletion_that_only_a_handoff_has_is_not_undone(tmp_path, directory_ports):
    cluster = stored_cluster(releases.OLDEST, tmp_path)
    recorded = directories.recorded(releases.OLDEST)
    target = [asked.target for asked, reply in recorded if "/enabled/kept?version-id=" in asked.target][-1]
    name = version_name("kept", Timestamp.parse(target.rpartition("=")[2]))
    hash_hex = load_cluster(cluster.directory.etc).secrets.hash_path("AUTH_admin", versions_container("enabled"), name)
    places = [
        path.relative_to(cluster.directory.nodes) for path in cluster.directory.nodes.glob(f"*/*/*/*/*/{hash_hex}")
    ]
    (handoff,) = {*cluster.nodes} - {place.parts[0] for place in places}
    tombstone = cluster.directory.nodes.joinpath(handoff, *places[0].parts[1:], f"{time.time():016.5f}.ts")
    tombstone.parent.mkdir(parents=True)
    tombstone.touch()
    stored_name = f"/AUTH_admin/{versions_container('enabled')}/{name}"
    os.setxattr(tombstone, "user.swift.metadata", pickle.dumps({"name": stored_name, "X-Timestamp": tombstone.stem}, 2))
    with cluster:
        assert cluster.raw_request("GET", target, None, {"X-Auth-Token": cluster.token()})[0] == 404
