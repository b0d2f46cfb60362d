"""Status and `ready` agree with what clients see, on real clusters."""

import http.client
import json
import os
import shutil
import ssl
import subprocess
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta

import pytest

from objstore.admin.node.drive_keeper import DriveKeeper
from objstore.backend.consistency.sync_state import mark_stale
from objstore.cli.ring_builder.command import main as ring_builder
from objstore.cluster.health import availability
from objstore.cluster.status import late_probes
from objstore.runtime.disk.fs import Fs
from tests.support.certificates import make_authority
from tests.support.cluster import PATIENCE_S, Cluster, objstore, until
from tests.support.health import is_in_sync
from tests.support.machines import Machines
from tests.support.mounts import Mount
from tests.support.packages import programs

pytestmark = pytest.mark.cluster


def status(cluster, *flags):
    code, output, error = objstore("status", cluster.directory.root, *flags)
    return (code, json.loads(output)) if "--json" in flags else (code, output + error)


def reasons(cluster, *flags):
    """Returns the kinds of problem, without those that a busy or full test machine causes."""
    found = status(cluster, "--json", *flags)[1]["reasons"]
    return {each["what"] for each in found if " within " not in each["text"]} - {"near-full"}


def get(cluster, path, context):
    with closing(http.client.HTTPSConnection(*cluster.address, timeout=PATIENCE_S, context=context)) as connection:
        connection.request("GET", path)
        return connection.getresponse().status


def test_a_certificate_is_degraded_before_it_expires_and_an_outage_afterwards(tmp_path):
    def install(path, name, left_h):
        end = datetime.now(UTC) + timedelta(hours=left_h)
        path.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(authority.issue(name, "127.0.0.1", since=end - timedelta(hours=24), until=end), path)

    authority, served, shadowed = make_authority(tmp_path), tmp_path / "served.pem", tmp_path / "certs/old/public.crt"
    trusting, careless = ssl.create_default_context(cafile=authority.ca_file), ssl._create_unverified_context()
    install(served, "localhost", 9)
    install(shadowed, "localhost", -1)
    shutil.copy(shadowed, shadowed.with_name("private.key"))
    with closing(Cluster(tmp_path / "c", nodes=1, replicas=1).init()) as cluster:
        root = cluster.directory.root
        cluster.configure("DEFAULT", "cert_dir", tmp_path / "certs")
        cluster.start("--no-daemons", "--tls-cert", str(served))
        assert reasons(cluster) == set()

        install(served, "localhost", 2)
        until(lambda: reasons(cluster) == {"certificate"}, "the warning")
        assert status(cluster)[0] == 3 and get(cluster, "/health/live", trusting) == 200
        assert objstore("ready", root, "--wait", PATIENCE_S)[0] == 0

        install(served, "localhost", -1)
        until(lambda: reasons(cluster) == {"certificate-rejected"}, "the outage")
        with pytest.raises(ssl.SSLCertVerificationError, match="expired"):
            get(cluster, "/health/live", trusting)
        for code, text in status(cluster), status(cluster, "--all"):
            assert code == 1 and text.startswith("Health: OUTAGE") and "certificate for localhost expired on" in text
        assert objstore("ready", root)[0] == 1
        assert "expired" in objstore("ready", environ={"OBJSTORE_PORT": str(cluster.address[1])})[2]
        assert get(cluster, "/health/live", careless) == 200
        assert objstore("ready", root, "--readable", "--wait", PATIENCE_S)[0] == 0

        cluster.configure("DEFAULT", "monitor_certificate", "no")
        assert reasons(cluster) == set() and objstore("ready", root, "--wait", PATIENCE_S)[0] == 0


