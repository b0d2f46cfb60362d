"""The console forwards Swift API requests to the proxy without changing whose requests they are."""

import http.client
import time
from contextlib import closing
from urllib.parse import urlsplit

import pytest

from tests.support.cluster import Cluster

pytestmark = pytest.mark.long
CLIENT = "127.0.0.9"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("forwarding") / "c", nodes=1, replicas=1, has_console=True) as found:
        found.request("PUT", "/c")
        found.request("PUT", "/c/o", b"content")
        yield found


def send(url, method, target, headers=None, body=None):
    connection = http.client.HTTPConnection(urlsplit(url).netloc, timeout=60, source_address=(CLIENT, 0))
    with closing(connection):
        connection.request(method, target, body, headers or {})
        response = connection.getresponse()
        return response.status, response.headers, response.read()


@pytest.fixture(scope="module")
def login(cluster):
    credentials = {"X-Auth-User": "admin:admin", "X-Auth-Key": cluster.key("admin:admin")}
    _, headers, _ = send(cluster.console_url, "GET", "/auth/v1.0", credentials)
    return urlsplit(headers["x-storage-url"]).path, {"X-Auth-Token": headers["x-auth-token"]}


def test_a_password_is_refused_on_a_plain_connection_from_another_machine(cluster):
    credentials = {"Host": "nas:8090", "X-Auth-User": "admin:admin", "X-Auth-Key": cluster.key("admin:admin")}
    status, _, body = send(cluster.console_url, "GET", "/auth/v1.0", credentials)
    assert status == 403 and b"needs HTTPS" in body


@pytest.mark.parametrize(("allowed", "status"), [(CLIENT, 200), ("127.0.0.1", 403)])
@pytest.mark.parametrize("claim", [{}, {"X-Forwarded-For": "127.0.0.1", "X-Objstore-Console": "x https 127.0.0.1"}])
def test_a_policy_sees_the_clients_address(cluster, login, allowed, status, claim):
    path, token = login
    policy = (
        '{"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", '
        f'"Resource": "arn:aws:s3:::guarded/*", "Condition": {{"NotIpAddress": {{"aws:SourceIp": "{allowed}"}}}}}}]}}'
    )
    cluster.request("PUT", "/guarded")
    cluster.request("PUT", "/guarded/o", b"x")
    assert cluster.request("POST", "/guarded", policy.encode(), query="?s3=policy&method=PUT")[0] in (200, 204)
    assert send(cluster.console_url, "GET", f"{path}/guarded/o", {**token, **claim})[0] == status


def test_the_proxy_refuses_the_header_without_the_key(cluster, login):
    path, token = login
    assert send(cluster.endpoint, "GET", f"{path}/c/o", {**token, "X-Objstore-Console": "x https 127.0.0.1"})[0] == 503


def test_forwarding_grants_no_rights(cluster, login):
    path, _ = login
    assert send(cluster.console_url, "GET", f"{path}/c/o")[0] == 401
    assert send(cluster.console_url, "GET", "/metrics")[0] == 404
    assert send(cluster.console_url, "GET", "/v1/../metrics")[0] in (400, 401, 403, 404)


def test_heads_ranges_and_expiry_pass_through(cluster, login):
    path, token = login
    expiry = str(int(time.time()) + 3600)
    assert send(cluster.console_url, "POST", f"{path}/c/o", {**token, "X-Delete-At": expiry})[0] == 202
    _, headers, _ = send(cluster.console_url, "HEAD", f"{path}/c/o", token)
    assert (headers["content-length"], headers["x-delete-at"]) == ("7", expiry)
    status, _, body = send(cluster.console_url, "GET", f"{path}/c/o", {**token, "Range": "bytes=1-2"})
    assert (status, body) == (206, b"on")


def test_a_chunked_upload_is_refused_and_not_stored_empty(cluster, login):
    path, token = login
    assert send(cluster.console_url, "PUT", f"{path}/c/chunked", token, iter([b"x"]))[0] == 411
    assert cluster.request("HEAD", "/c/chunked")[0] == 404
