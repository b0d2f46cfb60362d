"""The command `objstore check`: its report, its accounting of space, silent nodes, interruptions and live clusters."""

import json
import os
import random
import threading
from contextlib import closing
from itertools import count
from pathlib import Path

import pytest

from objstore.admin.check import listings, scan
from objstore.admin.check import run as check_run
from objstore.admin.check.directory import CheckDirectory
from objstore.cli.cluster import check as command
from objstore.cluster.recovery.sealed_copy import read_copy
from objstore.core.wire.check import CHECK
from tests.support import small_shards
from tests.support.cluster import objstore, until
from tests.support.healing import asked
from tests.support.planting import BODY, Bucket, Drives, prepared
from tests.support.rounds import Part, Rounds
from tests.support.store_check import check_store, problems_in

pytestmark = pytest.mark.cluster
KIB = 1024


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """A healthy cluster in which each use of space has an object of its own size."""
    with closing(prepared(tmp_path_factory.mktemp("check") / "cluster").start("--no-daemons")) as cluster:
        photos, bin_, files = (
            Bucket(cluster, *each) for each in [("photos", "packed"), ("bin", "packed"), ("f", "files")]
        )
        photos.keep_versions()
        photos.put("a", bytes(400 * KIB))
        photos.snapshot()
        photos.put("a", bytes(200 * KIB))
        photos.put("a", bytes(100 * KIB))
        bin_.command("bucket", "set", "bin", "--trash", "7d")
        bin_.put("b", bytes(800 * KIB))
        bin_.ask("DELETE", "b")
        for number in range(12):
            files.put(f"{number}", b"")
        Bucket(cluster, "open", "packed").upload(completes=False, count=10)
        drives = [cluster.device_path(node) for node in cluster.nodes]
        until(lambda: all(map(read_copy, drives)), "the copies of the configuration take their space")
        yield cluster
        cluster.assert_no_traceback()


def check(cluster, *options):
    code, output, error = objstore("check", cluster.directory.root, *options)
    return code, json.loads(output) if "--json" in options else output, error


def space_of(report):
    return {each["use"]: each["bytes"] for each in report["space"]}


def test_each_use_has_its_bytes_and_the_total_is_that_of_the_drives(cluster):
    code, report, _ = check(cluster, "--json")
    assert (code, report["verdict"], report["findings"], report["checked"]["buckets"]) == (0, "ok", [], 4)
    space = space_of(report)
    # On ext4, each copy of the twelve empty objects takes a block for its attributes.
    spare = {"current": 3 * 12 * 4 * KIB}
    for use, kib in {"snapshots": 400, "old_versions": 200, "current": 100, "trash": 800, "uploads": 50}.items():
        assert 3 * kib * KIB <= space[use] < 3 * kib * KIB + 48 * KIB + spare.get(use, 0), use
    assert space["listings"] > 0 == space["unexplained"] == space["quarantine"]
    assert [each["bucket"] for each in report["buckets"]][:3] == ["bin", "photos", "open"]
    drives = [Path(place.path) for place in Drives(cluster).places()]

    def is_total():  # The cluster's configuration reaches the drives some seconds after the start.
        total = sum(space_of(check(cluster, "--json")[1]).values())
        return total == sum(path.lstat().st_blocks * 512 for top in drives for path in top.rglob("*"))

    until(is_total, "the uses add up to the space of all files", poll_s=1)


@pytest.mark.parametrize(
    "name", ["photos", *(pytest.param(f"{each}/photos", marks=pytest.mark.long) for each in ("AUTH_admin", "admin"))]
)
def test_the_check_of_a_bucket_covers_its_versions_and_nothing_else(cluster, name):
    code, output, _ = check(cluster, "--bucket", name, "--read-data")
    assert code == 0 and "in 1 bucket on 4 drives" in output and "trash" not in output
    assert "Read and verified 2.1 MiB" in output and output.splitlines()[-1].startswith("OK: ")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (("--bucket", "absent"), "no account has such a bucket"),
        pytest.param(("--bucket", "other/photos"), "no account has such a bucket", marks=pytest.mark.long),
        (("--work-dir", "/nonexistent"), "expected an existing directory"),
    ],
)
def test_a_wrong_option_is_refused(cluster, options, message):
    code, _, error = check(cluster, *options)
    assert code == 2 and message in error


