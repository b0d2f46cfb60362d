"""objstore engine converts running clusters in both directions, while clients verify their data."""

import json
import os
import random
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from objstore.config.cluster import load_cluster
from tests.cluster.test_server_commands import Unit
from tests.support.cluster import STORAGE_KINDS, TODAY, Cluster, is_alive, objstore, until
from tests.support.drive_objects import DriveObjects, hash_directories
from tests.support.health import is_in_sync
from tests.support.machines import Machines

pytestmark = pytest.mark.cluster

LARGE_BYTES = 1_100_000
SIZES = (0, 10, 4096, 1 << 16, 200_000, LARGE_BYTES)


class Client:
    """Changes its own objects at random, and checks every response against what it has written."""

    def __init__(self, cluster, name, count, container="c"):
        self._cluster, self._random = cluster, random.Random(name)
        self._paths = [f"/{container}/{name}-{number}" for number in range(count)]
        self._known = {}
        for path in self._paths:
            self._put(path)

    def step(self):
        path = self._random.choice(self._paths)
        self._check(path)
        action = self._random.choice(("put", "post", "delete")) if path in self._known else "put"
        if action == "put":
            self._put(path)
        elif action == "post":
            colour = str(self._random.random())
            assert self._cluster.request("POST", path, None, {"X-Object-Meta-Colour": colour})[0] == 202
            self._known[path] = self._known[path][0], colour
        else:
            assert self._cluster.request("DELETE", path)[0] == 204
            del self._known[path]
        self._check(path)

    def check_all(self):
        for path in self._paths:
            self._check(path)

    def _put(self, path):
        body = self._random.randbytes(self._random.choice(SIZES))
        assert self._cluster.request("PUT", path, body, {"X-Object-Meta-Colour": "new"})[0] == 201
        self._known[path] = body, "new"

    def _check(self, path):
        status, headers, body = self._cluster.request("GET", path)
        found = (body, headers["x-object-meta-colour"]) if status == 200 else status
        assert found == self._known.get(path, 404), path


@contextmanager
def working(clients):
    """Keeps each client busy in a thread. No request may fail."""
    stop = threading.Event()

    def work(client):
        client.step()
        while not stop.wait(0.02):
            client.step()

    with ThreadPoolExecutor(len(clients)) as pool:
        running = [pool.submit(work, client) for client in clients]
        try:
            yield
        finally:
            stop.set()
        for each in running:
            each.result()
    for client in clients:
        client.check_all()


def engine(cluster, *words):
    return objstore("engine", cluster.directory.root, *words)


def convert(cluster, *words):
    code, output, error = engine(cluster, *words)
    assert (code, error) == (0, ""), output + cluster.logs()[-3000:]
    return output


def drives_of(*clusters):
    return [cluster.device_path(node) for cluster in clusters for node in cluster.nodes]


def sizes_of_files(drive):
    objects = DriveObjects(drive)
    files = [objects.parts(partition, name) for partition, name, _ in hash_directories(f"{drive}/objects")]
    return {parts.data_size() for parts in files if parts.files}


def assert_stored_as(target, drives):
    for drive in drives:
        if target == "packed":
            assert DriveObjects(drive).packed_count()
            # The file of a deleted object is removed a few seconds later.
            until(lambda: sizes_of_files(drive) <= {LARGE_BYTES}, "only large objects have files")  # noqa: B023
        else:
            assert not (drive / "objects" / "packed").exists() and sizes_of_files(drive) - {LARGE_BYTES}


@pytest.mark.long
def test_one_machine_is_converted_and_converted_back(tmp_path):
    cluster = Cluster(tmp_path / "c", nodes=1, replicas=1, policies=("gold", "tin"), engine="files", reads_drives=True)
    with cluster:
        before = cluster.directory.swift_conf.read_text()
        assert cluster.request("PUT", "/c")[0] == 201
        clients = [Client(cluster, "a", 20)]
        with working(clients):
            assert convert(cluster, "packed", "--policy", "gold").endswith("\ngold: packed\n")
        assert_stored_as("packed", drives_of(cluster))
        assert "\nEngine:   packed for gold, files for tin\n" in objstore("status", cluster.directory.root)[1]
        assert convert(cluster, "packed", "--policy", "gold") == "gold: packed\n"
        with working(clients):
            assert convert(cluster, "files").endswith("\ngold: files\ntin: files\n")
        assert_stored_as("files", drives_of(cluster))
        assert cluster.directory.swift_conf.read_text() == before
        assert cluster.pids(role="converter") == []
        assert 'did="engine packed --policy gold"' in cluster.logs()


