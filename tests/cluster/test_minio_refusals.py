"""What `objstore server` refuses before it creates anything, ranges in --drives, and the drives of MinIO."""

import os

import pytest

from objstore.cli.cluster import up
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.identity import drive_problem, inspecting_guards
from objstore.cluster.recovery.drive_places import node_places
from objstore.cluster.setup import replaced_drives
from objstore.cluster.trust import join_token
from objstore.runtime.disk.minio_drives import OWN_FOLDER
from tests.support.cluster import objstore

HOOK = {"MINIO_NOTIFY_WEBHOOK_ENABLE_A": "on"}
SMALL = ("--port", 0, "--part-power", 3)


@pytest.mark.parametrize(
    ("words", "environ", "message"),
    [
        ("", {}, "expected a drive"),
        ("D{4...1}", {}, "ascending range"),
        ("D D", {}, "named twice"),
        ("D http://localhost/d", {}, "only paths, or only URLs"),
        ("http://localhost:9001D1 http://localhost:9002D2", {}, "same scheme and port"),
        ("D --address 9000", {}, "expected HOST:PORT"),
        ("D --sftp address=:22", {}, "no SFTP server"),
        ("D", {"MINIO_ROOT_USER": "root"}, "MINIO_ROOT_PASSWORD is not"),
        ("D", {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD_FILE": "/missing"}, "cannot be read"),
        ("D", {"MINIO_REGION": "%(fernet_keys)s"}, "MINIO_REGION="),
        ("D", {"MINIO_DOMAIN": "a\n[app:main]"}, "MINIO_DOMAIN="),
        ("D", {"MINIO_SERVER_URL": "s3.example"}, "MINIO_SERVER_URL="),
        ("D", {"MINIO_BROWSER": "perhaps"}, "expected on or off"),
        ("D", {"MINIO_STORAGE_CLASS_STANDARD": "EC:2"}, "parity of at most 0"),
        ("D", {"MINIO_DEFAULT_BUCKETS": "photos:all"}, "MINIO_DEFAULT_BUCKETS"),
        ("D", HOOK, "MINIO_NOTIFY_WEBHOOK_ENDPOINT_A"),
        ("D", HOOK | {"MINIO_NOTIFY_WEBHOOK_ENDPOINT_A": "http://a:planted@localhost"}, "AUTH_TOKEN_A"),
        ("D", {"MINIO_IDENTITY_OPENID_CONFIG_URL": "https://localhost"}, "openid-configuration"),
    ],
)
def test_server_names_what_is_wrong_and_creates_nothing(tmp_path, words, environ, message):
    words = [word.replace("D", str(tmp_path / "d")) for word in words.split()]
    code, _, error = objstore("server", *words, environ={"MINIO_ADDRESS": "127.0.0.1:0", **environ})
    assert code != 0 and message in error and "planted" not in error
    assert not os.listdir(tmp_path)


def test_drives_may_have_ranges_in_the_flag_and_in_the_variable(tmp_path):
    assert objstore("init", tmp_path / "a", *SMALL, "--drives", tmp_path / "x{1...4}")[0] == 0
    assert objstore("init", tmp_path / "b", *SMALL, environ={"OBJSTORE_DRIVES": f"{tmp_path}/y{{1...2}}"})[0] == 0
    assert sorted(os.listdir(tmp_path)) == ["a", "b", "x1", "x2", "x3", "x4", "y1", "y2"]
    code, _, error = objstore("init", tmp_path / "c", environ={"OBJSTORE_DRIVES": f"{tmp_path}/z{{1...}}"})
    assert code == 2 and "expected a range" in error


@pytest.fixture
def minios(tmp_path):
    """A drive of MinIO, which the test must not change."""
    drive = tmp_path / "old"
    (drive / ".minio.sys").mkdir(parents=True)
    before = drive.stat().st_mtime_ns
    yield drive
    assert (os.listdir(drive), drive.stat().st_mtime_ns) == ([".minio.sys"], before)


@pytest.mark.parametrize(
    "words",
    [
        "server NEW OLD --address 127.0.0.1:0",
        "server OLD/inner --address 127.0.0.1:0",
        "up OLD --port 0",
        "up DIR --port 0 --drives NEW OLD",
        "up DIR --port 0 --peers 127.0.0.1 --drives OLD",
        "init OLD --port 0",
        "init DIR --port 0 --drives OLD",
        "init DIR --port 0 --zone z1 --ip 127.0.0.1 --drives OLD",
        "join 127.0.0.1:1 --dir DIR --zone z2 --drives OLD",
    ],
)
def test_no_command_creates_a_cluster_on_a_drive_of_minio(tmp_path, minios, words):
    for name, path in {"OLD": minios, "NEW": tmp_path / "new", "DIR": tmp_path / "c"}.items():
        words = words.replace(name, str(path))
    token = join_token.new("fe" * 32, "127.0.0.1:1").text()
    environ = {"OBJSTORE_CLUSTER_SECRET": "a secret of this cluster", "OBJSTORE_JOIN_TOKEN": token}
    code, _, error = objstore(*words.split(), environ=environ)
    assert code != 0 and error.count("objstore import") == 1


@pytest.mark.parametrize("words", ["add DIR n1 OLD --yes", "replace DIR n1 a OLD --yes"])
def test_no_command_adds_a_drive_of_minio(tmp_path, minios, words):
    assert objstore("init", tmp_path / "c", *SMALL, "--drives", tmp_path / "a")[0] == 0
    code, _, error = objstore("drive", *words.replace("DIR", str(tmp_path / "c")).replace("OLD", str(minios)).split())
    assert code != 0 and "objstore import" in error


def test_a_drive_of_minio_in_the_place_of_a_drive_is_not_adopted(tmp_path, minios, monkeypatch):
    directory = ClusterDirectory(tmp_path / "c")
    assert objstore("init", directory.root, *SMALL, "--drives", tmp_path / "a")[0] == 0
    link = directory.nodes / "n1/a"
    link.unlink()
    link.symlink_to(minios / "objstore-data")
    monkeypatch.setattr(os.path, "ismount", lambda path: path == minios)
    assert not replaced_drives.adopt_replacement(link)
    assert "objstore import" in objstore("drive", "replace", directory.root, "n1", "a")[2]
    link.unlink()
    link.symlink_to(minios)
    assert "objstore import" in drive_problem(inspecting_guards(node_places(directory)[0].servers), "a")


def test_a_new_drive_in_the_place_of_one_that_was_taken_over_is_adopted(tmp_path, monkeypatch):
    link, new = tmp_path / "d1", tmp_path / "new"
    new.mkdir()
    link.symlink_to(new / OWN_FOLDER / "objstore-data")
    assert not replaced_drives.adopt_replacement(link) and not os.listdir(new)
    monkeypatch.setattr(os.path, "ismount", lambda path: path == new)
    assert replaced_drives.adopt_replacement(link) and link.is_dir()


def test_drives_of_minio_on_several_hosts_are_not_taken_over(minios):
    code, _, error = objstore("server", f"http://127.0.0.{{1...2}}{minios}", environ={"OBJSTORE_IMPORT_MINIO": "true"})
    assert code != 0 and "several hosts" in error


@pytest.mark.parametrize("has_dir", [False, True])
def test_server_warns_if_the_drives_hold_the_key_of_encrypted_objects(tmp_path, monkeypatch, has_dir):
    monkeypatch.setattr(up, "run", lambda *arguments: 0)
    environ = {"MINIO_ADDRESS": "127.0.0.1:0", "MINIO_KMS_AUTO_ENCRYPTION": "on"}
    code, _, error = objstore("server", tmp_path / "d", *["--dir", tmp_path / "own"] * has_dir, environ=environ)
    assert code == 0 and ("also hold the key" in error) != has_dir