@pytest.mark.parametrize("options", [("--read-data-subset", each) for each in ("0", "101%", "nan", "x")])
def test_a_share_must_be_a_percentage(cluster, options, capsys):
    with pytest.raises(SystemExit):
        check(cluster, *options)
    assert "expected a percentage" in capsys.readouterr().err


def test_the_records_of_the_auditors_are_no_stray_files(cluster):
    with Rounds([Part(cluster.directory.root)]) as rounds:
        rounds.run(["account-auditor", "container-auditor", "object-auditor"])
    records = cluster.directory.root.glob("**/auditor_status_cycle.json")
    assert {"accounts", "containers", "objects"} <= {each.parent.name for each in records}
    assert check(cluster, "--json")[1]["findings"] == []


def test_only_one_check_runs_on_a_node(cluster):
    with CheckDirectory.of(cluster.directory).running():
        code, _, error = check(cluster)
    assert code == 4 and "another check" in error


def interrupted_check(cluster, monkeypatch, stride):
    """Returns the report of a check that is interrupted after every so many of its tiny pages."""
    for name, value in {"HOLDINGS_AT_ONCE": 0, "_HOLDINGS_PER_DRIVE_MIN": 10, "OBJECTS_AT_ONCE": 7}.items():
        monkeypatch.setattr(scan, name, value)
    monkeypatch.setattr(scan, "DATABASES_AT_ONCE", 3)
    monkeypatch.setattr(scan, "PAGE_ITEMS_MAX", 60)
    monkeypatch.setattr(listings, "PAGE_ROWS", 5)
    monkeypatch.setattr(check_run, "_COMMIT_S", 0)
    pages = count(1)

    def interrupt(printer, progress):
        is_page = progress.share is not None and progress.title != "comparing the references"
        if is_page and next(pages) % stride == 0:
            raise KeyboardInterrupt

    monkeypatch.setattr(command._ProgressPrinter, "__call__", interrupt)
    errors = []
    while (result := objstore("check", cluster.directory.root, "--json", "--read-data"))[0] == 130:
        errors.append(result[2])
        assert len(errors) < 200
    assert errors and "continuing the interrupted check" in result[2]
    return json.loads(result[1])


@pytest.mark.parametrize("stride", [1, pytest.param(9, marks=pytest.mark.long)])
def test_a_check_with_tiny_pages_that_is_interrupted_again_and_again_has_the_same_result(cluster, monkeypatch, stride):
    def has_same_space():  # The servers create and remove the journals of idle databases at any time.
        _, whole, _ = check(cluster, "--json", "--read-data")
        with monkeypatch.context() as patch:
            report = interrupted_check(cluster, patch, stride)
        assert (report["checked"], report["findings"]) == (whole["checked"], [])
        return report["space"] == whole["space"]

    until(has_same_space, "both checks measure the same space")
    assert not CheckDirectory.of(cluster.directory).spool.exists()


def test_a_request_that_is_no_operation_is_refused(cluster):
    place = Drives(cluster).places()[0]
    assert asked(cluster.directory.etc, place.address, CHECK, f"/{place.device}/0")[0] == 400


@pytest.mark.long
def test_a_subset_reads_a_part_of_the_objects(cluster):
    checked = check(cluster, "--json", "--read-data-subset", "50%")[1]["checked"]
    assert 0 < checked["read_objects"] < checked["objects"]


def test_a_server_that_refuses_the_request_is_silent(cluster, monkeypatch):
    monkeypatch.setattr("objstore.admin.check.drives.CHECK", "UNKNOWN")
    code, output, _ = check(cluster)
    assert code == 4 and "with status 405" in output and output.splitlines()[-1].startswith("INCOMPLETE: ")


