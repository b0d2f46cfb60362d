"""An absent variable never opens a store of `objstore server`, and a new container undoes no acknowledged change."""

import json
import shutil
from dataclasses import replace

import pytest

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.recovery.drive_copies import EtcSnapshot
from objstore.cluster.recovery.sealed_copy import read_copy
from tests.support.cluster import objstore, until
from tests.support.minio_start import DEFAULT_KEYS, DEFAULT_ROOT, Container, quietly

pytestmark = pytest.mark.cluster
KEYS = ("root", "a root's password")
ROOT = dict(zip(DEFAULT_ROOT, KEYS, strict=True))
UNSET = dict.fromkeys(ROOT, "")
DRIVES = ["data", pytest.param("d{1...4}", marks=pytest.mark.long)]


@pytest.fixture
def container(tmp_path):
    with Container("objstore", tmp_path) as found:
        yield found


def new_container(home):
    shutil.rmtree(home / ".local", ignore_errors=True)


def keys_of(drive, user):
    (found, *_) = (
        each for each in json.loads(objstore("user", "list-keys", drive, "--json")[1]) if each["user"] == user
    )
    return found["id"], objstore("user", "secret", drive, found["id"])[1].strip()


@pytest.mark.parametrize("drives", DRIVES)
def test_a_store_generates_its_keys_and_needs_the_variables_once_it_has_had_them(container, tmp_path, drives):
    words, first = ("server", tmp_path / drives), tmp_path / drives.replace("{1...4}", "1")
    with container.running(*words, **UNSET):
        generated = keys_of(first, "admin:owner")
        assert container.client(*DEFAULT_KEYS).get("/").status == 403
        assert container.client(*generated).put("/private").status == 200
    assert generated[1] not in container.output

    new_container(tmp_path)
    with container.running(*words, **ROOT):
        assert [container.client(*each).get("/private").status for each in (generated, KEYS)] == [403, 200]
        assert objstore("user", "secret", first, KEYS[0])[0] == 1
        shown = json.loads(objstore("env", first, "--json")[1])
        assert container.client(shown["access_key"], shown["secret_key"]).get("/private").status == 200

    new_container(tmp_path)
    code, output = container.fails(*words, **UNSET)
    assert code == 78 and "MINIO_ROOT_USER and MINIO_ROOT_PASSWORD, which are not set" in output


@pytest.mark.long
def test_generated_keys_outlast_a_container(container, tmp_path):
    with container.running("server", tmp_path / "d{1...4}", **UNSET):
        generated = keys_of(tmp_path / "d1", "admin:owner")
    new_container(tmp_path)
    for command in ("up", "init", "env"):
        code, _, error = objstore(command, tmp_path / "d1")
        assert code == 78 and "is a drive of a stopped store" in error
    with container.running("server", tmp_path / "d{1...4}", **UNSET):
        assert container.client(*generated).get("/").status == 200


@pytest.mark.long
@pytest.mark.parametrize("command", ["server", "up"])
def test_a_store_with_the_well_known_keys_starts_only_if_they_are_named(container, tmp_path, command):
    with container.running("server", tmp_path / "data"):
        pass
    code, _, error = objstore(command, tmp_path / "data", environ=container.environ | UNSET)
    assert code == 78 and "well-known root keys" in error and "MINIO_ROOT_PASSWORD" in error


def remove_by_command(container, drive):
    assert objstore("user", "remove", drive, "admin:bob")[::2] == (0, "")


def remove_in_console(container, drive):
    console = replace(container.client(), address=("127.0.0.1", container.console_port))
    login = dict(zip(("X-Auth-User", "X-Auth-Key"), DEFAULT_KEYS, strict=True))
    until(lambda: quietly(lambda: console.get("/auth/v1.0", login).status == 200), "the console")
    token = {"X-Auth-Token": console.get("/auth/v1.0", login).headers["x-auth-token"]}
    assert console.ask("DELETE", "/api/v1/users/admin:bob", headers=token).status == 200


@pytest.mark.parametrize("remove", [remove_by_command, pytest.param(remove_in_console, marks=pytest.mark.long)])
def test_a_removed_user_stays_removed_if_the_container_is_killed_at_once(container, tmp_path, remove):
    words, drive = ("server", tmp_path / "d{1...2}"), tmp_path / "d1"
    with container.running(*words):
        assert objstore("user", "add", drive, "admin:bob", "--group", ".admin")[0] == 0
        bob = container.client(*keys_of(drive, "admin:bob"))
        until(lambda: bob.get("/").status == 200, "the new user")
        digest = EtcSnapshot.take(ClusterDirectory.named(drive).etc).header.digest
        until(lambda: read_copy(drive / "objstore-data").header.digest == digest, "the user is on the drives")
        remove(container, drive)
        container.process.kill()
    new_container(tmp_path)
    with container.running(*words):
        assert bob.get("/").status == 403
        assert "bob" not in objstore("user", "list", drive)[1]
