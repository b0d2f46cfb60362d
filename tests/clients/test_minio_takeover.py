"""`objstore server` with OBJSTORE_IMPORT_MINIO, on drives that a real MinIO has written."""

import shutil
import signal
import socket
import subprocess
import uuid
from contextlib import contextmanager

import pytest

from objstore.cli.minio import copying
from objstore.client.copying.s3.upload import S3Upload
from objstore.client.errors import RequestRefused
from objstore.cluster.directory import ClusterDirectory
from objstore.migrate.importing import keys
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import OWN_FOLDER
from objstore.runtime.process import lock
from tests.clients.test_import_identities import Store
from tests.support.cluster import PATIENCE_S, objstore, until
from tests.support.importing import KEY, lock_of, ok
from tests.support.minio_drives import FOUR, ONE, Volume, fill, flip, histories
from tests.support.minio_start import IMAGE, Container

pytestmark = [pytest.mark.cluster, pytest.mark.long]
ROOT = {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": KEY}
VARIABLE = "OBJSTORE_IMPORT_MINIO"


@pytest.fixture(scope="module")
def originals(tmp_path_factory):
    found = {}
    for pattern in (ONE, FOUR):
        volume = Volume(tmp_path_factory.mktemp("minio"), pattern)
        with volume.served() as minio:
            store = Store(minio.address, "root", volume.folder / "mc")
            store.add_user("ann", "readonly")
            store.add_key("root", "roots-key")
            found[pattern] = volume, fill(minio)
    return found


@pytest.fixture
def container(tmp_path):
    with Container("objstore", tmp_path) as found:
        yield found


@contextmanager
def started(container, volume, mode):
    """Yields the process of a start, and kills it afterwards."""
    command = [IMAGE / "docker-entrypoint.sh", "server", volume.source, "--address", "{}:{}".format(*container.address)]
    environ = container.environ | ROOT | {VARIABLE: mode}
    with (
        (container.folder / "output").open("wb") as output,
        subprocess.Popen(command, env=environ, stdin=subprocess.DEVNULL, stdout=output, stderr=output) as process,
    ):
        try:
            yield process
        finally:
            process.kill()
    until(lambda: not lock.is_held(ClusterDirectory.named(volume.drives[0]).run), "the end of the cluster")


def replace_container(container):
    shutil.rmtree(container.folder / ".local", ignore_errors=True)


def in_process(volume, tmp_path, mode):
    environ = ROOT | {"MINIO_ADDRESS": "127.0.0.1:0", "HOME": str(tmp_path), VARIABLE: mode}
    return objstore("server", volume.source, environ=environ)


@pytest.mark.parametrize("pattern", [ONE, FOUR])
def test_an_import_survives_kills_and_leaves_the_way_back_to_minio(originals, container, tmp_path, pattern):
    volume, served = originals[pattern][0].copied_to(tmp_path / "volume"), originals[pattern][1]
    before, first = volume.fingerprint(), volume.drives[0]
    with started(container, volume, "true"):
        until((first / OWN_FOLDER).exists, "the hidden folder")
    replace_container(container)
    with started(container, volume, "true") as process:
        until(lambda: "locks: 3 copied" in container.output or process.poll() is not None, "the first bucket")
        process.send_signal(signal.SIGSTOP)
        assert "Total:" not in container.output and process.poll() is None, container.output
        probes = ("/minio/health/live", "/health/live", "/minio/health/ready", "/health/serving")
        assert [container.client().get(path).status for path in probes] == [200, 200, 503, 503]
        refusal = container.client("root", KEY).put("/plain/early", bytes(1 << 20))
        assert refusal.status == 503 and b"is taking over MinIO's data" in refusal.body
        assert "cannot read data" in objstore("ready", first, "--readable")[2]
    replace_container(container)
    code, _, error = in_process(volume, tmp_path, "")
    assert code != 0 and "import has not ended" in error

    with container.running("server", volume.source, **ROOT, **{VARIABLE: "true"}):
        root, store = container.client("root", KEY), Store(container.address, "root", None)
        assert histories(root) == served and lock_of(root, "/locks/held")[2]
        assert store.reads("ann", "/plain/sha1") and store.reads("roots-key", "/plain/sha1")
        assert objstore("ready", first)[0] == 0 and "have been imported" in container.output
        ok(root.delete("/plain/sha1"))
        ok(root.put("/plain/new", b"written to objstore"))
        changed = histories(root)
    assert volume.fingerprint(OWN_FOLDER) == before

    own = {path: state for path, state in volume.fingerprint().items() if OWN_FOLDER in path.parts}
    with volume.served(MINIO_SCANNER_SPEED="fastest") as minio:
        assert minio.get("/").texts("Buckets/Bucket/Name") == sorted(served) and histories(minio) == served
        ok(minio.put("/plain/later", b"written to MinIO"))
    assert own.items() <= volume.fingerprint().items()

    replace_container(container)
    with container.running("server", volume.source, **ROOT, **{VARIABLE: "move"}):
        assert histories(container.client("root", KEY)) == changed and "=move is ignored" in container.output
        assert "MinIO has run since the import" in container.output and "remove everything" not in container.output
    for drive in volume.drives:
        subprocess.run(f"rm -r {drive}/.minio.sys {drive}/*", shell=True, check=True)
    replace_container(container)
    with container.running("server", volume.source, **ROOT):
        assert histories(container.client("root", KEY)) == changed and "MinIO's files" not in container.output


def test_a_takeover_with_minios_key_leaves_only_sealed_secrets(originals, container, tmp_path):
    volume, sealed = originals[ONE][0].copied_to(tmp_path / "volume"), {"MINIO_KMS_SECRET_KEY": f"key:{'A' * 43}="}
    for variables in ({VARIABLE: "true"}, {}):
        with container.running("server", volume.source, **ROOT, **sealed, **variables):
            assert histories(container.client("root", KEY)) == originals[ONE][1]
        assert not list(volume.drives[0].rglob("swift.conf"))
        replace_container(container)
    assert "MINIO_KMS_SECRET_KEY, which is not set" in container.fails("server", volume.source, **ROOT)[1]


def test_systemd_is_asked_to_wait_before_the_takeover_reads_the_drives(tmp_path, monkeypatch):
    volume, name = Volume(tmp_path), f"objstore-{uuid.uuid4()}"
    (volume.drives[0] / ".minio.sys").mkdir(parents=True)
    monkeypatch.setenv("NOTIFY_SOCKET", f"@{name}")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as systemd:
        systemd.bind(f"\0{name}")
        assert "cannot read MinIO's drives" in in_process(volume, tmp_path, "true")[2]
        assert int(systemd.recv(100).removeprefix(b"EXTEND_TIMEOUT_USEC=")) > 30 * 86_400 * 10**6


def test_nothing_is_written_without_consent_or_without_space(originals, tmp_path, monkeypatch):
    volume = originals[FOUR][0]
    before = volume.fingerprint()
    code, _, error = in_process(volume, tmp_path, "")
    assert code != 0 and f"{VARIABLE}=true" in error and len(error.splitlines()) == 4
    assert "expected true, partial, " in in_process(volume, tmp_path, "perhaps")[2]
    # The objects have 9 MiB, of which 2+2 stores twice as much.
    monkeypatch.setattr(Fs, "free_space", lambda self, path: (16 << 20, 32 << 20))
    code, _, error = in_process(volume, tmp_path, "true")
    assert code == 1 and "the import needs" in error and "16 MiB are free" in error
    assert volume.fingerprint() == before


def test_unreadable_objects_prevent_the_start_until_their_loss_is_accepted(originals, container, tmp_path):
    volume, served = originals[ONE][0].copied_to(tmp_path / "volume"), originals[ONE][1]
    bucket = volume.drives[0] / "plain"
    flip(bucket / "sha1/xl.meta", 60)
    code, _, error = in_process(volume, tmp_path, "true")
    assert code == 3 and "plain/sha1: its xl.meta is damaged" in error and f"{VARIABLE}=partial" in error
    assert not (volume.drives[0] / OWN_FOLDER).exists()

    flip(bucket / "sha1/xl.meta", 60)
    flip(bucket / "sha1/xl.meta")  # Damage to a body shows only when it is copied.
    with started(container, volume, "true") as process:
        assert process.wait(PATIENCE_S) == 3 and "plain/sha1: the body does not match" in container.output
    with container.running("server", volume.source, **ROOT, **{VARIABLE: "partial"}):
        served = served | {"plain": [row for row in served["plain"] if row["key"] != "sha1"]}
        assert histories(container.client("root", KEY)) == served
        assert "plain/sha1" in container.output and "the import was partial" in container.output
        report = objstore("doctor", "--cluster", volume.drives[0], environ=container.environ)[1]
        assert "warning: import: the import was partial" in report
    assert (
        (volume.drives[0] / OWN_FOLDER / "not-imported").read_text().startswith("plain/sha1: the body does not match")
    )


def test_failing_writes_never_pass_for_unreadable_objects(originals, container, tmp_path, monkeypatch):
    def refuse(*_):
        raise RequestRefused("the drives are full", 507)

    monkeypatch.setattr(S3Upload, "put_parts", refuse)
    monkeypatch.setattr(keys, "_PAUSES_S", (0.0,))
    monkeypatch.setattr(copying, "_ATTEMPTS", 1)
    volume = originals[ONE][0].copied_to(tmp_path / "volume")
    environ = container.environ | ROOT | {VARIABLE: "partial", "OBJSTORE_LOG": "files"}
    code, _, error = objstore("server", volume.source, "--address", "{}:{}".format(*container.address), environ=environ)
    assert code == 1 and "plain/parts: the drives are full" in error and "requests keep failing" in error
    assert "import has not ended" in in_process(volume, tmp_path, "")[2]
