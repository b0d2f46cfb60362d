"""Clusters of real processes that lose their directories, and come back from their drives."""

import http.client
import os
import re
import shutil
import time
from contextlib import ExitStack, closing

import pytest

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.recovery.drive_copies import EtcSnapshot
from objstore.cluster.recovery.recovery_key import read_recovery_key
from objstore.cluster.recovery.sealed_copy import read_copy
from objstore.cluster.state import members
from objstore.cluster.state.ring_manifest import read_manifest
from objstore.ring.formats.ring_file import load
from objstore.runtime.disk.devices import LINKED_DATA
from objstore.runtime.disk.fs import Fs
from tests.s3.signing import Signer, sha256
from tests.support import warm
from tests.support.cluster import PATIENCE_S, objstore, until
from tests.support.events import Webhook, notification, queue_rule, summary
from tests.support.ports import PortBlock

KEYS = ("owner", "the owner's secret")
ENCRYPTED = {"x-amz-server-side-encryption": "AES256"}


class Node:
    """One `objstore up`, whose output is kept outside its directory."""

    def __init__(self, root, stack, host, port, *options):
        root.mkdir(exist_ok=True)
        self.root, self.directory, self.host = root, ClusterDirectory(root / "dir"), f"{host}:{port}"
        self.options = ["--port", port, "--node-port", port + 10, "--part-power", 3, "--no-console", *options]
        self.process = None
        stack.callback(self.stop)

    def launch(self, *drives):
        words = ["up", self.directory.root, *self.options, "--drives", *(self.root / name for name in drives)]
        with open(self.root / "output", "wb") as output:
            self.process = warm.start(words, output.fileno())

    def output(self):
        return (self.root / "output").read_text()

    def wait_ready(self):
        until(lambda: "ready: " in self.output() or self.process.poll() is not None, "the node is ready")
        assert self.process.poll() is None, self.output()

    def stop(self):
        if self.process is not None:
            self.process.send_signal(15)
            self.process.wait(PATIENCE_S)

    def lose_directory(self):
        self.stop()
        shutil.rmtree(self.directory.root)

    def wait_until_copied(self, drive):
        def is_copied():
            return read_copy(self.root / drive).header.digest == EtcSnapshot.take(self.directory.etc).header.digest

        until(is_copied, "the drive has the configuration", poll_s=0.2)

    def s3(self, method, path, body=b"", headers=None):
        def attempt():
            plain = {"host": self.host, **(headers or {})}
            signed = plain | Signer(*KEYS).header(method, path, plain, sha256(body), time.time())
            with closing(http.client.HTTPConnection(self.host, timeout=PATIENCE_S)) as connection:
                connection.request(method, path, body, signed)
                response = connection.getresponse()
                return response.status < 500 and (response.status, response.read())

        return until(attempt, f"{method} {path}", 2 * PATIENCE_S, 0.2)

    def fill(self):
        assert self.s3("PUT", "/box")[0] == self.s3("PUT", "/box/encrypted", b"secret", ENCRYPTED)[0] == 200
        assert objstore("user", "add", self.directory.root, "team:ann")[0] == 0

    def check(self):
        assert self.s3("GET", "/box/encrypted") == (200, b"secret")
        assert self.s3("PUT", "/box/later", b"later")[0] == 200
        assert "team:ann" in objstore("user", "list", self.directory.root)[1]


@pytest.fixture
def stack(monkeypatch):
    monkeypatch.setenv("OBJSTORE_ACCESS_KEY", KEYS[0])
    monkeypatch.setenv("OBJSTORE_SECRET_KEY", KEYS[1])
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def port(stack):
    block = PortBlock()
    stack.callback(block.release)
    return block.first


@pytest.fixture
def peers(tmp_path, stack, port, monkeypatch):
    monkeypatch.setenv("OBJSTORE_CLUSTER_SECRET", "a cluster secret for the tests")
    hosts = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]
    nodes = [
        Node(tmp_path / host, stack, host, port + 1, "--peers", ",".join(hosts), "--peer-name", host) for host in hosts
    ]
    start(nodes, "d1", "d2")
    nodes[0].fill()
    return nodes


def start(nodes, *drives):
    for node in nodes:
        node.launch(*drives)
    for node in nodes:
        node.wait_ready()


@pytest.mark.long
def test_one_node_survives_the_deletion_of_its_directory_while_it_runs(tmp_path, stack, port, monkeypatch):
    node = Node(tmp_path, stack, "127.0.0.1", port, "--policy", "main:2+2")
    start([node], *"abcd")
    node.fill()
    for name in "abcd":
        node.wait_until_copied(f"{name}/{LINKED_DATA}")
    monkeypatch.setenv("OBJSTORE_RECOVERY_KEY", read_recovery_key(node.directory.etc))
    shutil.rmtree(node.directory.etc)
    node.lose_directory()
    for old, new in ("a", "x"), ("b", "a"), ("c", "away"):
        os.rename(tmp_path / old, tmp_path / new)
    start([node], *"dax")
    node.check()


