"""A store made with --dev, whose servers share processes, and the buckets of --buckets."""

import json
import os
import signal
from contextlib import closing
from http.client import HTTPConnection

import pytest

from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support import lifecycle
from tests.support.cluster import Cluster, is_alive, objstore, until

pytestmark = pytest.mark.long
KEY = "a-key-for-tests"


@pytest.fixture
def store(tmp_path):
    """A store that is not started yet. Only `init` gets the flag --dev."""
    cluster = Cluster(tmp_path / "c", nodes=1, replicas=1, options=["--dev"], has_console=True, reads_drives=True)
    yield cluster.init()
    cluster.close()


def console_status(store, path, headers=None):
    with closing(HTTPConnection(store.console_url.removeprefix("http://"), timeout=60)) as connection:
        connection.request("GET", path, headers=headers or {})
        return connection.getresponse().status


def test_three_processes_run_all_servers_and_daemons(store):
    store.add_user("ann:user", KEY, ".admin")
    store.configure("object-expirer", "interval", 1, kind="object")
    for name in ("interval", "day_seconds"):
        store.configure("container-lifecycle", name, 1, kind="container")
    store.start()
    assert len({each.pid for each in store.processes()}) == 3
    assert store.pids(role="console") == store.pids(role="proxy-server")
    assert store.pids(role="daemons") == store.pids(role="account-server")
    assert os.getpriority(os.PRIO_PROCESS, store.pids("n1")[0]) == os.getpriority(os.PRIO_PROCESS, 0)

    s3 = Client(store.address, Signer("ann:user", KEY))
    rules = lifecycle.configuration(lifecycle.rule(lifecycle.expire(1), lifecycle.prefix("old")))
    for path, body in (("/logs", b""), ("/logs/old", b"1"), ("/logs/kept", b"2"), ("/logs?lifecycle", rules)):
        assert s3.put(path, body).status == 200
    assert store.request("PUT", "/logs/brief", b"3", {"X-Delete-After": "5"}, user="ann:user")[0] == 201
    until(lambda: store.request("GET", "/logs", user="ann:user")[2] == b"kept\n", "both daemons have deleted")

    operator = {"X-Auth-Token": store.token("cluster:admin")}
    assert console_status(store, "/") == console_status(store, "/api/v1/cluster", operator) == 200
    assert "Health: OK" in objstore("status", store.directory.root)[1]
    metrics = store.raw_request("GET", "/metrics", headers=operator)[2]
    assert b'objstore_http_requests_total{api="s3",method="PUT",server="proxy",status="200"} 4.0' in metrics
    assert store.stop() == 0 and "Traceback" not in store.logs() and store.logs().count(" stopped ") == 6


def test_shared_processes_are_reloaded_restarted_and_stopped_by_node(store):
    store.start()
    assert store.request("PUT", "/box")[0] == store.request("PUT", "/box/kept", b"1")[0] == 201
    store.reload()
    with store.killed("n1"):
        assert store.request("PUT", "/box/new", b"2")[0] == 503
    killed = store.pids("n1")[0]
    os.kill(killed, signal.SIGKILL)
    until(lambda: not is_alive(killed) and store.request("PUT", "/box/new", b"2")[0] == 201, "the node is back")

    store.configure("DEFAULT", "share_processes", "no")
    store.reload()
    assert len({each.pid for each in store.processes()}) == 8
    assert store.request("GET", "/box/kept")[::2] == (200, b"1")


def test_a_guest_that_cannot_start_stops_the_start(store):
    store.start().stop()
    conf = store.directory.console_conf
    tls = f"[DEFAULT]\ncert_file = {conf}\nkey_file = {conf}\n"
    conf.write_text(conf.read_text().replace("[DEFAULT]\n", tls))
    assert store.start_unready().wait(60) != 0
    assert "console.conf" in store.output() and "cert_file" in store.output()