@pytest.mark.long
@pytest.mark.parametrize(("source", "target"), [("files", "packed"), ("packed", "files")])
def test_a_conversion_is_resumed_after_the_command_and_the_whole_cluster_are_killed(tmp_path, source, target):
    with Cluster(tmp_path / "c", nodes=3, engine=source, reads_drives=True) as cluster:
        assert cluster.request("PUT", "/c")[0] == 201
        resting, clients = Client(cluster, "resting", 300), [Client(cluster, name, 15) for name in "ab"]
        command = subprocess.Popen([*TODAY, "engine", cluster.directory.root, target], stdout=subprocess.DEVNULL)
        try:
            with working(clients):
                until(lambda: len(cluster.pids(role="converter")) == 3, "the converters have started", poll_s=0.005)
                command.kill()
                report = cluster.directory.cache("n1") / "conversion.recon"
                (pid,) = cluster.pids("n1", "converter")
                until(lambda: report.exists() and has_begun(target, cluster.device_path("n1")), "objects move")
                os.kill(pid, signal.SIGKILL)
                until(lambda: not is_alive(pid), "the converter is dead")
        finally:
            command.kill()
            command.wait()
        cluster.crash()
        assert engine(cluster)[0] == 3
        cluster.start()
        status = objstore("status", cluster.directory.root)[1]
        assert f"Engine:   converting to {target}\n" in status and f"objstore engine --cluster DIR {target}" in status
        with working(clients):
            convert(cluster, target)
        resting.check_all()
        assert_stored_as(target, drives_of(cluster))


def has_begun(target, drive):
    if target == "packed":
        return len(list(hash_directories(f"{drive}/objects"))) < 290
    return len(list(hash_directories(f"{drive}/objects"))) > 100


@pytest.mark.long
def test_a_conversion_waits_for_a_missing_drive_and_can_be_reversed(tmp_path):
    with Cluster(tmp_path / "c", nodes=3) as cluster:
        assert cluster.request("PUT", "/c")[0] == 201
        client, drive = Client(cluster, "a", 30), cluster.device_path("n2")
        drive.rename(tmp_path / "away")
        code, _, error = engine(cluster, "files", "--no-wait")
        assert code == 3, error
        until(lambda: "2 of 3 drives finished" in engine(cluster)[1], "the other drives are converted", poll_s=0.3)
        code, output, _ = engine(cluster, "files", "--no-wait")
        assert code == 3 and "default: converting to files\n" in output
        until(lambda: "waiting for n2/d1: " in engine(cluster)[1], "the drive is named", poll_s=0.3)
        (tmp_path / "away").rename(drive)
        convert(cluster, "packed")
        client.check_all()
        assert_stored_as("packed", drives_of(cluster))


@pytest.mark.long
def test_packed_objects_under_the_file_engine_are_reported_and_recovered(tmp_path):
    with Cluster(tmp_path / "c", nodes=1, replicas=1) as cluster:
        assert cluster.request("PUT", "/c")[0] == 201
        client = Client(cluster, "a", 10)
        cluster.use_engine("")
        cluster.reload()
        assert cluster.request("GET", "/c/a-0")[0] == 503
        assert "objstore engine --cluster DIR files --policy default" in objstore("status", cluster.directory.root)[1]
        assert engine(cluster)[0] == 3
        convert(cluster, "files")
        client.check_all()


def wait_until_healthy(machines):
    for machine in machines.all:
        until(lambda: is_in_sync(machine), "the cluster is healthy", 240, 1)  # noqa: B023


