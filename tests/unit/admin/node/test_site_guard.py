"""The guard in front of a paired site's proxy, and the wait of objects for their bucket's settings."""

import time
from contextlib import suppress
from types import SimpleNamespace

import pytest

from objstore.admin.node.site import SiteGuard
from objstore.client.copying.peer import PeerTarget
from objstore.client.copying.stores import APPLIED, PRESENT
from objstore.client.site_role_check import SiteRoleCheck
from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.configuration.record import ConfigRecord, write_record
from objstore.cluster.directory import ClusterDirectory
from objstore.core.bucket_replication.targets import OBJSTORE, ReplicationTarget
from objstore.core.errors import ClientDisconnected
from objstore.core.info import ContainerInfo
from objstore.core.replicas import SITE_PEER
from objstore.core.site import SITE_MARK, site_mark, site_signature
from objstore.http.wsgi.environ import INFO
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import call, child_environ
from objstore.jobs.copier.site import SiteTarget
from objstore.runtime.config import site as site_config
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.site import ACTIVE, PAUSED, SITE_ENTRY, STANDBY, SiteFile, SitePairing

FORM = {"content-type": "application/x-www-form-urlencoded"}
PROXY_CONF = """
[pipeline:main]
pipeline = s3api proxy-server
[filter:s3api]
use = egg:objstore#s3api
storage_domain = s3.test
"""


@pytest.fixture
def directory(tmp_path, monkeypatch):
    monkeypatch.setattr(site_config, "CHECK_INTERVAL_S", 0)
    monkeypatch.setattr(SiteRoleCheck, "_ask", lambda *_: None)
    (tmp_path / "etc").mkdir()
    return ClusterDirectory(tmp_path)


def set_role(directory, role):
    pairing = SitePairing(role, "pair", "secret", "own")
    write_record(directory, ConfigRecord(ClusterConfig().changed({SITE_ENTRY: pairing.dump()}, "test", 1)))


def status_of(directory, method, target, headers=None, meanwhile=lambda: None):
    def app(environ, start_response):
        meanwhile()
        environ[INFO] = SimpleNamespace(container=lambda *_, **__: ContainerInfo(404))
        return Response(202 if SITE_PEER in environ else 200)(environ, start_response)

    path, _, query = target.partition("?")
    environ = child_environ({}, method, path, source="test", query=query, headers=headers, body=b"")
    (directory.etc / "proxy.conf").write_text(PROXY_CONF)
    return call(SiteGuard(app, directory, read_ini(directory.etc / "proxy.conf")), environ).status


@pytest.mark.parametrize(
    ("role", "method", "target", "headers", "status"),
    [
        ("", "PUT", "/b/o", {}, 200),
        (ACTIVE, "PUT", "/b/o", {}, 200),
        (PAUSED, "PUT", "/b/o", {}, 503),
        (STANDBY, "GET", "/b/o", {}, 200),
        (STANDBY, "COPY", "/v1/a/b/o", {}, 403),
        (STANDBY, "POST", "/", FORM, 200),
        (STANDBY, "POST", "/v1/a?iam", FORM, 200),
        (STANDBY, "POST", "/?delete", FORM, 403),
        (STANDBY, "POST", "/v1/a/b?iam", FORM, 403),
        (STANDBY, "POST", "/v1/a/b?objstore-replicas", {}, 403),
        (STANDBY, "PUT", "/minio/admin/v3/add-user", {}, 200),
        (PAUSED, "POST", "/minio/admin/v3/idp/builtin/policy/attach", {}, 200),
        (STANDBY, "PUT", "/minio/admin/v3/add-user", {"host": "minio2.s3.test"}, 403),
        (STANDBY, "PUT", "/minio/admin/v3/set-bucket-quota", {}, 403),
        (STANDBY, "PUT", "/minio/object", {}, 403),
        ("", "POST", "/.objstore-site", {}, 403),
    ],
)
def test_only_an_active_site_accepts_changes(directory, role, method, target, headers, status):
    set_role(directory, role)
    assert status_of(directory, method, target, headers) == status


def test_a_write_that_ends_after_the_pause_is_not_acknowledged(directory):
    set_role(directory, ACTIVE)
    assert status_of(directory, "PUT", "/b/o", meanwhile=lambda: set_role(directory, PAUSED)) == 503


@pytest.mark.parametrize("role", [ACTIVE, PAUSED])
def test_a_write_with_an_early_status_gets_its_report_only_before_the_pause(directory, role):
    def heartbeat():
        yield b" "
        set_role(directory, role)
        yield b"report"

    set_role(directory, ACTIVE)
    environ, received = child_environ({}, "POST", "/b/o", source="test", query="uploadId=1", body=b""), []
    with suppress(ClientDisconnected):
        received += call(SiteGuard(Response(200, {}, heartbeat()), directory), environ).body
        received.append(b"end")
    assert received == ([b" ", b"report", b"end"] if role == ACTIVE else [b" "])


@pytest.mark.parametrize(
    ("role", "changes", "status"),
    [
        (STANDBY, {}, 202),
        ("", {}, 403),
        (STANDBY, {"secret": "guess"}, 403),
        (STANDBY, {"at_s": 1_000_000_000}, 403),
        (STANDBY, {"recipient": "other"}, 403),
        (STANDBY, {"method": "GET"}, 403),
        (STANDBY, {"path": "/v1/a/c"}, 403),
        (STANDBY, {"query": "objstore-replicas=2"}, 403),
    ],
)
def test_a_signature_admits_only_its_own_request(directory, role, changes, status):
    set_role(directory, role)
    request = {"recipient": "own", "method": "POST", "path": "/v1/a/b", "query": "objstore-replicas=1"}
    signature = site_signature(**{"secret": "secret", "at_s": int(time.time()), **request, **changes})
    assert status_of(directory, "POST", "/v1/a/b?objstore-replicas=1", {"x-objstore-site": signature}) == status


def test_objects_wait_for_a_new_restriction_and_a_standby_sends_no_echo(directory, monkeypatch):
    set_role(directory, STANDBY)
    before, after = {}, {"objstore-policy": "deny"}
    marks = [site_mark("pair", ContainerInfo(204, sysmeta=each)) for each in (before, after)]
    infos = SimpleNamespace(container=lambda *_: ContainerInfo(204, sysmeta={**after, SITE_MARK: marks.pop(0)}))
    monkeypatch.setattr(PeerTarget, "apply", lambda target, changes, source: [marks or APPLIED for _ in changes])
    other = ReplicationTarget("site", OBJSTORE, "http://127.0.0.1:1", "other", "secret")
    flow = SimpleNamespace(account="a", bucket="b", target_bucket="b")
    changes = [SimpleNamespace(is_replica=each, is_modified=False) for each in (True, False)]
    assert SiteTarget(other, flow, {INFO: infos}, SiteFile(directory.etc)).apply(changes, None) == [PRESENT, APPLIED]
