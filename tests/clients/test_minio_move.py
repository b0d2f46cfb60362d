"""OBJSTORE_IMPORT_MINIO=move, on drives that a real MinIO has written."""

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path
from urllib.parse import quote

import pytest

from objstore.cli.minio import drive_secrets
from objstore.client.copying.s3.upload import ENCRYPTION
from objstore.cluster.directory import ClusterDirectory
from objstore.migrate.importing.moving import running
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import OWN_FOLDER
from objstore.runtime.disk.whole_sync import sync_file_systems
from objstore.runtime.process import lock
from tests.clients import tools
from tests.clients.test_import_identities import Store
from tests.clients.test_minio_continuation import EXCLUDED, items, link
from tests.clients.test_minio_takeover import ROOT, VARIABLE, container, in_process, replace_container
from tests.promises.test_upgrade import installed
from tests.support.cluster import PATIENCE_S, objstore, until
from tests.support.importing import KEY, LIFECYCLE, VERSIONING, lock_of, ok, put_setting
from tests.support.interrupted_move import STEPS
from tests.support.minio_drives import FOUR, MIB, ONE, TAGS, Volume, content, fill, flip, histories
from tests.support.minio_start import MINIO
from tests.support.mounts import Mount

pytestmark = [pytest.mark.cluster, pytest.mark.long]
__all__ = ["container"]
DRIVE_BYTES = 500 * MIB
WORN_BYTES = MIB + 400_000
"""The dry run reads the first block of a body, so only damage to a later one shows during the move."""
PUBLIC = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::plain/*"}
DEFAULT_RETENTION = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
    "<Mode>GOVERNANCE</Mode><Days>3</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
)


def age(volume):
    """Saves the wait for a MinIO that has only just stopped."""
    for drive in volume.drives:
        os.utime(drive / ".minio.sys/tmp", (time.time() - 3600,) * 2)


def minios_files(volume):
    found = (path.relative_to(drive) for drive in volume.drives for path in drive.glob("[!.]*/**/*") if path.is_file())
    return sorted({str(path) for path in found})


def interrupted(container, volume, step, mode, points=(), flags=()):
    words = [step, ",".join(map(str, points)), "server", *volume.pools, *flags]
    words += ["--address", "{}:{}".format(*container.address)]
    command = [sys.executable, "-m", "tests.support.interrupted_move", *words]
    environ, output = container.environ | ROOT | {VARIABLE: mode}, container.folder / "output"
    with output.open("wb") as file:
        done = subprocess.run(command, env=environ, stdout=file, stderr=file, timeout=5 * PATIENCE_S)
    assert done.returncode == -signal.SIGKILL, f"{step}: {container.output}"


@contextmanager
def with_fault(container, volume, fault, mode="move"):
    """Like Container.running(), with one of the FAULTS of tests/support/faulty_move.py."""
    within, program = container.within, container.program
    container.within, container.program = (sys.executable, "-m", "tests.support.faulty_move"), fault
    try:
        with container.running("server", volume.source, **ROOT, **{VARIABLE: mode}):
            yield container.client("root", KEY)
    finally:
        container.within, container.program = within, program


def run_to_refusal(container, volume, mode, flags=()):
    environ = container.environ | ROOT | {VARIABLE: mode, "OBJSTORE_LOG": "files"}
    address = "{}:{}".format(*container.address)
    code, _, error = objstore("server", volume.source, *flags, "--address", address, environ=environ)
    return code, error


class JournalledMount(Mount):
    def make_anew(self):
        super().make_anew()
        subprocess.run(["tune2fs", "-j", self.image], check=True, capture_output=True)

    def power_on(self):
        """Mounts a copy of the image, because the dead file system lives on while anything refers to it."""
        self.unmount()
        copy = self.image.with_suffix(".copy")
        subprocess.run(["cp", "--sparse=always", self.image, copy], check=True)
        copy.rename(self.image)
        self.mount()


@contextmanager
def nearly_full(original, folder):
    """Yields a copy of a volume with a file system for each drive, of which a tenth is free."""
    volume = Volume(folder, original.pattern)
    with ExitStack() as stack:
        mounts = [stack.enter_context(JournalledMount(folder, each, "ext4", DRIVE_BYTES)) for each in volume.drives]
        for source, drive in zip(original.drives, volume.drives, strict=True):
            shutil.copytree(source, drive, dirs_exist_ok=True)
            total, _, free = shutil.disk_usage(drive)
            with open(drive / ".filler", "wb") as file:
                os.posix_fallocate(file.fileno(), 0, free - total // 10)
        age(volume)
        sync_file_systems(volume.drives)
        yield volume, mounts


@pytest.fixture(scope="module", params=[ONE, FOUR])
def large(request, tmp_path_factory):
    """A volume whose data exceeds a tenth of its drives, and whose key `worn` has a damaged newest version."""
    volume = Volume(tmp_path_factory.mktemp("minio"), request.param)
    with volume.served() as minio:
        fill(minio)
        put_setting(minio, "/plain?lifecycle", LIFECYCLE)
        for number in range(15 if request.param == ONE else 30):
            ok(minio.put(f"/plain/bulk/{number}", content(4 * MIB + number)))
        for size_bytes in (10, WORN_BYTES):
            ok(minio.put("/versions/worn", content(size_bytes)))
        ok(minio.put("/plain/worn", content(WORN_BYTES)))
        Store(minio.address, "root", volume.folder / "mc").add_user("ann", "readonly")
        served, listing = histories(minio), minio.get("/versions?versions")
        ids = list(zip(*(listing.texts(f"Version/{name}") for name in ("Key", "VersionId", "Size")), strict=True))
        for key in ("plain/sha1/inner", "plain/worn/inner"):  # MinIO serves these, but does not list them.
            ok(minio.put(f"/{key}", key.encode()))
    for path in volume.folder.glob("d*/*/worn/*/part.1"):
        flip(path, -100 - int(path.parts[-5][1:] or 0))
    return volume, served, ids


@pytest.mark.parametrize("fault", ["kill", "power cut"])
def test_a_nearly_full_volume_is_moved_despite_a_fault_at_every_step(large, container, tmp_path, fault):
    with nearly_full(large[0], tmp_path / "volume") as (volume, mounts):
        code, _, error = in_process(volume, tmp_path, "true")
        assert code == 1 and f"{VARIABLE}=move" in error and "ends the way back to MinIO" in error
        for number, step in enumerate(STEPS):
            mode = "move" if number < 2 else ("", "true", "partial")[number % 3]
            interrupted(container, volume, step, mode, volume.drives if fault == "power cut" else ())
            for mount in mounts if fault == "power cut" else ():
                mount.power_on()
            until(lambda: not lock.is_held(ClusterDirectory.named(volume.drives[0]).run), "the end of the cluster")
            if number % 4 == 3:
                replace_container(container)
        with container.running("server", volume.source, **ROOT):
            root = container.client("root", KEY)
            for key in ("plain/sha1/inner", "plain/worn/inner"):
                assert root.get(f"/{key}").body == key.encode()
                ok(root.delete(f"/{key}"))
            assert root.get("/plain/worn").status == root.get("/versions/worn").status == 503
            for key, version_id, size in large[2]:
                status = root.get(f"/versions/{quote(key)}?versionId={version_id}").status
                assert status == (503 if (key, size) == ("worn", str(WORN_BYTES)) else 200), (key, version_id)
            report = objstore(
                "check", "--cluster", volume.drives[0], "--accept-loss", "--yes", environ=container.environ
            )
            assert report[0] == 0 and "plain/worn" in report[1], report
            expected = {name: [dict(row) for row in rows] for name, rows in large[1].items()}
            for rows in expected.values():
                rows[:] = [row for row in rows if (row["key"], row.get("size")) != ("worn", WORN_BYTES)]
            expected["versions"][-1]["latest"] = "true"
            assert histories(root) == expected
            assert [lock_of(root, f"/locks/{key}")[::2] for key in ("held", "retained")] == [
                ("", True),
                ("GOVERNANCE", False),
            ]
            assert root.get("/plain?lifecycle").texts("Rule/ID") == ["old"]
            assert Store(container.address, "root", None).reads("ann", "/plain/sha1")
        assert items(volume) == ["plain/worn", "versions/worn"]
        assert {Path(each).parts[1] for each in minios_files(volume)} == {"worn"} and len(minios_files(volume)) == 4


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    volume = Volume(tmp_path_factory.mktemp("minio"), FOUR)
    with volume.served() as minio:
        for bucket in ("first", "linked", "other"):
            ok(minio.put(f"/{bucket}"))
            for number in range(3):
                ok(minio.put(f"/{bucket}/{number}", content(300_000 + number)))
        put_setting(minio, "/other?versioning", VERSIONING.format("Enabled"))
        ok(minio.delete("/other/0"))
        return volume, histories(minio, buckets=("first", "linked", "other"))


@pytest.fixture
def volume(small, tmp_path):
    found = small[0].copied_to(tmp_path / "volume")
    age(found)
    return found


def test_linked_buckets_keep_their_files_and_nothing_else_can_use_a_moved_volume(small, volume, container, tmp_path):
    for drive in volume.drives:
        link(drive / "linked", volume.folder / f"{drive.name}-linked")
        (drive / "second").symlink_to("first")
        (drive / "first/0/notes.txt").write_text("not MinIO's")
    interrupted(container, volume, "after the first bucket", "move")
    first, served = volume.drives[0], small[1] | {"second": small[1]["first"]}
    until(lambda: not lock.is_held(ClusterDirectory.named(first).run), "the end of the cluster")
    command = [sys.executable, "-m", "objstore.cli.main", "up", first]
    refused = subprocess.run(command, env=container.environ, capture_output=True, text=True, timeout=PATIENCE_S)
    assert "has not ended; continue it" in refused.stderr
    assert "has moved MinIO's data" in objstore("import", volume.source, environ=container.environ)[2]
    environ = container.environ | ROOT | {"MINIO_UPDATE": "off", "MINIO_CI_CD": "1", "MINIO_BROWSER": "off"}
    command = [tools.from_conda_forge("minio", MINIO), "server", "--address", "{}:{}".format(*container.address)]
    with subprocess.Popen(
        [*command, volume.source], env=environ, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    ) as it:
        try:
            assert all(b"Unable to use the drive" in it.stdout.readline() for _ in range(8))
        finally:
            it.kill()
    for drive in volume.drives:
        (drive / OWN_FOLDER).rename(drive / ".away")
    assert "it has the only copy" in in_process(volume, tmp_path, "true")[2]
    for drive in volume.drives:
        (drive / ".away").rename(drive / OWN_FOLDER)
    (first / ".minio.sys").rename(first / ".away")
    assert "a drive of MinIO is missing" in in_process(volume, tmp_path, "move")[2]
    (first / ".away").rename(first / ".minio.sys")

    with container.running("server", volume.source, **ROOT):
        assert histories(container.client("root", KEY), buckets=served) == served
        assert "which has the only copy" in container.output and "MinIO has run" not in container.output
    assert [str(each.relative_to(first)) for each in first.glob("first/**/*")] == ["first/0", "first/0/notes.txt"]
    assert not (first / "other").exists() and len(list(volume.folder.glob("d1-linked/*/*/part.1"))) == 3


