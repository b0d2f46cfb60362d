"""A drive of `objstore server` never has the root password, and with MINIO_KMS_SECRET_KEY it reveals no secret."""

import base64
import shutil

import pytest

from objstore.cli.minio.directory_place import recovery_key_on
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.recovery.etc_files import contents_of
from objstore.cluster.recovery.recovery_key import read_recovery_key, recovery_secret
from objstore.cluster.recovery.sealed_copy import read_copy
from objstore.runtime.config.cluster import load_cluster
from tests.promises.releases import installed, is_in_history
from tests.support.cluster import objstore
from tests.support.minio_start import DEFAULT_ROOT, Container

pytestmark = pytest.mark.cluster
RELEASE_0_6 = "b03285a7"
KEYS = ("root", "planted-password")
ROOT = dict(zip(DEFAULT_ROOT, KEYS, strict=True))
KMS, OTHER_KMS = ({"MINIO_KMS_SECRET_KEY": f"key:{base64.b64encode(each * 32).decode()}"} for each in (b"a", b"b"))
ENCRYPTED = {"x-amz-server-side-encryption": "AES256"}


@pytest.fixture
def container(tmp_path):
    with Container("objstore", tmp_path) as found:
        found.environ |= ROOT
        yield found


def new_container(home):
    shutil.rmtree(home / ".local", ignore_errors=True)


def fill(container):
    root = container.client(*KEYS)
    assert (root.put("/box").status, root.put("/box/a", b"private", ENCRYPTED).status) == (200, 200)


def is_readable(container):
    return container.client(*KEYS).get("/box/a").body == b"private"


def secrets_of(drive):
    etc = ClusterDirectory.named(drive).etc
    root_secret = (etc / "keymaster.conf").read_text().partition("encryption_root_secret = ")[2].split()[0]
    return [load_cluster(etc).secrets.suffix, root_secret.encode(), read_recovery_key(etc).encode()]


def files_with(words, *folders):
    paths = (folder / name for top in folders for folder, _, names in top.walk() for name in names)
    return [path for path in paths if path.is_file() and any(word in path.read_bytes() for word in words)]


def test_a_sealed_drive_reveals_no_secret_and_starts_only_with_its_key(container, tmp_path):
    drive = tmp_path / "data"
    with container.running("server", drive, **KMS):
        fill(container)
        assert files_with([*secrets_of(drive), KEYS[1].encode()], drive) == []
    code, _, error = objstore("up", drive, environ=ROOT)
    assert code == 78 and "MINIO_KMS_SECRET_KEY, which is not set" in error
    new_container(tmp_path)
    for variables in ({}, OTHER_KMS):
        code, _, error = objstore("server", drive, environ=container.environ | variables | {"OBJSTORE_LOG": "files"})
        assert code == 78 and "MINIO_KMS_SECRET_KEY" in error


@pytest.mark.long
@pytest.mark.parametrize("drives", ["d1", "d{1...4}"])
def test_an_existing_store_is_sealed_and_its_key_replaced(container, tmp_path, drives):
    words, first = ("server", tmp_path / drives), tmp_path / "d1"
    with container.running(*words):
        fill(container)
        exposed = secrets_of(first)
    with container.running(*words, **KMS):
        assert is_readable(container)
        assert files_with([*exposed, *secrets_of(first)], *tmp_path.glob("d?")) == []
        recovery_key = objstore("recovery-key", first)[1].strip()
    assert read_copy(first / "objstore-data").unseal([recovery_secret(exposed[-1].decode())]) is None
    assert "sealed with another" in container.fails(*words, **OTHER_KMS)[1]

    new_container(tmp_path)
    with container.running(*words, **OTHER_KMS, OBJSTORE_RECOVERY_KEY=recovery_key):
        assert is_readable(container)
    new_container(tmp_path)
    assert container.fails(*words, **KMS)[0] == 78
    with container.running(*words, **OTHER_KMS):
        assert is_readable(container)


@pytest.mark.long
def test_the_drives_get_a_new_recovery_key_at_once(container, tmp_path):
    words = ("server", tmp_path / "d{1...2}")
    with container.running(*words):
        fill(container)
        assert objstore("recovery-key", tmp_path / "d1", "--new")[1].strip() == recovery_key_on(tmp_path / "d2")
    new_container(tmp_path)
    with container.running(*words):
        assert is_readable(container)


@pytest.mark.long
@pytest.mark.parametrize(("drives", "variables"), [("d1", {}), ("d1", KMS), ("d{1...4}", {}), ("d{1...4}", KMS)])
def test_the_drives_of_release_0_6_lose_the_root_password(container, tmp_path, earlier_program, drives, variables):
    words, first, today = ("server", tmp_path / drives), tmp_path / "d1", container.program
    container.program = earlier_program
    with container.running(*words, **variables):
        fill(container)
        owners_key = objstore("user", "key", first, "admin:owner")[1]
    assert "chosen-owner" in read_copy(first / "objstore-data").keys
    container.program = today
    new_container(tmp_path)

    with container.running(*words, **variables):
        assert is_readable(container)
        assert objstore("user", "key", first, "admin:owner")[1] not in ("", owners_key)  # It came from the password.
        recovery = recovery_secret(read_recovery_key(ClusterDirectory.named(first).etc))
    assert files_with([KEYS[1].encode()], tmp_path) == []
    for drive in tmp_path.glob("d?"):
        copy = read_copy(drive / "objstore-data")
        assert list(copy.keys) == ["recovery", *["kms"] * bool(variables)]
        assert not any(KEYS[1].encode() in data for data in contents_of(copy.unseal([recovery])).values())


@pytest.fixture(scope="module")
def earlier_program(tmp_path_factory):
    """The command of release 0.6."""
    if not is_in_history(RELEASE_0_6):
        pytest.skip("this checkout lacks the history")
    return installed(RELEASE_0_6, tmp_path_factory.mktemp("earlier") / "checkout")
