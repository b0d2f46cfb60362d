"""Bucket notifications in a cluster that `objstore up` runs: the commands, killed processes and hanging targets."""

import json
from urllib.parse import unquote_plus
from urllib.request import ProxyHandler, Request, build_opener

import pytest

from objstore.proxy.middleware.monitoring.metrics import metrics_token
from objstore.ring.formats.ring_file import load
from objstore.runtime.config.cluster import load_cluster
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support import encryption
from tests.support.cluster import Cluster, objstore, until
from tests.support.events import Webhook, summary
from tests.support.lifecycle import configuration, expire, prefix, rule

pytestmark = [pytest.mark.cluster, pytest.mark.long]

KEY, TOKEN = "secret-0123456789", "token-of-the-webhook"
PATIENCE_S = 180


class Site:
    def __init__(self, tmp_path, **options):
        self.cluster = cluster = Cluster(tmp_path / "cluster", **options)
        cluster.add_user("ann:user", KEY, ".admin")
        cluster.configure("container-notifier", "interval", 2, kind="container")

    @property
    def s3(self):
        return Client(self.cluster.address, Signer("ann:user", KEY))

    def events(self, action, *arguments):
        return self.cluster.objstore("events", action, self.cluster.directory.root, *arguments)

    def rules(self, *arguments):
        login = {"ST_AUTH": self.cluster.auth_url, "ST_USER": "ann:user", "ST_KEY": KEY}
        return objstore("bucket", "events", *arguments, environ=login)

    def connect(self, name, url, *options):
        """Adds a target, and a bucket of the same name that sends all events to it."""
        assert self.events("add", name, url, *options) == (0, f"arn:objstore:sqs::{name}:webhook\n", "")
        assert self.s3.put(f"/{name}").status == 200
        assert self.rules("set", name, "--target", name, "--id", "all")[0] == 0

    def listed(self):
        return {row["name"]: row for row in json.loads(self.events("list", "--json")[1])}


def keys(hook):
    return {unquote_plus(key) for _, key in summary(hook.records)}


def test_acknowledged_events_survive_killed_processes_and_the_loss_of_any_node(tmp_path):
    site = Site(tmp_path, nodes=3)
    with Webhook() as hook, site.cluster as cluster:
        site.connect("box", hook.url)
        for number in range(10):
            assert site.s3.put(f"/box/calm-{number}", b"x").status == 200
        until(lambda: site.listed()["box"]["backlog"] == 0, "the backlog is delivered", PATIENCE_S, 1)
        assert len(keys(hook)) == 10
        hook.status = 503
        assert site.s3.put("/box/crash", b"x").status == 200
        cluster.crash()
        hook.status = 200
        cluster.start()
        until(lambda: "crash" in keys(hook), "the event arrives after the restart", PATIENCE_S)
        for node in cluster.nodes:
            hook.status = 503
            until(lambda: site.s3.put(f"/box/{node}", b"x").status == 200, "a write succeeds", PATIENCE_S, 1)  # noqa: B023
            with cluster.killed(node):
                hook.status = 200
                until(lambda: node in keys(hook), f"the event arrives without {node}", PATIENCE_S)  # noqa: B023


def test_a_hanging_target_delays_nothing_else_and_its_backlog_is_visible(tmp_path):
    site = Site(tmp_path, nodes=1, replicas=1)
    site.cluster.configure("container-notifier", "target_timeout", 3600, kind="container")
    with Webhook() as hanging, Webhook() as working, site.cluster as cluster:
        hanging.is_open.clear()
        site.connect("slow", hanging.url, "--backlog-limit", 3)
        site.connect("fast", working.url)
        for key in "abc":
            assert site.s3.put(f"/slow/{key}", b"x").status == 200
        until(lambda: hanging.requests, "a delivery hangs", PATIENCE_S)
        assert site.s3.put("/fast/k", b"x").status == 200
        until(lambda: keys(working) == {"k"}, "the other target gets its event", PATIENCE_S)
        refused = until(lambda: (found := site.s3.put("/slow/d", b"x")).status == 503 and [found], "a refusal", 30, 1)
        assert b"backlog of the event target slow is full" in refused[0].body
        assert site.events("remove", "slow")[0] == 1

        def status():
            return cluster.objstore("status", cluster.directory.root)[1]

        until(lambda: "the event target slow has a full backlog" in status(), "status shows it", PATIENCE_S, 1)
        ring = load(cluster.directory.etc / "container.ring.gz")
        token = metrics_token(load_cluster(cluster.directory.etc).secrets)
        url = f"http://{ring.devices[0].ip}:{ring.devices[0].port}/metrics"
        with build_opener(ProxyHandler({})).open(Request(url, headers={"Authorization": f"Bearer {token}"})) as page:
            assert 'objstore_event_backlog_limit{target="slow"} 3' in page.read().decode()
        hanging.is_open.set()
        until(lambda: "0 queued for slow" in status(), "the backlog is delivered", PATIENCE_S, 1)
        assert keys(hanging) >= set("abc")