def test_release_0_5_refuses_a_volume_during_and_after_its_move(small, volume, container, tmp_path):
    (earlier,) = installed("0.5", tmp_path)
    command = [earlier, "server", volume.source, "--address", "{}:{}".format(*container.address)]

    def assert_refused():
        until(lambda: not lock.is_held(ClusterDirectory.named(volume.drives[0]).run), "the end of the cluster")
        before = volume.fingerprint()
        for mode in ("", "true", "partial", "move"):
            environ = container.environ | ROOT | {VARIABLE: mode}
            done = subprocess.run(command, env=environ, capture_output=True, text=True, timeout=PATIENCE_S)
            assert done.returncode and "Traceback" not in done.stderr, done.stderr
            assert f"remove {OWN_FOLDER}" not in done.stderr
        assert volume.fingerprint() == before

    for step in ("before the last fence", "between drives"):
        interrupted(container, volume, step, "move")
        assert_refused()
    with container.running("server", volume.source, **ROOT):
        assert histories(container.client("root", KEY), buckets=small[1]) == small[1] and not minios_files(volume)
    assert_refused()


def test_a_move_with_its_directory_elsewhere_survives_the_loss_of_that_directory(small, volume, container, tmp_path):
    directory = tmp_path / "directory"
    code, error = run_to_refusal(container, volume, "move", ("--dir", str(directory)))
    assert code != 0 and "would be lost with" in error and minios_files(volume)
    container.environ["OBJSTORE_RECOVERY_KEY"] = (directory / "etc/recovery.key").read_text().strip()
    interrupted(container, volume, "between drives", "move", flags=("--dir", directory))
    until(lambda: not lock.is_held(ClusterDirectory.named(directory).run), "the end of the cluster")
    for _ in ("during the move", "after it"):
        shutil.rmtree(directory)
        with container.running("server", volume.source, "--dir", directory, **ROOT):
            assert histories(container.client("root", KEY), buckets=small[1]) == small[1] and not minios_files(volume)


