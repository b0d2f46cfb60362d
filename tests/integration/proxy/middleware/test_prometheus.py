"""proxy/middleware/monitoring/metrics.py: the authorization and contents of /metrics."""

import gc
import re
import threading
import weakref
from pathlib import Path

import pytest

from objstore.core.hashing import HashSecrets
from objstore.http.telemetry.request_counts import RequestCounts
from objstore.http.wsgi.environ import IS_S3, RESELLER
from objstore.http.wsgi.response import Response
from objstore.proxy.middleware.monitoring import metrics as module
from objstore.proxy.middleware.monitoring import usage
from objstore.proxy.middleware.monitoring.metrics import (
    DEFINITIONS,
    Metrics,
    OperatorCheck,
    ScrapeRenderer,
    filter_factory,
    metrics_token,
)
from objstore.proxy.middleware.monitoring.node_metrics import NodeMetrics
from objstore.proxy.middleware.monitoring.proxy_logging import ProxyLogging, ProxyLoggingSettings
from objstore.runtime.telemetry.exposition import text
from tests.support.http import running_server
from tests.support.pipeline import RecordingApp, finish, make_environ, send

SECRETS = HashSecrets(b"", b"changeme")
TOKEN = metrics_token(SECRETS)
PATIENCE_S = 30.0
PAGE = Path(__file__).parents[4] / "doc" / "operations" / "metrics.md"


def auth(environ):
    """A pipeline with an auth filter that knows two tokens."""
    if "admin" in (environ.get("HTTP_X_AUTH_TOKEN"), environ.get("HTTP_X_STORAGE_TOKEN")):
        environ[RESELLER] = True
    return Response(200 if "HTTP_X_AUTH_TOKEN" in environ else 401)


@pytest.fixture
def proxy(tmp_path):
    app = RecordingApp(auth)
    return Metrics(app, ScrapeRenderer(RequestCounts("proxy"), NodeMetrics(tmp_path)), OperatorCheck(app, TOKEN))


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({}, 401),
        ({"Authorization": f"Bearer {TOKEN}"}, 200),
        ({"Authorization": f"Bearer {TOKEN[:-1]}"}, 401),
        ({"Authorization": TOKEN}, 401),
        ({"Authorization": "Bearer "}, 401),
        ({"Authorization": "Bearer \xff"}, 401),
        ({"X-Auth-Token": "admin"}, 200),
        ({"X-Storage-Token": "admin"}, 200),
        ({"X-Auth-Token": "user"}, 401),
        ({"X-Auth-Token": TOKEN}, 401),
        ({"X-Forwarded-For": "127.0.0.1"}, 401),
    ],
)
def test_a_proxy_answers_operators_alone_wherever_they_ask_from(proxy, headers, status):
    reply = send(proxy, path="/metrics", headers=headers)
    assert reply.status == status
    assert (b"objstore_build_info" in reply.body) is (status == 200)
    assert ("www-authenticate" in reply.headers) is (status == 401)


def test_only_get_is_answered(proxy):
    assert send(proxy, "PUT", "/metrics", headers={"Authorization": f"Bearer {TOKEN}"}).status == 405
    assert send(proxy, "PUT", "/metrics").status == 401


@pytest.mark.parametrize(
    ("path", "options"),
    [
        ("/metrics/x", {}),
        ("/v1/metrics", {}),
        ("/metrics", {"query": "X-Amz-Signature=0"}),
        ("/metrics", {"headers": {"Authorization": "AWS4-HMAC-SHA256 x"}}),
    ],
)
def test_everything_else_passes_and_so_does_a_signed_request_for_a_bucket_of_that_name(tmp_path, path, options):
    inner = RecordingApp()
    pipeline = Metrics(inner, ScrapeRenderer(None, NodeMetrics(tmp_path)), OperatorCheck(inner, TOKEN))
    assert send(pipeline, path=path, **options).body == b"inside"


def test_a_storage_server_answers_who_can_connect(tmp_path):
    pipeline = Metrics(RecordingApp(), ScrapeRenderer(RequestCounts("object"), NodeMetrics(tmp_path)))
    reply = send(pipeline, path="/metrics")
    assert (reply.status, reply.headers["content-type"]) == (200, "text/plain; version=0.0.4; charset=utf-8")