def test_both_apis_and_both_expiry_daemons_reach_a_target_whose_secret_stays_hidden(tmp_path):
    site = Site(tmp_path, nodes=1, replicas=1)
    cluster = site.cluster
    encryption.configure(cluster)
    cluster.configure("object-expirer", "interval", 1, kind="object")
    for name in ("interval", "day_seconds"):
        cluster.configure("container-lifecycle", name, 1, kind="container")
    (tmp_path / "token").write_text(f"\ufeff{TOKEN}\r\n")
    with Webhook() as hook, cluster:
        site.connect("box", f"{hook.url}/{TOKEN}", "--secret-file", tmp_path / "token")
        assert site.events("add", "box", hook.url)[0] == 1
        assert site.events("test", "box")[0] == 0
        assert (hook.messages[0]["Event"], hook.requests[0][1]["authorization"]) == ("s3:TestEvent", f"Bearer {TOKEN}")
        assert site.rules("targets", "box")[1] == "box  arn:objstore:sqs::box:webhook\n"
        assert "ambiguously defined" in site.rules("set", "box", "--target", "box", "--event", "Created")[2]

        def swift(method, path, body=b"", **headers):
            named = {name.replace("_", "-"): value for name, value in headers.items()}
            return cluster.raw_request(method, path, body, {"x-auth-token": cluster.token("ann:user"), **named})[0]

        site.s3.put("/box?lifecycle", configuration(rule(expire(1), prefix("old"))))
        etag = site.s3.put("/box/old", b"x").headers["etag"].strip('"')
        assert swift("PUT", "/v1/AUTH_ann/box/brief", b"x", x_delete_after="2") == 201
        assert swift("PUT", "/v1/AUTH_ann/box/bulk", b"x") == 201
        assert swift("POST", "/v1/AUTH_ann?bulk-delete", b"box/bulk\n", content_type="text/plain") == 200
        expected = {("ObjectCreated:Put", key) for key in ("old", "brief", "bulk")} | {("ObjectRemoved:Delete", "bulk")}
        expected |= {("LifecycleExpiration:Delete", key) for key in ("old", "brief")}
        until(lambda: set(summary(hook.records)) == expected, "all events arrive", PATIENCE_S)
        first = next(each for each in hook.records if each["s3"]["object"].get("eTag") == etag)
        assert (first["userIdentity"], first["requestParameters"]) == (
            {"principalId": "ann:user"},
            {"sourceIPAddress": "127.0.0.1"},
        )
        assert cluster.raw_request("GET", "/v1/.events/targets", b"", {"x-auth-token": cluster.token()})[0] in (
            400,
            403,
        )
        hook.status = 403
        printed = site.events("test", "box")[2] + site.events("list")[1]
        assert "status 403" in printed and TOKEN not in printed
        until(lambda: site.events("remove", "box")[0] == 0, "the target is removed")
        assert site.listed() == {} and site.s3.put("/box/later", b"x").status == 200
        assert site.rules("remove", "box", "--all")[1] == "the bucket box has no notification rules\n"
    files = [path for path in cluster.directory.root.rglob("*") if path.is_file()]
    assert not [path for path in files if TOKEN.encode() in path.read_bytes()]