def test_a_move_encrypts_its_copies_if_the_cluster_encrypts_everything(container, tmp_path):
    volume, secret = Volume(tmp_path / "volume"), b"a sentence that no drive may show"
    with volume.served() as minio:
        fill(minio)
        ok(minio.put("/plain/secret", secret))
        served = histories(minio)
    age(volume)
    container.environ["MINIO_KMS_AUTO_ENCRYPTION"] = "on"
    interrupted(container, volume, "before a completion", "move")
    until(lambda: not lock.is_held(ClusterDirectory.named(volume.drives[0]).run), "the end of the cluster")
    replace_container(container)
    with container.running("server", volume.source, **ROOT):
        found = histories(container.client("root", KEY))
    modes = {row["key"]: row.pop(ENCRYPTION, "") for rows in found.values() for row in rows if "size" in row}
    assert found == served and not minios_files(volume)
    assert modes == dict.fromkeys(modes, "AES256")
    assert not any(secret in path.read_bytes() for path in volume.folder.rglob("*") if path.is_file())


def test_a_move_empties_all_pools(container, tmp_path):
    volume = Volume(tmp_path / "volume", "a{1...4} b{1...4}")
    with volume.served() as minio:
        fill(minio)
        for number in range(30):
            ok(minio.put(f"/plain/spread/{number}", content(number)))
        served = histories(minio)
    assert all(any((volume.folder / name).glob("plain/spread/*")) for name in ("a1", "b1"))
    age(volume)
    code, error = run_to_refusal(container, Volume(volume.folder, "a{1...4}"), "move")
    assert code == 1 and "MinIO has 2 pools" in error and "MinIO can still start" in error
    interrupted(container, volume, "before a folder", "move")
    until(lambda: not lock.is_held(ClusterDirectory.named(volume.drives[0]).run), "the end of the cluster")
    with container.running("server", *volume.pools, **ROOT):
        assert histories(container.client("root", KEY)) == served and not minios_files(volume)