@pytest.mark.long
def test_drives_that_refuse_uploads_above_their_reserve_are_an_outage(tmp_path):
    def leave(free_bytes):
        for point in points:
            (point / "filler").write_bytes(b"")
            with open(point / "filler", "wb") as file:
                os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(point).free - free_bytes)

    def upload(size_bytes):
        (tmp_path / "file").write_bytes(os.urandom(size_bytes))
        return objstore("cp", tmp_path / "file", "s3://box/file", "--cluster", cluster.directory.root)

    with ExitStack() as stack:
        points = [stack.enter_context(Mount(tmp_path, tmp_path / name, "tmpfs", 256 << 20)).point for name in "abc"]
        cluster = stack.enter_context(closing(Cluster(tmp_path / "c", nodes=1, options=["--drives", *points])))
        cluster.start("--no-daemons", "--tls-self-signed")
        leave(20 << 20)
        assert upload(5_000_000)[0] == 0
        code, text = status(cluster)
        assert code == 3 and "the fullest drive refuses uploads above about" in text

        leave(5 << 20)
        for size_bytes in 5_000_000, 40_000_000:
            assert "status 507" in upload(size_bytes)[2]
        code, text = status(cluster)
        assert code == 1 and "are refused (507)" in text and "objstore drive add" in text

        leave(20 << 20)
        (tmp_path / "small").mkdir()
        for number in range(60):
            (tmp_path / "small" / str(number)).write_text("x")
        assert objstore("cp", "-r", tmp_path / "small", "s3://box/", "--cluster", cluster.directory.root)[0] == 0
        leave(5 << 20)
        new = stack.enter_context(Mount(tmp_path, tmp_path / "d", "tmpfs", 256 << 20)).point
        assert objstore("drive", "add", cluster.directory.root, "n1", new, "--yes")[0] == 0
        code, text = status(cluster)
        assert code == 1 and "Fix: Wait. Data is moving" in text and "drive add" not in text, text
        assert "when step 1 has been copied" in text


@pytest.mark.long
def test_a_replaced_drive_with_the_only_replicas_is_a_loss_until_it_is_accepted(tmp_path):
    def statuses():
        return {cluster.request("GET", f"/box/{number}")[0] for number in range(40)}

    with ExitStack() as stack:
        points = [stack.enter_context(Mount(tmp_path, tmp_path / name, "tmpfs", 256 << 20)).point for name in "ab"]
        options = ["--drives", *points]
        cluster = stack.enter_context(closing(Cluster(tmp_path / "c", nodes=1, replicas=1, options=options)))
        root = cluster.start().directory.root
        assert cluster.request("PUT", "/box")[0] == 201
        for number in range(40):
            assert cluster.request("PUT", f"/box/{number}", b"x")[0] == 201
        until(lambda: len(list(root.glob("cache/*/votes-*-objects"))) == 2, "the node has records of both drives")
        cluster.stop()
        for each in (replaced := points[1] / "objstore-data").iterdir():
            if each.name.startswith(("objects", "packed")):  # The databases stay, whichever drive has them.
                shutil.rmtree(each)
        mark_stale(Fs(), replaced)
        cluster.start()
        until(lambda: "objstore check" in status(cluster)[1], "the loss is reported")
        assert status(cluster)[0] == 1 and statuses() == {200, 503}
        assert objstore("check", root)[0] == 1 and statuses() == {200, 503}
        assert objstore("check", root, "--accept-loss", "--yes")[0] == 0
        until(lambda: status(cluster)[0] != 1, "the loss is accepted")
        assert statuses() == {200, 404}


@pytest.mark.long
def test_a_drive_that_is_removed_from_the_rings_by_hand_is_a_loss_too(tmp_path):
    def statuses():
        return {cluster.request("GET", f"/box/{number}")[0] for number in range(40)}

    points = [tmp_path / name for name in "abc"]
    for point in points:
        point.mkdir()
    with Cluster(tmp_path / "cluster", nodes=1, replicas=1, options=["--drives", *points]) as cluster:
        root, builder = cluster.directory.root, str(cluster.directory.etc / "object.builder")
        assert cluster.request("PUT", "/box")[0] == 201
        for number in range(40):
            assert cluster.request("PUT", f"/box/{number}", b"x")[0] == 201
        until(lambda: len(list(root.glob("cache/*/votes-*-objects"))) == 3, "the node has records of all drives")
        cluster.stop()
        for each in (points[0] / "objstore-data").iterdir():
            if each.name.startswith(("objects", "packed")):  # The databases stay in their rings.
                shutil.rmtree(each)
        assert ring_builder([builder, "remove", "d0"]) == 0
        ring_builder([builder, "rebalance"])
        cluster.start()
        assert 404 not in statuses()
        until(lambda: "unknown number of" in status(cluster)[1], "the loss is reported")
        assert statuses() == {200, 503}