@pytest.mark.long
def test_three_machines_are_converted_from_any_of_them_and_a_new_one_follows(tmp_path):
    with Machines(tmp_path) as machines:
        for options in {"engine": "files"}, {}, {}:
            machine = machines.add(is_started=False, **options)
            for kind in STORAGE_KINDS:
                machine.configure(f"{kind}-replicator", "interval", 2, kind=kind)
            machine.start()
        first, second, third = machines.all
        machines.wait_for_rings()
        wait_until_healthy(machines)
        assert first.request("PUT", "/c")[0] == 201
        clients = [Client(machine, machine.zone, 20) for machine in (first, second)]
        third.stop()
        code, _, error = engine(second, "packed")
        assert code == 1 and "n3: " in error
        assert load_cluster(second.directory.etc).policies.default.engine == "files"
        third.start()
        wait_until_healthy(machines)
        for machine, target in (second, "packed"), (third, "files"), (first, "packed"):
            with working(clients):
                convert(machine, target)
            (policy,) = json.loads(engine(first, "--json")[1])["policies"]
            assert (policy["engine"], len(policy["nodes"])) == (target, 3)
            assert len({each.directory.swift_conf.read_bytes() for each in machines.all}) == 1
            assert_stored_as(target, drives_of(first, second, third))
        assert load_cluster(machines.add(is_started=False).directory.etc).policies.default.engine == "packed"


@pytest.mark.long
def test_separate_services_are_converted_step_by_step(tmp_path):
    with Cluster(tmp_path / "c", nodes=1, replicas=1, engine="files") as cluster:
        assert cluster.request("PUT", "/c")[0] == 201
        client, etc = Client(cluster, "a", 30), cluster.directory.etc
        assert "objstore up runs these servers" in objstore("engine", "--conf", etc, "packed")[2]
        cluster.stop()
        cluster.configure_cluster("objstore", "stored_format", 4)
        unit = Unit("object", cluster.directory.server_conf("n1", "object"), tmp_path)
        try:
            assert unit.heard() == "READY=1"
            for target, codes in ("packed", (3, 3, 0)), ("files", (3, 0)):
                for expected in codes:
                    code, output, error = objstore("engine", "--conf", etc, target)
                    assert (code, error) == (expected, "") and "reload every server" in output
                    if code:
                        assert "is older than the last change" in objstore("engine", "--conf", etc, target)[2]
                    old = unit.workers()
                    unit.process.send_signal(signal.SIGHUP)
                    until(lambda: not any(map(is_alive, old)), "the old worker has ended")  # noqa: B023
                assert_stored_as(target, drives_of(cluster))
                assert objstore("engine", "--conf", etc, target)[:2] == (0, f"default: {target}\n")
        finally:
            unit.close()
        cluster.start()
        client.check_all()


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        ([], 0, "default: packed\n"),
        (["files"], 1, "not running; start it with: objstore up "),
        (["unpacking"], 2, "expected one of the engines packed, files"),
        (["files", "--policy", "tin"], 2, "expected one of the policies default"),
        (["files", "--conf", "."], 2, "expected either --cluster DIR or --conf DIR"),
    ],
)
def test_a_stopped_cluster_is_shown_but_not_changed(tmp_path, words, code, said):
    assert objstore("init", tmp_path, "--dev", "--port", 0, "--part-power", 2)[0] == 0
    before = (tmp_path / "etc" / "swift.conf").read_bytes()
    found, output, error = objstore("engine", tmp_path, *words)
    assert found == code and said in output + error
    assert (tmp_path / "etc" / "swift.conf").read_bytes() == before


@pytest.mark.parametrize(
    ("words", "engines"),
    [
        (["--engine", "files"], ["files"]),
        (["--policy", "a:1:files", "--policy", "b"], ["files", "packed"]),
        (["--policy", "a", "--policy", "b:1:packed", "--engine", "files"], ["files", "packed"]),
    ],
)
def test_init_chooses_the_engine_of_each_policy(tmp_path, words, engines):
    assert objstore("init", tmp_path, "--dev", "--port", 0, "--part-power", 2, *words)[0] == 0
    assert [policy.engine for policy in load_cluster(tmp_path / "etc").policies] == engines


def test_an_engine_without_a_directory_is_not_mistaken_for_one(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    code, output, error = objstore("engine", "packed")
    assert (code, output, error.splitlines()[0]) == (2, "", "objstore: expected either --cluster DIR or --conf DIR")
    assert objstore("init", "c")[0] == 0
    code, _, error = objstore("engine", "Files", environ={"OBJSTORE_CLUSTER": "c"})
    assert code == 1 and f"start it with: objstore up {tmp_path.resolve() / 'c'}" in error
    os.rename("c", "files")
    assert objstore("engine", "files")[0] == 0