def test_the_token_is_the_clusters():
    assert re.fullmatch("[0-9a-f]{64}", TOKEN)
    assert metrics_token(HashSecrets(b"", b"changeme")) == TOKEN != metrics_token(HashSecrets(b"changeme", b""))


def test_it_may_be_left_out():
    inner = RecordingApp()
    assert filter_factory({}, enabled="no")(inner) is inner


def test_a_drive_that_stalls_keeps_nobody_waiting(monkeypatch):
    gate = threading.Event()

    class Stalling:
        def families(self):
            gate.wait(PATIENCE_S)
            return []

    monkeypatch.setattr(module, "NODE_TIMEOUT_S", 0.05)
    report = ScrapeRenderer(RequestCounts("object"), Stalling())
    assert b"objstore_workers" in report.text() and b"objstore_workers" in report.text()
    gate.set()


def requests(counts):
    found = re.findall(
        r'requests_total\{api="(\w+)",method="(\w+)",.*status="(\w+)"\} (\S+)', text(counts.families()).decode()
    )
    return sorted(found)


def test_the_access_log_measures_what_clients_ask_once():
    def asks_s3(environ):
        if environ["PATH_INFO"] == "/bucket":
            environ[IS_S3] = True
        return Response(200)

    counts = RequestCounts("proxy")
    settings, _ = ProxyLoggingSettings.from_pairs({})
    inner = ProxyLogging(RecordingApp(asks_s3), settings, counts=counts)
    pipeline = ProxyLogging(inner, settings, counts=counts)
    for path in ("/v1/a/c", "/bucket", "/info"):
        finish(send(pipeline, path=path).environ)
    assert requests(counts) == [(api, "GET", "200", "1.0") for api in ("other", "s3", "swift")]


def test_a_storage_server_counts_every_request():
    counts = RequestCounts("object")
    with running_server(RecordingApp(), note=counts.note) as server:
        server.exchange(b"BREW /sdb1/1/a/c/o HTTP/1.1\r\nHost: a\r\n\r\n")
    assert requests(counts) == [("cluster", "other", "200", "1.0")]


def test_names_are_as_prometheus_wants_them():
    """https://prometheus.io/docs/practices/naming/: base units, and _total for what only grows."""
    names = [definition.name for definition in DEFINITIONS]
    assert len(set(names)) == len(names)
    for definition in DEFINITIONS:
        assert re.fullmatch(r"objstore_[a-z]+(_[a-z]+)*", definition.name)
        assert definition.name.endswith("_total") is (definition.kind == "counter")
        assert not re.search(r"_(ms|milliseconds|minutes|kb|mb|percent)(_|\Z)", definition.name)
        assert definition.text.endswith(".")
        names_of_clients = {"account", "container", "object", "bucket", "user"} & {*definition.labels}
        assert not names_of_clients or definition in usage.DEFINITIONS, "only usage bounds the number of such names"


@pytest.mark.long
@pytest.mark.parametrize("definition", DEFINITIONS, ids=lambda definition: definition.name)
def test_the_page_for_operators_lists_every_metric(definition):
    row = f"| `{definition.name}` | {definition.kind} | {', '.join(definition.labels)} | {definition.text} |"
    assert row in PAGE.read_text().splitlines()


def test_the_page_for_operators_lists_no_other_metric():
    rows = re.findall(r"^\| `(objstore_\w+)`", PAGE.read_text(), re.MULTILINE)
    assert set(rows) == {definition.name for definition in DEFINITIONS}


def test_a_request_that_was_measured_is_no_work_for_the_collector():
    class Environ(dict):
        """A dict that can be referred to weakly."""

    settings, _ = ProxyLoggingSettings.from_pairs({})
    pipeline = ProxyLogging(lambda environ, start_response: (), settings, counts=RequestCounts("proxy"))
    environ = Environ(make_environ())
    gc.disable()
    try:
        pipeline(environ, None)
        finish(environ)
        left = weakref.ref(environ)
        del environ
        assert left() is None
    finally:
        gc.enable()