@pytest.mark.long
@pytest.mark.parametrize("how", ["at a start", "while it runs", "by command"])
def test_a_replaced_drive_of_which_its_node_has_no_record_is_a_loss_too(tmp_path, how):
    with ExitStack() as stack:
        points = [stack.enter_context(Mount(tmp_path, tmp_path / name, "tmpfs", 256 << 20)).point for name in "abc"]
        options = ["--drives", *points]
        cluster = stack.enter_context(closing(Cluster(tmp_path / "c1", nodes=1, replicas=1, options=options)))
        root = cluster.init().start("--no-daemons").directory.root
        assert cluster.request("PUT", "/box")[0] == 201
        for number in range(60):
            assert cluster.request("PUT", f"/box/{number}", b"x")[0] == 201
        for record in root.glob("cache/*/votes-*"):
            record.unlink()
        until(lambda: any(list(each.glob("*/containers/**/*.db")) for each in points), "the bucket has its database")
        data = next(each / "objstore-data" for each in points if not list(each.glob("*/[ac]*s/*/*/*/*.db")))
        if how != "while it runs":
            cluster.stop()
        data.rename(data.with_name("failed"))
        if how == "by command":
            code, output, _ = objstore("drive", "replace", root, "n1", data.parent.name)
            assert code == 0 and "only replica on the old drive is lost" in output
        elif how == "while it runs":
            keeper = DriveKeeper(cluster.directory)  # A cluster without daemons does not run it.
            until(lambda: not keeper.run_pass(PATIENCE_S) and data.is_dir(), "the empty drive is in use")
            cluster.stop()
        output = cluster.start().output()
        assert ("and replaces it" in output) == (how == "at a start") and "drives not found" not in output
        until(lambda: "objstore check" in status(cluster)[1], "the loss is reported")
        assert {cluster.request("GET", f"/box/{number}")[0] for number in range(60)} == {200, 503}


@pytest.mark.long
@pytest.mark.parametrize("removed", ["everything", "the sync state"])
def test_an_empty_drive_that_nobody_has_announced_is_a_loss_but_a_missing_sync_state_is_none(tmp_path, removed):
    with closing(Cluster(tmp_path / "c", nodes=3, replicas=1)) as cluster:
        root = cluster.start().directory.root
        assert cluster.request("PUT", "/box")[0] == 201
        for number in range(60):
            assert cluster.request("PUT", f"/box/{number}", b"x")[0] == 201
        until(lambda: len(list(root.glob("cache/*/votes-*-objects"))) == 3, "the nodes have records of their drives")
        until(lambda: list(root.glob("nodes/*/*/containers/**/*.db")), "the bucket has its database")
        cluster.stop()
        drive = next(each for each in root.glob("nodes/*/*") if not list(each.glob("[ac]*s/*/*/*/*.db")))
        if removed == "everything":
            shutil.rmtree(drive)
            drive.mkdir()
        else:
            (drive / "votes/objects").unlink()
        cluster.start()
        until((drive / "votes/objects").exists, "the replicator has visited the drive")
        if removed == "everything":
            until(lambda: "objstore check" in status(cluster)[1], "the loss is reported")
            assert {cluster.request("GET", f"/box/{number}")[0] for number in range(60)} == {200, 503}
        else:
            until(lambda: not reasons(cluster), "the drive is in sync")
            assert {cluster.request("GET", f"/box/{number}")[0] for number in range(70)} == {200, 404}


@pytest.mark.long
def test_the_writes_to_a_temporary_drive_are_a_loss_when_the_original_returns(tmp_path):
    def write(prefix):
        assert {cluster.request("PUT", f"/box/{prefix}{number}", b"x")[0] for number in range(40)} == {201}

    def statuses(prefix):
        return {cluster.request("GET", f"/box/{prefix}{number}")[0] for number in range(40)}

    with closing(Cluster(tmp_path / "c", nodes=3, replicas=1)) as cluster:
        root = cluster.start().directory.root
        assert cluster.request("PUT", "/box")[0] == 201
        write("first-")
        until(lambda: len(list(root.glob("cache/*/votes-*-objects"))) == 3, "the nodes have records of their drives")
        until(lambda: list(root.glob("nodes/*/*/containers/**/*.db")), "the bucket has its database")
        cluster.stop()
        drive = next(each for each in root.glob("nodes/*/*") if not list(each.glob("[ac]*s/*/*/*/*.db")))
        drive.rename(tmp_path / "original")
        drive.mkdir()
        cluster.start()
        until((drive / "votes/objects").exists, "the replicator has visited the temporary drive")
        write("second-")
        cluster.stop()
        shutil.rmtree(drive)
        (tmp_path / "original").rename(drive)
        cluster.start()
        assert statuses("second-") == {200, 503}
        until(lambda: "unknown number of listings and objects" in status(cluster)[1], "the loss is reported")
        assert (statuses("first-"), statuses("second-")) == ({200}, {200, 503})


