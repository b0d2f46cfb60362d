"""A move that cannot move every key: the store serves the others, and a later start tries the rest again."""

import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import contextmanager, suppress

import pytest

from objstore.cluster.directory import ClusterDirectory
from objstore.runtime.disk.minio_drives import OWN_FOLDER
from objstore.runtime.disk.whole_sync import sync_file_systems
from objstore.runtime.process import lock
from tests.clients.test_minio_continuation import items, link, listed
from tests.clients.test_minio_move import (
    WORN_BYTES,
    JournalledMount,
    age,
    interrupted,
    minios_files,
    run_to_refusal,
    with_fault,
)
from tests.clients.test_minio_takeover import ROOT, VARIABLE, container, in_process
from tests.support.cluster import PATIENCE_S, objstore, until
from tests.support.importing import KEY, LIFECYCLE, VERSIONING, history, lock_of, ok, put_parts, put_setting
from tests.support.minio_drives import FOUR, LOCK, MIB, ONE, Volume, content, flip
from tests.support.mounts import Mount
from tests.support.packages import programs

pytestmark = [pytest.mark.cluster, pytest.mark.long]
__all__ = ["container"]
BUG, FAILURE = content(1001), content(1002)
"""The bodies whose copies fail with the fault "failing bodies"."""
CREATE_ONLY = {"if-none-match": "*"}
NO_VERSIONING = {
    "Effect": "Deny",
    "Principal": "*",
    "Action": "s3:GetBucketVersioning",
    "Resource": "arn:aws:s3:::many",
}
TAGGING = b"<Tagging><TagSet><Tag><Key>client</Key><Value>1</Value></Tag></TagSet></Tagging>"
FOREVER = "<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>9999-12-31T23:59:59Z</RetainUntilDate></Retention>"


@contextmanager
def serving(container, volume, mode=""):
    with container.running("server", volume.source, **ROOT, **{VARIABLE: mode}):
        yield container.client("root", KEY)


def kill_at(container, volume, step, points=()):
    interrupted(container, volume, step, "move", points)
    until(lambda: not lock.is_held(ClusterDirectory.named(volume.drives[0]).run), "the end of the cluster")


def status(container, volume):
    return objstore("status", "--cluster", volume.drives[0], environ=container.environ)[1]


def check(container, volume, *flags):
    return objstore("check", "--cluster", volume.drives[0], *flags, environ=container.environ)[:2]


def put_versions(client, target, sizes):
    return [ok(client.put(target, content(size))).headers["x-amz-version-id"] for size in sizes]


def by_id(client, target, ids):
    return [client.get(f"{target}?versionId={each}").status for each in ids]


def flip_bodies(volume):
    """Damages or repairs the end of each body of WORN_BYTES. Smaller ones have no file of their own."""
    for path in volume.folder.glob("d*/versions/*/*/part.1"):
        flip(path, -100 - int(path.parts[-5][1:] or 0))