def test_a_lost_journal_and_the_remains_of_a_removal_change_no_copy(small, volume, container, tmp_path):
    with volume.served() as minio:
        ok(minio.put("/first/0", b"replaced"))
        served = histories(minio, buckets=small[1])
    age(volume)
    interrupted(container, volume, "after the first bucket", "move")
    for path in volume.folder.glob(f"d*/{OWN_FOLDER}/import.db*"):
        path.unlink()
    for old, drive in list(zip(small[0].drives, volume.drives, strict=True))[:2]:
        shutil.copytree(old / "first", drive / "first", dirs_exist_ok=True)
    with container.running("server", volume.source, **ROOT):
        assert histories(container.client("root", KEY), buckets=served) == served
    assert items(volume) == ["first/0"]


@pytest.mark.parametrize("mode", ["move", "true"])
def test_a_lost_journal_does_not_make_the_takeovers_own_settings_and_identities_conflicts(container, tmp_path, mode):
    volume = Volume(tmp_path / "minio", FOUR)
    with volume.served() as minio:
        served = fill(minio)
        settings = {
            "/plain?lifecycle": LIFECYCLE,
            "/plain?tagging": TAGS.format("blue"),
            "/plain?policy": json.dumps({"Version": "2012-10-17", "Statement": [PUBLIC]}),
            "/locks?object-lock": DEFAULT_RETENTION,
            "/versions?versioning": VERSIONING.format("Suspended"),
        }
        for target, body in settings.items():
            put_setting(minio, target, body)
        store = Store(minio.address, "root", tmp_path / "mc")
        store.add_user("ann", "readonly")
        store.add_key("ann", "anns-key")
        store.mc("quota set @/plain --size 1GiB")
    age(volume)
    interrupted(container, volume, "before the end", mode)
    for path in volume.folder.glob(f"d*/{OWN_FOLDER}/import.db*"):
        path.unlink()
    with container.running("server", volume.source, **ROOT, **({} if mode == "move" else {VARIABLE: mode})):
        assert not (volume.drives[0] / OWN_FOLDER / "not-imported").exists(), container.output
        root, store = container.client("root", KEY), Store(container.address, "root", None)
        assert histories(root) == served and store.reads("anns-key", "/versions/a")
        assert container.client().get("/plain/sha1").status == 200
        for target, text in zip(settings, ("old", "blue", "s3:GetObject", "<Days>3", "Suspended"), strict=True):
            assert text in root.get(target).body.decode(), target