@pytest.mark.long
def test_a_change_has_one_figure_and_is_no_problem(tmp_path):
    with closing(Cluster(tmp_path / "c", nodes=3).init()) as cluster:
        root = cluster.directory.root
        cluster.start("--no-daemons")
        for number in range(80):
            assert cluster.request("PUT", f"/box{number}")[0] == 201
        until(lambda: not reasons(cluster), "the drives are in sync")
        (cluster.directory.nodes / "n1" / "d2").mkdir()
        assert objstore("drive", "add", root, "n1", "d2", "--yes")[0] == 0
        for flags in (), ("--all",):
            assert not reasons(cluster, *flags)
            assert "Change:   in progress: step 1 of 1" in status(cluster, *flags)[1]


@pytest.mark.long
def test_a_late_machine_is_unknown_and_a_dead_coordinator_has_its_own_fix(tmp_path, monkeypatch):
    with Machines(tmp_path) as machines:
        first, second, third = machines.add(), machines.add(), machines.add()
        until(lambda: is_in_sync(second), "all is in sync", 5 * PATIENCE_S, 2)

        agents = [(each, each.freeze(None, "agent")) for each in (first, third)]
        try:
            code, text = status(second, "--all")
        finally:
            for machine, pids in agents:
                machine.thaw(pids)
        assert code == 3 and "the state of node n3 is unknown" in text, text
        assert "unavailable" not in text and "are failing" not in text, text

        with third.frozen("n3"), monkeypatch.context() as patch:
            patch.setattr(late_probes, "DOWN_AFTER_S", 3600.0)
            code, text = status(second)
            assert code == 3 and "the state of node n3 is unknown" in text and "unreachable" not in text, text
            assert f"counts as down after {availability.DOWN_AFTER_S:g} s" in text
            patch.setattr(late_probes, "DOWN_AFTER_S", 1.0)
            assert "node n3 is unreachable" in status(second)[1]

        first.crash()
        command = f"objstore node holder --cluster {second.directory.root} --lost"
        assert command in status(second)[1] and command in status(second, "--all")[1]
        removal = "node", "remove", second.directory.root, "n1", "--lost", "--dry-run"
        assert command in objstore(*removal)[2]
        assert objstore(*command.split()[1:])[0] == 0
        assert "node holder" not in "".join(objstore(*removal)[1:]) + status(second)[1]


@pytest.mark.long
def test_status_and_metrics_cover_the_proxy_of_another_node(tmp_path):
    def install(left_h):
        end = datetime.now(UTC) + timedelta(hours=left_h)
        shutil.copy(authority.issue("s3.example", since=end - timedelta(hours=24), until=end), served)

    authority, served = make_authority(tmp_path), tmp_path / "served.pem"
    install(9)
    with Machines(tmp_path) as machines:
        first, second = machines.add(), machines.add(is_started=False)
        second.start("--tls-cert", str(served))
        code, text, _ = objstore("metrics", first.directory.root)
        assert code == 0 and all('["{}:{}"]'.format(*each.address) in text for each in machines.all), text
        assert 'server_name: "s3.example"' in text

        install(-1)
        until(lambda: "Requests to n2 are failing" in status(first)[1], "the first node reports the outage")
        assert status(first)[0] == 1

        second.stop()
        code, text, error = objstore("metrics", first.directory.root)
        assert code == 1 and "objstore-proxy\n" in text and "the proxy of node n2 is not included" in error


@pytest.mark.long
def test_status_is_ok_after_a_power_cut_that_follows_the_first_uploads(tmp_path):
    disk = Mount(tmp_path, tmp_path / "disk", "ext4 with a journal", 0)
    with open(disk.image, "wb") as image:
        image.truncate(2 << 30)
    subprocess.run([programs({"mkfs.ext4": "e2fsprogs"})["mkfs.ext4"], "-q", disk.image], check=True)
    with disk, closing(Cluster(disk.point / "c", nodes=1, replicas=1).init()) as cluster:
        cluster.start()
        assert [cluster.request("PUT", path, b"")[0] for path in ("/c", "/c/a", "/c/b")] == [201] * 3
        cluster.crash()
        # The image lacks what only the page cache has.
        subprocess.run(["cp", "--sparse=always", disk.image, tmp_path / "cut.img"], check=True)
        disk.unmount()
        (tmp_path / "cut.img").rename(disk.image)
        disk.mount()
        cluster.start()

        def have_passes_ended():
            assert reasons(cluster) == set(), status(cluster, "--verbose")[1]
            report = status(cluster, "--json")[1]
            replicators = [each for each in report["daemons"] if each["daemon"].endswith("-replicator")]
            return sum(each.get("started", 0) > report["started_s"] for each in replicators) == 3

        until(have_passes_ended, "the replicators have had a pass", poll_s=1)
        assert cluster.request("GET", "/c/b")[0] == 200