def leave_free(drive, size_bytes):
    with open(drive / ".filler", "wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(drive).free - size_bytes)


@pytest.mark.parametrize("pattern", [ONE, FOUR])
def test_failing_keys_get_503_until_a_start_moves_those_that_no_client_has_changed(container, tmp_path, pattern):
    volume = Volume(tmp_path / "minio", pattern)
    with volume.served() as minio:
        ok(minio.put("/plain"))
        for key, body in {"good": b"good", "bug": BUG, "failure": FAILURE, "replaced": BUG, "deleted": BUG}.items():
            ok(minio.put(f"/plain/{key}", body))
        put_setting(minio, "/plain?lifecycle", LIFECYCLE)
        ids = {}
        for bucket in ("versions", "suspended"):
            ok(minio.put(f"/{bucket}"))
            put_setting(minio, f"/{bucket}?versioning", VERSIONING.format("Enabled"))
        for target in ("/versions/a", "/versions/deleted", "/versions/followed", "/versions/pruned", "/suspended/a"):
            ids[target] = [ok(minio.put(target, body)).headers["x-amz-version-id"] for body in (b"old", BUG, b"new")]
        put_setting(minio, "/suspended?versioning", VERSIONING.format("Suspended"))
        ok(minio.put("/locks", headers=LOCK))
        ok(minio.put("/locks/forever", b"locked"))
        put_setting(minio, "/locks/forever?retention", FOREVER)
        served = {name: history(minio, name, has_ids=True) for name in ("plain", "versions", "suspended")}
    age(volume)
    with with_fault(container, volume, "failing bodies") as root:
        assert "plain/bug: internal error in faulty_move.py" in container.output
        assert root.get("/plain/good").body == b"good" and root.get("/plain/never").status == 404
        assert lock_of(root, "/locks/forever")[:2] == ("COMPLIANCE", "9999-12-31T23:59:59")
        assert root.get("/plain?lifecycle").texts("Rule/ID") == ["old"]
        assert root.get("/plain").texts("Contents/Key") == ["bug", "deleted", "failure", "good", "replaced"]
        for target in ("/plain/bug", "/plain/failure", "/versions/a", "/suspended/a"):
            responses = root.get(target), root.head(target), root.put(target, b"", CREATE_ONLY)
            assert [each.status for each in responses] == [503] * 3, target
        assert [root.get(f"/versions/a?versionId={each}").status for each in ids["/versions/a"]] == [200, 503, 503]
        assert "have not been moved out of MinIO's files" in status(container, volume)
        report, plan = (check(container, volume, *flags)[1] for flags in ((), ("--accept-loss", "--dry-run")))
        assert "Still in MinIO's files: 14." in report and "--accept-loss" not in report
        assert "Still in MinIO's files:\n" in plan and "Lost for good" not in report + plan
        for target in ("/plain/replaced", "/versions/followed"):
            ok(root.put(target, b"from a client"))
        for target in (
            "/plain/deleted",
            "/versions/deleted",
            f"/versions/pruned?versionId={ids['/versions/pruned'][2]}",
        ):
            ok(root.delete(target))
        ok(root.delete("/plain?lifecycle"))

    for step in ("before a placeholder's row is removed", "before the first copy"):
        kill_at(container, volume, step)
    command = [sys.executable, "-m", "objstore.cli.main", "up", volume.drives[0]]
    refused = subprocess.run(command, env=container.environ, capture_output=True, text=True, timeout=PATIENCE_S)
    assert "has not ended; continue it" in refused.stderr
    with serving(container, volume) as root:
        moved = [row for row in served["plain"] if row["key"] not in ("deleted", "replaced")]
        assert history(root, "plain", has_ids=True)[:3] == moved
        assert history(root, "suspended", has_ids=True) == served["suspended"]
        results = dict(re.findall(r"^(plain|versions|suspended): (.*)", container.output, re.MULTILINE))
        assert [name for name, result in results.items() if "complete" in result] == ["suspended"] and len(results) == 3
        assert root.get("/suspended?versioning").texts("Status") == ["Suspended"]
        assert [root.get(f"/versions/a?versionId={each}").body for each in ids["/versions/a"]] == [b"old", BUG, b"new"]
        assert root.get("/plain/replaced").body == root.get("/versions/followed").body == b"from a client"
        assert root.get("/plain/deleted").status == root.get("/versions/deleted").status == 404
        assert root.get("/versions/pruned").status == 503 and root.get("/plain?lifecycle").status == 404
        assert "have not been moved" not in status(container, volume)
    changed = ["plain/deleted", "plain/replaced", "versions/deleted", "versions/followed", "versions/pruned"]
    assert items(volume) == changed and all("a client has written or deleted it" in each for each in listed(volume))
    assert sorted({each.removesuffix("/xl.meta") for each in minios_files(volume)}) == changed


@pytest.mark.parametrize("mode", ["move-partial", "partial"])
def test_a_key_whose_newest_version_is_left_out_does_not_show_an_older_one(container, tmp_path, mode):
    volume = Volume(tmp_path / "minio")
    with volume.served(MINIO_KMS_SECRET_KEY="key:" + "A" * 43 + "=") as minio:
        ok(minio.put("/versions"))
        put_setting(minio, "/versions?versioning", VERSIONING.format("Enabled"))
        ok(minio.put("/versions/a", b"old"))
        ok(minio.put("/versions/a", b"new", {"x-amz-server-side-encryption": "AES256"}))
    age(volume)
    with serving(container, volume, mode) as root:
        assert root.get("/versions/a").status == root.put("/versions/a", b"", CREATE_ONLY).status == 503
    with serving(container, volume) as root:
        assert root.get("/versions/a").status == 503 and "versions/a" in items(volume)
        accepted = objstore("check", "--cluster", volume.drives[0], "--accept-loss", "--yes", environ=container.environ)
        assert accepted[0] == 0 and root.get("/versions/a").body == b"old"
    with serving(container, volume, "continue" if mode == "partial" else "") as root:
        assert root.get("/versions/a").status == 200 and minios_files(volume) == ["versions/a/xl.meta"]
    assert not (volume.drives[0] / OWN_FOLDER / "retry").exists()


@pytest.mark.parametrize(("mode", "pattern"), [("move", ONE), ("move", FOUR), ("partial", ONE)])
def test_a_damaged_older_version_gets_503_until_its_loss_is_accepted(container, tmp_path, mode, pattern):
    volume, again = Volume(tmp_path / "minio", pattern), "continue" if mode == "partial" else ""
    sizes = {"oldest": (WORN_BYTES, 1, 2), "middle": (1, WORN_BYTES, 2), "deleted": (1, WORN_BYTES)}
    sizes["both"] = (WORN_BYTES, 1, WORN_BYTES + 1)
    with volume.served() as minio:
        ok(minio.put("/versions"))
        put_setting(minio, "/versions?versioning", VERSIONING.format("Enabled"))
        ids = {key: put_versions(minio, f"/versions/{key}", each) for key, each in sizes.items()}
        marker = ok(minio.delete("/versions/deleted")).headers["x-amz-version-id"]
        order = minio.get("/versions?versions").texts("Version/VersionId")
    flip_bodies(volume)
    age(volume)
    expected = {key: [503 if size >= WORN_BYTES else 200 for size in each] for key, each in sizes.items()}

    def assert_served(root):
        assert {key: by_id(root, f"/versions/{key}", each) for key, each in ids.items()} == expected
        assert root.get("/versions?versions").texts("Version/VersionId") == order
        assert root.get("/versions/oldest").body == root.get("/versions/middle").body == content(2)
        assert root.get("/versions/deleted").status == 404
        assert root.get("/versions").texts("Contents/Key") == ["both", "middle", "oldest"]
        assert sum("versions can only be appended" in each for each in listed(volume)) == 4

    with serving(container, volume, mode) as root:
        assert_served(root)
        ok(root.put(f"/versions/both?versionId={ids['both'][1]}&tagging", TAGGING))
    flip_bodies(volume)
    expected["both"][2] = 200
    with serving(container, volume, again) as root:
        assert_served(root)
        assert root.get(f"/versions/both?versionId={ids['both'][1]}&tagging").texts("TagSet/Tag/Key") == ["client"]
        assert not (volume.drives[0] / OWN_FOLDER / "retry").exists() and "; complete" not in container.output
    with serving(container, volume) as root:
        assert "trying the keys again" not in container.output
        assert_served(root)
        until(lambda: "DATA AT RISK" in status(container, volume).upper().replace("_", " "), "the status")
        ok(root.delete(f"/versions/both?versionId={ids['both'][0]}"))
        assert by_id(root, "/versions/both", ids["both"]) == [404, 200, 200]
        code, report = check(container, volume)
        assert code == 1 and "Still in MinIO's files: 3." in report
        ok(root.delete(f"/versions/middle?versionId={ids['middle'][2]}"))
        ok(root.delete(f"/versions/deleted?versionId={marker}"))
        assert root.get("/versions/middle").status == root.get("/versions/deleted").status == 503
        assert check(container, volume, "--accept-loss", "--yes")[0] == 0
        assert root.get("/versions/middle").body == content(1)
        assert by_id(root, "/versions/oldest", ids["oldest"]) == [404, 200, 200]
    assert {each.split("/")[1] for each in minios_files(volume) if each.endswith("part.1")} == set(sizes)


def test_a_retry_moves_the_current_version_and_not_an_older_one_that_a_client_has_deleted(container, tmp_path):
    volume = Volume(tmp_path / "minio")
    sizes, pruned = {"only": (1, WORN_BYTES), "first": (1, 2, WORN_BYTES), "second": (1, 2, WORN_BYTES)}, {"second": 1}
    with volume.served() as minio:
        ok(minio.put("/versions", headers=LOCK))
        ids = {key: put_versions(minio, f"/versions/{key}", each) for key, each in sizes.items()}
        put_setting(minio, "/versions/only?retention", FOREVER)
        deleted = {key: each[pruned.get(key, 0)] for key, each in ids.items()}
        served = [row for row in history(minio, "versions", has_ids=True) if row["id"] not in deleted.values()]
    flip_bodies(volume)
    age(volume)
    with serving(container, volume, "move") as root:
        for key, version in deleted.items():
            ok(root.delete(f"/versions/{key}?versionId={version}"))
    kill_at(container, volume, "before the first copy")
    with serving(container, volume) as root:  # The files are still damaged.
        assert root.get("/versions?versions").texts("Version/VersionId") == [row["id"] for row in served]
        assert [root.get(f"/versions/{key}").status for key in sizes] == [503] * 3
    flip_bodies(volume)
    with serving(container, volume) as root:
        assert history(root, "versions", has_ids=True) == served
        assert lock_of(root, "/versions/only")[0] == "COMPLIANCE"
        assert check(container, volume)[0] == 0
    assert not minios_files(volume) and (volume.drives[0] / OWN_FOLDER / "imported").read_text() == "complete\n"


def test_a_move_that_runs_out_of_space_serves_what_it_has_and_goes_on_later(container, tmp_path):
    original, volume = Volume(tmp_path / "minio"), Volume(tmp_path / "volume")
    drive, names = volume.drives[0], [f"/many/{number:04}" for number in range(100)]
    with original.served() as minio:
        for bucket in ("many", "others"):
            ok(minio.put(f"/{bucket}"))
        for target in names:
            ok(minio.put(target, content(300_000)))
        ok(minio.put("/others/large", content(20 * MIB)))
        put_setting(minio, "/many?lifecycle", LIFECYCLE)
    with Mount(tmp_path, drive, "ext4", 300 * MIB):
        shutil.copytree(original.drives[0], drive, dirs_exist_ok=True)
        subprocess.run(["cp", "-al", drive / "many", drive / ".snapshot"], check=True)  # No removal frees anything.
        leave_free(drive, 20 * MIB)
        age(volume)
        with with_fault(container, volume, "miscount") as root:
            found = [root.get(target).status for target in names]
            assert set(found) == {200, 503} and found == sorted(found) and root.get("/others/large").status == 503
            assert items(volume) == ["many/*", "others/large"] and root.get("/many?lifecycle").status == 200
            refused = root.put(names[-1], b"", CREATE_ONLY), root.delete(names[-1]), root.delete("/many")
            assert [each.status for each in (*refused, root.get("/many"), root.get("/many?versions"))] == [503] * 5
            assert root.head("/many").status == 200 and root.get("/others").texts("Contents/Key") == ["large"]
            assert "have not been moved out of MinIO's files" in status(container, volume)
            ok(root.delete(names[0]))
            assert root.get(names[0]).status == 404
            put_setting(root, "/many?policy", json.dumps({"Version": "2012-10-17", "Statement": [NO_VERSIONING]}))
        with serving(container, volume) as root:
            assert [root.get(each).status for each in (names[0], names[1], names[-1])] == [404, 200, 503]
            assert "many: its keys cannot be tried now" in container.output
            ok(root.delete("/many?policy"))
        (drive / ".filler").unlink()
        kill_at(container, volume, "between drives")
        with serving(container, volume) as root:
            assert [f"/many/{key}" for key in root.keys("/many")] == names[1:]
            assert root.get(names[-1]).body == content(300_000) and root.get("/others/large").body == content(20 * MIB)
            assert root.get("/many/never").status == 404 and "have not been moved" not in status(container, volume)
        assert not minios_files(volume) and (drive / OWN_FOLDER / "imported").read_text() == "complete\n"


def test_a_move_on_a_drive_without_any_space_says_so_and_continues_with_a_little(container, tmp_path):
    original, volume = Volume(tmp_path / "minio"), Volume(tmp_path / "volume")
    drive = volume.drives[0]
    with original.served() as minio:
        ok(minio.put("/plain"))
        ok(minio.put("/plain/a", content(MIB)))
    with Mount(tmp_path, drive, "ext4", 300 * MIB):
        shutil.copytree(original.drives[0], drive, dirs_exist_ok=True)
        age(volume)
        kill_at(container, volume, "before the first copy")
        (drive / OWN_FOLDER / "spare").unlink()
        with open(drive / ".filler", "wb", buffering=0) as filler:
            for size_bytes in (MIB, 1024):  # Root can also use the blocks that the file system reserves.
                with suppress(OSError):
                    while True:
                        filler.write(bytes(size_bytes))
                sync_file_systems([drive])
            code, error = run_to_refusal(container, volume, "")
            assert code == 1 and f"{drive}: the drive is full; freeing a little space" in error, error
            filler.truncate(filler.tell() - 16 * MIB)
        with serving(container, volume) as root:
            assert root.get("/plain/a").body == content(MIB)


def test_a_bucket_or_a_folder_that_cannot_be_read_gets_503_until_it_can(container, tmp_path):
    volume = Volume(tmp_path / "minio", FOUR)
    with volume.served() as minio:
        for target in ("/plain", "/unknown", "/abandoned"):
            ok(minio.put(target))
        put_setting(minio, "/plain?versioning", VERSIONING.format("Enabled"))
        for target in ("/plain/a", "/unknown/a", "/abandoned/a"):
            ok(minio.put(target))
        version = ok(minio.put("/plain/inner/a")).headers["x-amz-version-id"]
        put_setting(minio, "/unknown?lifecycle", LIFECYCLE)
    age(volume)
    for drive in volume.drives:
        for name in ("unknown", "abandoned"):
            flip(drive / f".minio.sys/buckets/{name}/.metadata.bin/xl.meta", 60)
        link(drive / "plain/inner", tmp_path / drive.name)
    targets = ["/plain/a", "/plain/never", "/plain/inner/a", f"/plain/inner/a?versionId={version}"]
    targets += ["/plain?prefix=inner/", "/plain?versions&prefix=inner/", "/unknown/a", "/unknown"]
    targets += ["/plain", "/plain?versions", "/plain?delimiter=/", "/plain?prefix=in", "/plain?marker=inner/0"]
    with serving(container, volume, "move-partial") as root:
        assert [root.get(each).status for each in targets] == [200, 404] + [503] * 11
        assert root.get("/plain?prefix=a").texts("Contents/Key") == ["a"]
        for body in (b"1", b"2"):  # This key is a prefix of the folder.
            newest = ok(root.put("/plain/in", body)).headers["x-amz-version-id"]
        ok(root.delete(f"/plain/in?versionId={newest}"))
        assert root.get("/plain/in").body == b"1"
        assert root.put("/plain/inner/a").status == root.delete("/plain/inner/a").status == 503
        ok(root.put("/plain/new"))
        assert root.get("/plain?marker=inner0").texts("Contents/Key") == ["new"]
    for drive in volume.drives:
        flip(drive / ".minio.sys/buckets/unknown/.metadata.bin/xl.meta", 60)
        (drive / "plain/inner").unlink()
        (tmp_path / drive.name).rename(drive / "plain/inner")
        shutil.rmtree(drive / "abandoned")
    (volume.drives[0] / OWN_FOLDER / "import.db").write_bytes(b"damaged" * 1000)
    with serving(container, volume) as root:
        assert [root.get(each).status for each in (*targets, "/abandoned/a")] == [200, 404] + [200] * 11 + [404]
        assert root.get("/unknown?lifecycle").texts("Rule/ID") == ["old"] and not minios_files(volume)


@pytest.mark.parametrize("has_journal", [True, False], ids=["journal", "lost journal"])
def test_the_parts_of_an_upload_that_a_power_cut_has_interrupted_are_freed(container, tmp_path, has_journal):
    original, volume = Volume(tmp_path / "minio"), Volume(tmp_path / "volume")
    drive, parts = volume.drives[0], [content(5 * MIB + number) for number in range(16)]
    with original.served() as minio:
        ok(minio.put("/large"))
        put_parts(minio, "/large/a", parts)
    with JournalledMount(tmp_path, drive, "ext4", 300 * MIB) as mount:
        shutil.copytree(original.drives[0], drive, dirs_exist_ok=True)
        leave_free(drive, (80 + 24 + 7) * MIB)
        age(volume)
        sync_file_systems([drive])
        interrupted(container, volume, "before a completion", "move", [drive])
        mount.power_on()
        for path in () if has_journal else drive.glob(f"{OWN_FOLDER}/import.db*"):
            path.unlink()
        with serving(container, volume) as root:
            assert root.get("/large/a").body == b"".join(parts) and not minios_files(volume)


def test_subvolumes_share_their_space_and_a_snapshot_keeps_minios_files(tmp_path):
    found = programs({"mkfs.btrfs": "btrfs-progs", "btrfs": "btrfs-progs"})
    original, volume = Volume(tmp_path / "minio", "d{1...3}"), Volume(tmp_path / "volume", "d{1...3}")
    with original.served() as minio:
        ok(minio.put("/plain"))
        for number in range(10):
            ok(minio.put(f"/plain/{number}", content(4 * MIB)))

    def needed_mib():
        sync_file_systems(volume.drives)
        error = in_process(volume, tmp_path, "move")[2]
        return float(error.partition("the move needs ")[2].partition(" MiB")[0])

    disk = Mount(tmp_path, volume.folder, "btrfs", 400 * MIB)
    with open(disk.image, "wb") as image:
        image.truncate(400 * MIB)
    subprocess.run([found["mkfs.btrfs"], "-q", disk.image], check=True, capture_output=True)
    with disk:
        for source, drive in zip(original.drives, volume.drives, strict=True):
            subprocess.run([found["btrfs"], "subvolume", "create", drive], check=True, capture_output=True)
            shutil.copytree(source, drive, dirs_exist_ok=True)
        age(volume)
        sync_file_systems(volume.drives)
        leave_free(volume.folder, 80 * MIB)  # Each drive alone would need about 57 MiB.
        # MinIO's 2+1 takes 60 MiB, and three replicas take twice as much.
        assert (without_snapshots := needed_mib()) == pytest.approx(60 + 12 + 3 * 24 + 8, abs=3)
        for drive in volume.drives:
            subprocess.run(
                [found["btrfs"], "subvolume", "snapshot", drive, f"{drive}-kept"], check=True, capture_output=True
            )
        assert needed_mib() == pytest.approx(without_snapshots + 60, abs=3)