def test_readiness_fails_until_the_initial_buckets_exist(store, tmp_path):
    store.device_path("n1").rename(tmp_path / "unplugged")
    store.start_unready("--buckets", "photos")
    until(lambda: "cannot create the bucket photos yet" in store.logs(), "the first attempt has failed")
    creator = store.freeze(None, "buckets")
    try:
        (tmp_path / "unplugged").rename(store.device_path("n1"))
        until(lambda: store.raw_request("GET", "/health/readable")[0] == 200, "the drive is back")
        until(lambda: store.request("PUT", "/other")[0] in (201, 202), "writes succeed")
        assert {store.raw_request("GET", path)[0] for path in ("/health/ready", "/minio/health/cluster")} == {503}
        assert objstore("ready", store.directory.root, "--readable")[0] == 1
        code, _, error = objstore("ready", store.directory.root)
        assert code == 1 and "--buckets" in error
    finally:
        store.thaw(creator)
    assert objstore("ready", store.directory.root, "--wait", 60)[0] == 0
    assert store.request("HEAD", "/photos")[0] == 204


def test_a_quiet_start_reports_the_buckets_that_it_could_not_create(store, tmp_path):
    store.device_path("n1").rename(tmp_path / "unplugged")
    store.start_unready("--quiet", "--buckets", "photos")
    until(lambda: "will be created as soon as" in store.output_file.read_text(), "the start has ended", 180)


def test_initial_buckets_claim_their_names_and_report_their_access(store):
    def levels():
        shown = (objstore("bucket", "show", name, "--json", "--cluster", store.directory.root) for name in names)
        return [json.loads(output)["public"] for _, output, _ in shown]

    names = ("photos", "site")
    store.add_user("ann:user", KEY, ".admin")
    store.start("--buckets", "photos,site:public")
    ann = Client(store.address, Signer("ann:user", KEY))
    assert [ann.put(f"/{name}").status for name in (*names, "hers")] == [409, 409, 200]
    assert levels() == ["no", "list"]
    assert store.request("POST", "/site", headers={"X-Versions-Enabled": "true"})[0] == 204
    earlier = store.request("PUT", "/site/page", b"draft")[1]["x-object-version-id"]
    assert store.request("PUT", "/site/page", b"final")[0] == 201
    assert store.raw_request("GET", "/site/page")[2] == b"final"
    assert store.raw_request("GET", f"/site/page?versionId={earlier}")[0] == 403
    assert store.raw_request("GET", f"{store.login().path}/site/page?version-id={earlier}")[0] == 401
    store.stop()
    store.start("--buckets", "photos:public,site:private")
    assert levels() == ["list", "no"]
    assert [store.raw_request("GET", f"/{name}")[0] for name in names] == [200, 403]
    store.stop()
    assert store.start_unready("--buckets", "hers").wait(60) != 0
    assert "another account has a bucket named hers" in store.output()


def test_initial_buckets_get_their_access_while_the_s3_api_is_disabled(store):
    store.configure("filter:s3api", "enabled", "no")
    for access, status in (("public", 200), ("private", 401)):
        store.start("--buckets", f"site:{access}")
        assert store.request("PUT", "/site/page", b"text")[0] == 201
        assert [store.raw_request("GET", f"{store.login().path}/site{end}")[0] for end in ("", "/page")] == [status] * 2
        assert "x-container-read" not in store.request("HEAD", "/site")[1]
        store.stop()


def test_the_port_stays_the_same_across_starts(tmp_path):
    root = tmp_path / "c"

    def start(port):
        cluster = Cluster(root, has_console=True, within=["env", "OBJSTORE_DEV=true", f"OBJSTORE_PORT={port}"])
        root.mkdir(exist_ok=True)
        try:
            cluster.start_unready()
            cluster.wait_ready()
            assert objstore("ready", environ={"OBJSTORE_PORT": f'"{cluster.address[1]}"\r'})[0] == 0
            return cluster.address[1], cluster.console_url
        finally:
            cluster.close()

    first = start(0)
    assert [start(port) for port in (0, "tcp://127.0.0.1:9", first[0])] == [first] * 3