def test_a_move_takes_over_from_an_unfinished_copy_unless_minio_has_deleted_something(small, volume, container):
    interrupted(container, volume, "before the end", "true")
    until(lambda: not lock.is_held(ClusterDirectory.named(volume.drives[0]).run), "the end of the cluster")
    for drive in volume.drives:
        (drive / "first/1").rename(drive / ".away")
    assert "MinIO has changed its data" in run_to_refusal(container, volume, "move")[1]
    for drive in volume.drives:
        (drive / ".away").rename(drive / "first/1")
    with container.running("server", volume.source, **ROOT, **{VARIABLE: "move"}):
        assert histories(container.client("root", KEY), buckets=small[1]) == small[1] and not minios_files(volume)


def test_a_move_does_not_begin_while_minio_runs(volume, tmp_path, monkeypatch):
    with volume.served() as minio:
        assert "MinIO runs on these drives as process" in in_process(volume, tmp_path, "move")[2]
        monkeypatch.setattr(running, "minio_process", lambda drives: None)  # As if it ran in another container.
        monkeypatch.setattr(running, "polls", lambda *_: [ok(minio.put("/first/later", b"later"))])
        assert "MinIO has just written" in in_process(volume, tmp_path, "move")[2]
    assert not list(volume.folder.glob(f"d*/{OWN_FOLDER}"))