def test_a_silent_node_makes_the_check_incomplete_and_causes_no_finding(cluster):
    with cluster.killed("n2"):
        code, report, _ = check(cluster, "--json", "--repair")
    assert (code, report["verdict"], report["findings"], len(report["silent"])) == (4, "incomplete", [], 3)
    assert all(each["drive"].startswith("n2/d1 (127.0.0.1:") for each in report["silent"])


@pytest.mark.long
def test_the_text_names_a_damaged_key_safely(tmp_path):
    with closing(prepared(tmp_path / "cluster").start("--no-daemons")) as cluster:
        bucket, drives = Bucket(cluster, "photos", "packed"), Drives(cluster)
        bucket.put("thin")
        drives.lose(bucket.path("thin"), 1)
        code, output, _ = check(cluster)
        assert code == 3 and "--repair can fix 1 of the findings" in output
        bucket.put("é\x1b[2J")
        drives.lose(bucket.path("é\x1b[2J"))
        code, output, _ = check(cluster, "--repair")
        assert code == 1 and "lost: admin/photos/é\\x1b[2J: it is listed, but no drive has it" in output
        assert "(repaired)" in output and output.splitlines()[-1].startswith("DAMAGED: ")


@pytest.mark.long
def test_writes_splits_a_move_and_a_new_drive_cause_no_false_alarm_and_a_lost_shard_is_found(tmp_path):
    cluster = prepared(tmp_path / "cluster")
    small_shards.configure(cluster, 10)
    cluster.configure("container-mover", "interval", 1, kind="container")
    with closing(cluster.start()):
        plain, versioned = Bucket(cluster, "plain", "packed"), Bucket(cluster, "versioned", "coded")
        versioned.keep_versions()
        for number in range(40):
            plain.put(f"{number:02}")
        versioned.snapshot()
        plain.command(
            "bucket", "move", "plain", "--to", "files", "--no-wait", "-y", "--cluster", cluster.directory.root
        )
        assert objstore("drive", "add", cluster.directory.root, "n1", "d2", "--yes")[0] == 0
        is_over, written, reports = threading.Event(), [], []
        writers = [threading.Thread(target=_write, args=(each, is_over, written)) for each in (plain, versioned)]
        for writer in writers:
            writer.start()
        try:
            # The default time to settle suits a cluster that has its machines to itself.
            def is_enough():
                reports.append(check_store(cluster.directory.etc, settle_s=20, grace_s=3600))
                return len(reports) >= 3 and len(written) >= 40

            until(is_enough, "several checks have run beside many writes", 600)
        finally:
            is_over.set()
            for writer in writers:
                writer.join()
        assert [problem for report in reports for problem in problems_in(report)] == []
        until(lambda: list(cluster.directory.root.glob("**/containers/*/*/*/*_*.db")), "a bucket is split", 120)
        cluster.stop()
        cluster.start("--no-daemons")
        drives = Drives(cluster)
        shards = drives.sql("plain", "SELECT name FROM shard_range WHERE state = 40 AND NOT deleted AND lower = ''")
        drives.lose_database(f"/{shards[0][0]}")
        # A queue that was created just before the stop has not been reported, so its account may not exist yet.
        report = check_store(cluster.directory.etc, grace_s=3600)
        found = {(each["kind"], each["bucket"]) for each in report["findings"]}
        assert {each for each in found if each[0].startswith(("lost", "incomplete"))} == {
            ("incomplete_listing", "plain")
        }
        repaired = check_store(cluster.directory.etc, grace_s=3600, repairs=True)["findings"]
        assert [each["is_repaired"] for each in repaired if each["kind"] == "incomplete_listing"] == [True]


def _write(bucket, is_over, written):
    chance = random.Random(bucket.name)
    actions = (
        lambda key: bucket.put(key, os.urandom(100)),
        lambda key: bucket.put(key, BODY * 300),
        lambda key: bucket.put(key, storage_class="COLD"),
        bucket.upload,
        lambda key: bucket.ask("DELETE", key),
    )
    while not is_over.is_set():
        try:
            written.append(chance.choice(actions)(f"{chance.randrange(30, 50)}"))
        except AssertionError:  # A busy machine may answer with 503.
            continue
