"""Starts on hosts that change file modes, on FUSE file systems, and as a user who has no home."""

import os
import shutil
import socket
import stat
import subprocess
import sys
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from objstore.cli.minio.directory_place import place_for
from objstore.cluster.directory import ClusterDirectory, temporary_state_folder
from objstore.runtime.process.control import send_command
from objstore.testing import StoreStartError, temporary_store
from tests.support.cluster import PATIENCE_S, Cluster, objstore, until
from tests.support.faulty_drive import FaultyDrive
from tests.support.minio_start import DEFAULT_KEYS, Container
from tests.support.mounts import CannotMount
from tests.support.packages import programs

pytestmark = pytest.mark.cluster
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root may mount file systems and become another user")
UNKNOWN_USER = 54_321
AS_UNKNOWN_USER = ("setpriv", f"--reuid={UNKNOWN_USER}", f"--regid={UNKNOWN_USER}", "--clear-groups")
BODIES = {"small": b"small", "large": os.urandom(3 << 20)}
ENCRYPTED = {"x-amz-server-side-encryption": "AES256"}


@pytest.fixture
def container(tmp_path):
    with Container("objstore", tmp_path) as found:
        yield found


def write_objects(container):
    client = container.client(*DEFAULT_KEYS)
    assert client.put("/bucket").status == 200
    for name, body in BODIES.items():
        assert client.put(f"/bucket/{name}", body=body, headers=ENCRYPTED).status == 200


def read_objects(container):
    client = container.client(*DEFAULT_KEYS)
    assert {name: client.get(f"/bucket/{name}").body for name in BODIES} == BODIES


def private_files(*folders):
    files = (path for folder in folders for path in folder.rglob("*") if path.is_file())
    return {path for path in files if stat.S_IMODE(path.stat().st_mode) == 0o600}


@pytest.mark.long_except("fsGroup")
@pytest.mark.parametrize("change", ["g+rwX", "777"], ids=["fsGroup", "chmod -R"])
def test_every_generated_secret_gets_its_mode_back(container, tmp_path, change):
    drives = [tmp_path / "d1", tmp_path / "d2"]
    with container.running("server", *drives):
        write_objects(container)
    directory = ClusterDirectory.named(drives[0])
    secrets = private_files(directory.etc, *(drive / "objstore-data/configuration" for drive in drives))
    secrets |= {drive / ".objstore-key" for drive in drives}
    subprocess.run(["chmod", "-R", change, directory.root, *drives], check=True)
    with container.running("server", *drives):
        read_objects(container)
        assert secrets <= private_files(directory.etc, *drives)
    assert "keymaster.conf has secrets, so its mode was changed" in container.output


@contextmanager
def mounted(point, program, *words):
    """Mounts a FUSE file system with `program WORDS POINT`."""
    if not os.access("/dev/fuse", os.R_OK | os.W_OK):
        raise CannotMount("there is no /dev/fuse")
    point.mkdir()
    command = [programs({program: program})[program], *words, point]
    subprocess.run(command, check=True, timeout=PATIENCE_S)
    try:
        yield point
    finally:
        subprocess.run(["umount", "--lazy", point], check=True)


def mergerfs(folder, options):
    branches = [folder / "branch1", folder / "branch2"]
    for branch in branches:
        branch.mkdir(exist_ok=True)
    return mounted(folder / "pool", "mergerfs", "-o", f"minfreespace=1M,{options}", ":".join(map(str, branches)))


@as_root
@pytest.mark.long
@pytest.mark.parametrize("policy", ["epmfs", "mfs", "rand"])
def test_mergerfs_with_a_cache_serves(container, tmp_path, policy):
    with mergerfs(tmp_path, f"cache.files=auto-full,category.create={policy}") as pool:
        with container.running("server", pool):
            write_objects(container)
        with container.running("server", pool):
            read_objects(container)
            assert objstore("check", "--cluster", pool, "--read-data")[0] == 0