def test_a_move_does_not_begin_without_all_drives_space_secrets_or_consent(volume, container, tmp_path, monkeypatch):
    with volume.served() as minio:
        put_setting(minio, "/other?versioning", EXCLUDED)
    age(volume)
    before = volume.fingerprint(OWN_FOLDER)
    assert "needs every drive" in in_process(Volume(volume.folder, "d{1...3}"), tmp_path, "move-partial")[2]
    with monkeypatch.context() as patch:
        patch.setattr(Fs, "free_space", lambda self, path: (90 * MIB, 900 * MIB))
        assert "the move needs 114" in in_process(volume, tmp_path, "move-partial")[2]
    code, error = run_to_refusal(container, volume, "move")
    assert code == 3 and f"{VARIABLE}=move-partial" in error and "MinIO can still start" in error
    monkeypatch.setattr(drive_secrets, "_WAIT_S", 0.0)
    monkeypatch.setattr(drive_secrets, "recovery_key_on", lambda drive: "")
    assert "could not restore the cluster's secrets" in run_to_refusal(container, volume, "move-partial")[1]
    assert volume.fingerprint(OWN_FOLDER) == before
    with container.running("server", volume.source, **ROOT, **{VARIABLE: "move-partial"}):
        assert items(volume) == ["other"] and not minios_files(volume)


@pytest.mark.parametrize("mode", ["true", "move"])
def test_nothing_is_imported_into_a_cluster_that_has_other_drives(volume, container, tmp_path, mode):
    other, flags = tmp_path / "other", ("--dir", str(tmp_path / "directory"))
    other.mkdir()
    with container.running("server", str(other), *flags, **ROOT):
        pass
    before = volume.fingerprint()
    code, error = run_to_refusal(container, volume, mode, flags)
    assert code != 0 and "its cluster has other drives; choose another --dir" in error
    assert volume.fingerprint() == before
    with container.running("server", str(other), *flags, **ROOT):
        assert container.client("root", KEY).get("/").texts("Buckets/Bucket/Name") == []


def test_a_move_names_the_command_that_accepts_an_empty_folder_as_a_drive(small, volume, container):
    interrupted(container, volume, "between drives", "move")
    until(lambda: not lock.is_held(ClusterDirectory.named(volume.drives[0]).run), "the end of the cluster")
    shutil.rmtree(volume.drives[2])
    volume.drives[2].mkdir()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(drive_secrets, "_WAIT_S", 0.0)
        command = run_to_refusal(container, volume, "move-partial")[1].partition("first run: objstore ")[2]
    assert objstore(*command.splitlines()[0].split(), "--yes", environ=container.environ)[0] == 0
    with container.running("server", volume.source, **ROOT, **{VARIABLE: "move-partial"}):
        assert histories(container.client("root", KEY), buckets=small[1]) == small[1] and not minios_files(volume)


def test_what_only_the_cluster_refuses_is_found_before_the_first_removal(volume, container):
    with volume.served() as minio:
        put_setting(minio, "/first?versioning", EXCLUDED)  # The survey finds this one.
        ok(minio.put("/other/class", b"body", {"x-amz-storage-class": "REDUCED_REDUNDANCY"}))
        rule = "<Expiration><Days>1</Days><ExpiredObjectAllVersions>true</ExpiredObjectAllVersions></Expiration>"
        rule = f"<Rule><ID>all</ID><Status>Enabled</Status><Filter/>{rule}</Rule>"
        put_setting(minio, "/other?lifecycle", f"<LifecycleConfiguration>{rule}</LifecycleConfiguration>")
    age(volume)
    before = volume.fingerprint(OWN_FOLDER)
    code, error = run_to_refusal(container, volume, "move")
    assert code == 3 and "other: setting lifecycle" in error and volume.fingerprint(OWN_FOLDER) == before
    with container.running("server", volume.source, **ROOT, **{VARIABLE: "move-partial"}):
        assert f"the {len(items(volume))} item(s) above" in error and items(volume) == ["first", "other"]


def test_a_key_keeps_its_files_until_every_drive_has_its_fragment(small, volume, container):
    with with_fault(container, volume, "lacking fragment"):
        assert "first/1: its copy lacks full redundancy" in container.output
        assert histories(container.client("root", KEY), buckets=small[1]) == small[1]
    assert {Path(each).parts[:2] for each in minios_files(volume)} == {("first", "1")}
    with container.running("server", volume.source, **ROOT):
        assert histories(container.client("root", KEY), buckets=small[1]) == small[1] and not minios_files(volume)