@pytest.mark.long
def test_the_generated_secret_key_that_up_prints_is_enough(tmp_path, stack, port, monkeypatch):
    monkeypatch.delenv("OBJSTORE_ACCESS_KEY")
    monkeypatch.delenv("OBJSTORE_SECRET_KEY")
    node = Node(tmp_path, stack, "127.0.0.1", port, "--show-key")
    start([node], *"abc")
    keys = until(lambda: re.search(r"  access key \S+\n  secret key (\S+)\n", node.output()), "the keys are shown")
    assert "the owner's secret key (OBJSTORE_SECRET_KEY)" in node.output()
    node.lose_directory()
    monkeypatch.setenv("OBJSTORE_SECRET_KEY", keys[1])
    for _ in "recovery", "next start":
        start([node], *"cab")
        until(lambda: keys[0] in node.output(), "the owner has the same keys")
        node.stop()


@pytest.mark.long
def test_each_secret_that_a_peer_names_is_enough(peers, monkeypatch):
    secrets = [("OBJSTORE_CLUSTER_SECRET", os.environ["OBJSTORE_CLUSTER_SECRET"])] * 2
    secrets.append(("OBJSTORE_RECOVERY_KEY", read_recovery_key(peers[2].directory.etc)))
    monkeypatch.delenv("OBJSTORE_CLUSTER_SECRET")
    for node in peers:
        node.lose_directory()
    for node, (name, value) in zip(peers, secrets, strict=True):
        with monkeypatch.context() as patch:
            patch.setenv(name, value)
            node.launch("d1", "d2")
    for node in peers:
        node.wait_ready()
    for node in peers:
        node.check()


@pytest.mark.long
@pytest.mark.parametrize("has_backup", [False, True], ids=["drives", "backup"])
def test_all_nodes_lose_their_directories_at_once(peers, has_backup):
    before = members.read(peers[0].directory.etc)
    for node in peers:
        node.stop()
        shutil.copytree(node.directory.etc, node.root / "backup")
        node.lose_directory()
        if has_backup:
            shutil.copytree(node.root / "backup", node.directory.etc)
        for old, new in ("d1", "x"), ("d2", "d1"):
            os.rename(node.root / old, node.root / new)
    start(peers, "d1", "x")
    for node in peers:
        node.check()
        assert members.read(node.directory.etc) == before
    peers[0].stop()
    peers[1].check()


@pytest.mark.long
def test_an_event_target_reaches_a_node_that_was_down_and_comes_back_from_the_drives(peers, tmp_path):
    first, _, third = peers
    (tmp_path / "token").write_text("token")

    def check(node, key):
        assert node.s3("PUT", f"/box/{key}", b"x")[0] == 200
        until(lambda: ("ObjectCreated:Put", key) in summary(hook.records), "the event arrives", 6 * PATIENCE_S)
        assert hook.requests[-1][1]["authorization"] == "Bearer token"
        assert f"event target hook: {hook.url};" in objstore("config", "get", node.directory.root)[1]

    with Webhook() as hook:
        third.stop()
        add = ("events", "add", first.directory.root, "hook", hook.url, "--secret-file", tmp_path / "token")
        arn = until(lambda: objstore(*add, "--replace")[1].strip(), "the target is stored", poll_s=1)
        assert first.s3("PUT", "/box?notification", notification(queue_rule(arn)))[0] == 200
        start([third], "d1", "d2")
        first.stop()
        check(third, "through-the-node-that-was-down")
        for node in peers:
            node.stop()
        code, output, _ = objstore("config", "get", first.directory.root)
        assert code == 0 and "the event targets cannot be read: this node is stopped" in output
        for node in peers:
            node.lose_directory()
        start(peers, "d1", "d2")
        check(first, "after-the-recovery")


@pytest.mark.long
def test_a_coordinator_with_an_old_copy_continues_from_the_newest_rings(peers):
    first, second, _ = peers
    first.wait_until_copied("d1")
    old = (first.root / "d1/configuration/sealed").read_bytes()
    name = members.read(second.directory.etc).nodes[1].name
    for each in peers:
        (each.root / "d3").mkdir()
    assert objstore("drive", "add", second.directory.root, name, "d3", "--yes")[0] == 0
    until(lambda: objstore("ring", "status", first.directory.root)[0] == 0, "all nodes have the rings", poll_s=0.5)
    version = read_manifest(second.directory.etc, Fs()).version
    first.lose_directory()
    for drive in "d1", "d2":
        (first.root / drive / "configuration/sealed").write_bytes(old)
    start([first], "d1", "d2")
    assert "adopted the newer rings" in first.output()
    until(lambda: read_manifest(second.directory.etc, Fs()).version > version, "the rings are pushed", poll_s=0.5)
    assert "d3" in {device.device for device in load(second.directory.etc / "object.ring.gz").devices}
    first.check()


@pytest.mark.long
def test_a_node_that_was_replaced_meanwhile_rejoins_instead_of_resuming(peers):
    node = peers[2]
    node.lose_directory()
    (node.root / "new").mkdir()
    start([node], "new/d1", "new/d2")
    peers[0].s3("PUT", "/box/encrypted", b"secret", ENCRYPTED)
    node.lose_directory()
    start([node], "d1", "d2")
    assert "the cluster has replaced the restored node" in node.output() and "rejoined" in node.output()
    node.check()