@as_root
@pytest.mark.long
@pytest.mark.parametrize("is_new", [True, False], ids=["new", "existing"])
@pytest.mark.parametrize(
    ("options", "feature"), [("cache.files=off", "(mmap); mount mergerfs"), ("xattr=nosys", "extended attributes")]
)
def test_mergerfs_without_a_feature_is_refused_by_its_name(container, tmp_path, options, feature, is_new):
    if not is_new:
        with container.running("server", tmp_path / "branch1"):
            write_objects(container)
        (tmp_path / "branch1/.objstore/nodes/n1/branch1").unlink()
        (tmp_path / "branch1/.objstore/nodes/n1/branch1").symlink_to(tmp_path / "pool/objstore-data")
    with mergerfs(tmp_path, options) as pool:
        code, output = container.fails("server", pool)
    assert code == 78 and feature in output and "Traceback" not in output, output


@as_root
@pytest.mark.long
def test_mergerfs_without_a_cache_is_refused_as_a_further_drive(tmp_path):
    assert objstore("init", tmp_path / "cluster", "--port", 0, "--drives", tmp_path / "d1")[0] == 0
    with mergerfs(tmp_path, "cache.files=off") as pool:
        code, _, error = objstore("drive", "add", "--cluster", tmp_path / "cluster", "n1", pool, "--yes")
    assert code != 0 and "(mmap)" in error, error


@as_root
@pytest.mark.long
def test_ntfs_serves_with_a_warning_about_its_modes(container, tmp_path):
    with open(image := tmp_path / "image", "wb") as file:
        file.truncate(512 << 20)
    subprocess.run([programs({"mkntfs": "ntfs-3g"})["mkntfs"], "-qfF", image], check=True, capture_output=True)
    with mounted(tmp_path / "ntfs", "ntfs-3g", image) as drive:
        with container.running("server", drive):
            write_objects(container)
        with container.running("server", drive):
            read_objects(container)
            assert objstore("ready", drive, "--wait", 60)[0] == 0
    assert "keymaster.conf has secrets, and its mode 777 cannot be changed" in container.output


@pytest.fixture
def public():
    """A folder that the unknown user can reach and write to, unlike those of pytest."""
    code = f"import objstore; open({sys.executable!r})"
    if subprocess.run([*AS_UNKNOWN_USER, sys.executable, "-c", code], capture_output=True).returncode:
        pytest.skip("other users cannot read this checkout or its Python")
    folder = Path(tempfile.mkdtemp())
    folder.chmod(0o777)
    yield folder
    shutil.rmtree(folder)


@as_root
@pytest.mark.long
@pytest.mark.parametrize("count", [1, 4])
def test_a_user_without_a_passwd_entry_and_without_home_can_serve(container, public, count):
    drives = [public / f"d{number}" for number in range(count)]
    del container.environ["HOME"]
    container.within = AS_UNKNOWN_USER
    with container.running("server", *drives, TMPDIR=public):
        write_objects(container)
    for folder in public.glob("objstore-of-user-*"):
        shutil.rmtree(folder)
    with container.running("server", *drives, TMPDIR=public):
        read_objects(container)


@as_root
@pytest.mark.long_except("status")
@pytest.mark.parametrize("command", ["status", "down", "up", "env", "doctor", "ls --cluster", "user list"])
def test_a_directory_of_another_user_is_not_reported_as_missing(public, command):
    (public / "store/etc").mkdir(parents=True)
    (public / "store").chmod(0o700)
    words = [*AS_UNKNOWN_USER, sys.executable, "-m", "objstore.cli.main", *command.split(), public / "store"]
    done = subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_S)
    assert done.stderr == f"objstore: {public}/store: Permission denied; run this as its owner, root\n"
    assert done.returncode == 78


@as_root
@pytest.mark.long
def test_secrets_of_another_owner_get_a_warning(container, public):
    """OpenShift gives a pod any user, and makes the volume writable for that user's group."""
    with container.running("server", public / "d1"):
        write_objects(container)
    subprocess.run(["chgrp", "-R", str(UNKNOWN_USER), public], check=True)
    subprocess.run(["chmod", "-R", "g+rwX", public], check=True)
    container.within = AS_UNKNOWN_USER
    with container.running("server", public / "d1"):
        read_objects(container)
        assert container.client(*DEFAULT_KEYS).put("/bucket/new", body=b"new").status == 200
    assert "keymaster.conf has secrets, and its mode 660 cannot be changed" in container.output


