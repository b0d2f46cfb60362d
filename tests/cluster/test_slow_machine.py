"""A cluster whose processes get little time to run responds slowly, but does not fail."""

import os
import shutil
import signal
import subprocess
import time
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from hashlib import md5
from itertools import count, islice, takewhile

import pytest

from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, like_a_newcomers, until
from tests.support.cluster_pair import new_bucket
from tests.support.packed import LARGE

NODE_TIMEOUT_S = 2
STOP_S = 2.2
"""This is longer than every timeout of a request, and shorter than a promise lasts."""


def plain(client, name):
    return [client.put(f"/plain/{name}", bytes(100_000)), client.get(f"/plain/{name}"), client.delete(f"/plain/{name}")]


def versioned(client, name):
    return [client.put("/versioned/key", name.encode()), client.delete(f"/versioned/{name}")]


def conditional(client, name):
    return [client.put(f"/plain/new-{name}", b"x", {"If-None-Match": "*"}), client.get("/plain")]


def bucket(client, name):
    return [client.put(f"/bucket-{name}"), client.delete(f"/bucket-{name}")]


def multipart(client, name):
    begun = client.ask("POST", f"/plain/parts-{name}?uploads")
    if begun.status != 200:
        return [begun]
    path = f"/plain/parts-{name}?uploadId={begun.texts('UploadId')[0]}"
    part = client.put(f"{path}&partNumber=1", bytes(5 << 20))
    listed = f"<Part><PartNumber>1</PartNumber><ETag>{part.headers.get('etag')}</ETag></Part>"
    return [part, client.ask("POST", path, f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode())]


def many_deletions(client, name):
    keys = "".join(f"<Object><Key>{name}-{number}</Key></Object>" for number in range(100))
    body = f"<Delete>{keys}</Delete>".encode()
    deleted = client.ask("POST", "/versioned?delete", body, {"Content-MD5": b64encode(md5(body).digest()).decode()})
    assert len(deleted.texts("Deleted")) == 100, deleted.texts("Code")
    return [deleted]


JOBS = plain, versioned, conditional, bucket, multipart


@pytest.fixture
def cluster(tmp_path, policy):
    made = like_a_newcomers(tmp_path / "cluster", "--policy", f"main:{policy}")
    made.configure("app:proxy-server", "node_timeout", NODE_TIMEOUT_S)
    with made:
        yield made


@pytest.fixture
def client(cluster):
    made = Client(cluster.address, Signer("admin:admin", cluster.key()))
    new_bucket(made, "plain", is_versioned=False)
    new_bucket(made, "versioned")
    return made


def stop(pids):
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)


def failures_of(client, job, names):
    return [(job.__name__, each) for name in names for each in job(client, name) if each.status >= 300 or each.code]


@pytest.mark.long_except("3")
@pytest.mark.parametrize("policy", ["3", "2+2"])
def test_no_request_fails_because_the_whole_machine_was_stopped(cluster, client):
    assert [each for job in JOBS for each in failures_of(client, job, ["first"])] == []
    proxies = cluster.pids("-")
    others = [pid for pid in cluster.pids() if pid not in proxies]
    with ThreadPoolExecutor(len(JOBS)) as pool:
        stop(others)
        results = [pool.submit(failures_of, client, job, ["stopped"]) for job in JOBS]
        # The proxy sends its requests, and later resumes before the servers. Neither needs to happen for a pass.
        time.sleep(0.2)
        stop(proxies)
        time.sleep(STOP_S)
        cluster.thaw(proxies)
        time.sleep(0.05)
        cluster.thaw(others)
    assert [each for result in results for each in result.result()] == []


@contextmanager
def busy_loops(cluster):
    """Lets the cluster share one processor with 15 busy loops for 20 s. Yields a function that makes names so long."""
    processor, until_s = {max(os.sched_getaffinity(0))}, time.monotonic() + 20
    with ExitStack() as stack:
        command = [*f"timeout 20 nice -n 19 taskset -c {max(processor)} sh -c".split(), "while :; do :; done"]
        for _ in range(15):
            stack.enter_context(subprocess.Popen(command))
        for thread in (int(each) for pid in cluster.pids() for each in os.listdir(f"/proc/{pid}/task")):
            with suppress(ProcessLookupError):
                os.sched_setaffinity(thread, processor)
                os.setpriority(os.PRIO_PROCESS, thread, 19)
        yield lambda: (str(number) for number in takewhile(lambda _: time.monotonic() < until_s, count()))


@pytest.mark.long
@pytest.mark.parametrize("policy", ["3", "2+2"])
def test_no_request_fails_beside_busy_loops(cluster, client):
    with busy_loops(cluster) as names, ThreadPoolExecutor(len(JOBS) + 1) as pool:
        results = [pool.submit(failures_of, client, job, names()) for job in (*JOBS, many_deletions)]
    assert [each for result in results for each in result.result()] == []


@pytest.mark.long
@pytest.mark.parametrize("policy", ["3", "2+2"])
def test_no_deletion_fails_beside_busy_loops_and_a_rebuild(cluster, client):
    def deletions(client, name):
        return [client.delete(f"/{each}/{name}") for each in ("plain", "versioned")]

    for number in range(100):
        assert {client.put(f"/{each}/{number}", bytes(50_000)).status for each in ("plain", "versioned")} == {200}
    drive = cluster.device_path("n1")
    with cluster.killed("n1"):
        for name in ("accounts", "containers", "objects", "votes"):
            shutil.rmtree(drive / name, ignore_errors=True)
    until(lambda: any(drive.glob("objects/*")), "the rebuild has begun")
    with busy_loops(cluster) as names, ThreadPoolExecutor(4) as pool:
        results = [pool.submit(failures_of, client, deletions, islice(names(), n, None, 4)) for n in range(4)]
    assert [each for result in results for each in result.result()] == []


def test_a_write_succeeds_although_every_container_server_misses_the_timeout_for_rows(tmp_path):
    cluster = Cluster(tmp_path, nodes=1, replicas=1)
    cluster.configure("app:object-server", "container_update_timeout", 0.000001, kind="object")
    with cluster:
        assert cluster.request("PUT", "/c")[0] == 201
        assert cluster.request("PUT", "/c/o", LARGE)[0] == 201
        assert cluster.request("GET", "/c")[2] == b"o\n"


@pytest.mark.long
@pytest.mark.parametrize("policy", ["3", "2+2"])
def test_no_first_write_to_a_new_bucket_fails_beside_busy_loops(tmp_path, policy):
    def new_bucket_with_object(client, name):
        return [client.put(f"/bucket-{name}"), client.put(f"/bucket-{name}/key", b"body")]

    cluster = like_a_newcomers(tmp_path / "cluster", "--policy", f"main:{policy}")
    cluster.within = ("prlimit", "--nofile=1024:1024")
    with cluster:
        client = Client(cluster.address, Signer("admin:admin", cluster.key()))
        with busy_loops(cluster) as names, ThreadPoolExecutor(16) as pool:
            jobs = [islice(names(), number, None, 16) for number in range(16)]
            results = [pool.submit(failures_of, client, new_bucket_with_object, each) for each in jobs]
        assert [each for result in results for each in result.result()] == []
    assert "Too many open files" not in cluster.logs()
