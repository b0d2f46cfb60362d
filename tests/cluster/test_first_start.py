"""Starting a store from variables, on given drives, and from objstore.testing."""

import http.client
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from objstore.admin.users.owner import OWNER, set_owner_key
from objstore.admin.users.user_file import UserError
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import scan_servers
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from objstore.testing import StoreStartError, temporary_store
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, is_alive, objstore, until
from tests.support.ports import PortBlock
from tests.support.s3 import signed_headers


def status(endpoint, path, *keys):
    host = endpoint.removeprefix("http://")
    with closing(http.client.HTTPConnection(host, timeout=60)) as connection:
        connection.request("GET", path, headers=signed_headers(Signer(*keys), host, "GET", path) if keys else {})
        return connection.getresponse().status


@pytest.mark.parametrize(
    ("environ", "message"),
    [
        ({"OBJSTORE_NODES": "many"}, "OBJSTORE_NODES='many': expected a whole number"),
        ({"OBJSTORE_DEV": "perhaps"}, "expected true or false"),
        ({"OBJSTORE_BUCKETS": "Photos"}, "not a valid bucket name"),
        ({"MINIO_ROOT_USER": "minioadmin"}, "MINIO_ROOT_PASSWORD is not"),
        ({"OBJSTORE_ACCESS_KEY": "abc", "OBJSTORE_SECRET_KEY": "short"}, "OBJSTORE_SECRET_KEY must have 8"),
    ],
)
def test_an_invalid_variable_is_named_and_nothing_is_created(tmp_path, environ, message):
    code, _, error = objstore("up", tmp_path / "c", environ=environ)
    assert code != 0 and message in error and not (tmp_path / "c").exists()


def test_flags_override_variables_and_clusters_on_port_0_share_no_port(tmp_path):
    ports = []
    for name in "ab":
        environ = {"OBJSTORE_CLUSTER": str(tmp_path / name), "OBJSTORE_NODES": "3", "OBJSTORE_DEV": '"TRUE"\r'}
        environ["OBJSTORE_CONSOLE_PORT"] = "tcp://127.0.0.1:8090"
        assert objstore("init", "--nodes", 2, "--port", 0, environ=environ)[0] == 0
        ports += [server.address[1] for server in scan_servers(ClusterDirectory(tmp_path / name))]
    assert len(set(ports)) == 2 * (2 * 3 + 1)


@pytest.mark.long
def test_a_restart_applies_only_what_has_changed(tmp_path):
    block, root = PortBlock(), tmp_path / "c"
    drives = ",".join(str(tmp_path / name / "disk") for name in "abcd")

    def start(secret, port):
        environ = {"MINIO_ROOT_USER": "minioadmin", "MINIO_ROOT_PASSWORD": secret, "OBJSTORE_PORT": str(port)}
        environ |= {"OBJSTORE_DRIVES": drives, "OBJSTORE_NODE_PORT": "0", "OBJSTORE_BUCKETS": "one,two:public"}
        objstore("down", root)
        command = [sys.executable, "-m", "objstore.cli.main", "up", root, "--detach"]
        done = subprocess.run(command, env=environ, capture_output=True, text=True, check=True)
        assert len(done.stdout.splitlines()) <= 15
        return f"http://127.0.0.1:{port}", ClusterDirectory(root).proxy_conf.read_text()

    try:
        url, first = start("minioadmin", block.first)
        assert (status(url, "/one", "minioadmin", "minioadmin"), status(url, "/two")) == (200, 200)
        assert start("minioadmin", block.first)[1] == first
        url, _ = start("a new $ecret", block.first + 1)
        assert [status(url, "/one", "minioadmin", key) for key in ("minioadmin", "a new $ecret")] == [403, 200]
    finally:
        objstore("down", root)
        block.release()


def test_an_ordinary_user_does_not_become_the_owner(tmp_path):
    assert objstore("init", tmp_path / "c", "--dev", "--port", 0)[0] == 0
    assert objstore("user", "add", tmp_path / "c", "admin:owner", "--read", "photos")[0] == 0
    with pytest.raises(UserError, match="admin:owner exists"):
        set_owner_key(ClusterDirectory(tmp_path / "c"), KeyPair.chosen("abc", OWNER, "12345678"), "test")


@pytest.mark.long
def test_private_ends_access_that_a_policy_granted(tmp_path):
    root = tmp_path / "c"

    def start(buckets):
        # An access key with the owner's own name must not prevent the owner's login.
        environ = {"OBJSTORE_ACCESS_KEY": OWNER, "OBJSTORE_SECRET_KEY": "12345678", "OBJSTORE_BUCKETS": buckets}
        objstore("down", root)
        command = [sys.executable, "-m", "objstore.cli.main", "up", root, "--dev", "--port", "0", "--detach"]
        done = subprocess.run(command, env=environ, capture_output=True, text=True, check=True)
        return done.stdout.split("endpoint")[1].split()[0]

    try:
        url = start("one")
        assert objstore("bucket", "set", "one", "--public", "list", "--cluster", root, "--user", "admin:admin")[0] == 0
        assert status(url, "/one") == 200
        assert status(start("one:private"), "/one") == 403
    finally:
        objstore("down", root)


@pytest.mark.long
def test_stores_started_at_once_are_separate():
    with ExitStack() as stack:
        with ThreadPoolExecutor() as pool:
            stores = list(pool.map(lambda name: stack.enter_context(temporary_store(buckets=[name])), ["one", "two"]))
        assert [status(each.endpoint, "/one", each.access_key, each.secret_key) for each in stores] == [200, 404]
    assert not any(each.directory.exists() for each in stores)


@pytest.mark.long
def test_the_fixture_provides_a_store(fresh_objstore_server):
    store = fresh_objstore_server
    assert status(store.endpoint, "/", store.access_key, store.secret_key) == 200


@pytest.mark.long
def test_a_failed_start_reports_its_cause():
    with pytest.raises(StoreStartError, match="not a valid bucket name"), temporary_store(buckets=["A"]):
        pass


@pytest.mark.long
def test_a_killed_test_process_leaves_nothing_behind():
    program = "import objstore.testing as t\nwith t.temporary_store() as s: print(s.directory, flush=True); input()"
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        directory = Path(process.stdout.readline().decode().strip())
        pids = Cluster(directory).pids()
        process.kill()
    assert pids
    until(lambda: not any(map(is_alive, pids)) and not directory.exists(), "the store has stopped and is deleted")