@as_root
@pytest.mark.long
def test_a_file_system_without_socket_files_serves_and_obeys_commands(container, tmp_path):
    (tmp_path / "backing").mkdir()
    with FaultyDrive(tmp_path / "fuse", tmp_path / "backing"):
        with socket.socket(socket.AF_UNIX) as sock, pytest.raises(OSError, match="not implemented"):
            sock.bind(str(tmp_path / "fuse/s"))
        with container.running("server", tmp_path / "d1", "--dir", tmp_path / "fuse/cluster"):
            write_objects(container)
            assert send_command(tmp_path / "fuse/cluster/run", {"do": "status"})["ok"]


@pytest.mark.parametrize("command", ["main", "services"])
def test_another_operating_system_gets_one_line(tmp_path, command):
    (tmp_path / "sitecustomize.py").write_text("import os, sys\nsys.platform = 'darwin'\ndel os.sched_getaffinity\n")
    words = [sys.executable, "-m", f"objstore.cli.{command}", "up", tmp_path]
    done = subprocess.run(words, env={**os.environ, "PYTHONPATH": str(tmp_path)}, capture_output=True, text=True)
    (line,) = done.stderr.splitlines()
    assert done.returncode == 78 and "Linux" in line and "image" in line


def test_a_store_for_tests_says_that_it_needs_linux(monkeypatch):
    monkeypatch.setattr(sys, "platform", "darwin")
    with pytest.raises(StoreStartError, match="Linux is needed"), temporary_store():
        pass


@as_root
def test_a_temporary_folder_that_another_user_has_taken_is_not_used(tmp_path):
    drives, folder = [tmp_path / "d1", tmp_path / "d2"], temporary_state_folder(tmp_path)
    (planted := folder / ".objstore-0123456789abcdef").joinpath("etc").mkdir(parents=True)
    drives[0].mkdir()
    (drives[0] / ".objstore").symlink_to(planted)
    (drives[0] / ".objstore-key").write_text(f"{planted.name} key\n")
    environ = {"TMPDIR": str(tmp_path)}
    assert place_for(drives, environ).directory.root == ClusterDirectory.named(drives[0]).root == planted
    os.chown(folder, UNKNOWN_USER, -1)
    assert ClusterDirectory.named(drives[0]).root != planted
    other = place_for(drives, environ).directory.root.parent
    with suppress(OSError):
        other.rmdir()
    assert other != folder


@as_root
@pytest.mark.long
@pytest.mark.parametrize("drives", ["in the directory", "of a node"])
def test_other_users_can_read_no_object_of_a_directory_that_was_open_to_them(container, public, drives):
    def readable():
        command = [*AS_UNKNOWN_USER, "grep", "-rls", "-e", "planted", public]
        return subprocess.run(command, capture_output=True, text=True).stdout.split()

    port = container.ports.first
    for folder in (public / "store", public / "d1"):
        folder.mkdir()
        folder.chmod(0o755)
    variables = {"OBJSTORE_PORT": port, "OBJSTORE_CONSOLE_PORT": port + 1, "OBJSTORE_REPLICAS": 1}
    if drives == "of a node":
        variables |= {"OBJSTORE_PEERS": "127.0.0.1", "OBJSTORE_DRIVES": public / "d1"}
        variables |= {"OBJSTORE_CLUSTER_SECRET": "a secret of the cluster"}
    else:
        variables |= {"OBJSTORE_NODES": 1}
    with container.running("up", public / "store", host=None, **variables):
        client = container.client(*DEFAULT_KEYS)
        assert client.put("/planted").status == client.put("/planted/a", b"planted body").status == 200
        assert readable() == []
    subprocess.run(["chmod", "-R", "go+rX", public], check=True)  # Release 0.6 has left these modes.
    assert readable()
    with container.running("up", public / "store", host=None, **variables):
        until(lambda: readable() == [], "the closed folders")


@as_root
@pytest.mark.long
@pytest.mark.parametrize("failing", [0, 3])
@pytest.mark.parametrize("command", ["server", "up"])
def test_a_store_starts_although_one_drive_fails_every_call(container, tmp_path, command, failing):
    drives, port = [tmp_path / f"d{number}" for number in range(4)], container.ports.first
    words = ("server", *drives) if command == "server" else ("up", tmp_path / "store", "--drives", *drives)
    options = {"host": None, "OBJSTORE_BIND": "127.0.0.1", "OBJSTORE_PORT": port, "OBJSTORE_CONSOLE_PORT": port + 1}
    cluster = drives[1] if command == "server" else tmp_path / "store"
    for drive in drives:
        drive.mkdir()
    with FaultyDrive(drives[failing], tmp_path / "backing") as faulty:
        with container.running(*words, **options):
            write_objects(container)
        faulty.fail("eio")
        shutil.rmtree(tmp_path / ".local", ignore_errors=True)
        with container.running(*words, **options):
            read_objects(container)
            assert objstore("user", "add", cluster, "admin:bob")[0] == 0
            code, output, _ = objstore("status", cluster)
            assert code != 0 and f"d{failing}" in output and "Input/output error" in output
            assert f"d{failing}" in "".join(objstore("doctor", cluster)[1:])


@as_root
@pytest.mark.long
def test_the_commands_of_root_leave_the_store_to_its_user(container, public):
    def as_root(*words):
        done = subprocess.run([sys.executable, "-m", "objstore.cli.main", *words], capture_output=True, text=True)
        assert done.returncode == 0 and "warning" not in done.stderr, done.stderr

    words, cluster = ("server", public / "d{1...2}"), ("--cluster", public / "d1")
    container.within, container.environ["HOME"] = AS_UNKNOWN_USER, str(public / "home")
    with container.running(*words):
        write_objects(container)
        as_root("user", "add", "admin:bob", "--key", "the-key-of-bob", *cluster)
        as_root("config", "set", "location=eu-test-1", *cluster)
        as_root("recovery-key", "--new", *cluster)
        until(lambda: container.client("admin:bob", "the-key-of-bob").get("/").status == 200, "the new user")
    as_root("user", "rotate-tokens", *cluster)
    assert [path for path in public.rglob("*") if path.lstat().st_uid != UNKNOWN_USER] == []
    shutil.rmtree(public / "home")
    with container.running(*words):
        read_objects(container)


@as_root
@pytest.mark.long
@pytest.mark.parametrize("command", ["status", "down"])
def test_a_running_store_of_another_user_is_not_reported_as_stopped(public, command):
    (public / "store").mkdir(mode=0o755)
    with Cluster(public / "store", nodes=1, replicas=1):
        words = [*AS_UNKNOWN_USER, sys.executable, "-m", "objstore.cli.main", command, public / "store"]
        done = subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_S)
    assert done.returncode == 78 and "Permission denied; run this as its owner" in done.stderr


@as_root
@pytest.mark.long
def test_a_closed_home_and_working_directory_hinder_nothing(container, public, monkeypatch):
    """sudo and a container's --user leave both."""
    (public / "closed").mkdir(mode=0o700)
    monkeypatch.chdir(public / "closed")
    container.within, container.environ["HOME"] = AS_UNKNOWN_USER, str(public / "closed")
    environ = container.environ | {"OBJSTORE_CLUSTER": str(public / "d1")}
    with container.running("server", public / "d{1...2}", TMPDIR=public):
        write_objects(container)
        for words in ("env aws", "user list", "ls bucket", "traffic", "config get location", "ring status"):
            command = [*AS_UNKNOWN_USER, container.program, *words.split()]
            done = subprocess.run(command, env=environ, capture_output=True, text=True, timeout=PATIENCE_S)
            assert done.returncode == 0, (words, done.stderr)
