"""The console forwards Swift API requests to the proxy without changing whose requests they are."""

import http.client
import ssl
import time
from contextlib import closing
from urllib.parse import urlsplit

import pytest

from tests.support.cluster import Cluster, until
from tests.support.iam import deny, policy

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


def test_a_policy_sees_the_clients_version_of_tls(tmp_path):
    cluster = Cluster(tmp_path / "c", nodes=1, replicas=1, has_console=True, options=["--tls-self-signed"])

    def request(version, method, target, headers, body=None):
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, version
        address = urlsplit(cluster.console_url).netloc
        with closing(http.client.HTTPSConnection(address, timeout=60, context=context)) as connection:
            connection.request(method, target, body, headers)
            return connection.getresponse()

    old, new = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
    condition = {"NumericLessThan": {"s3:TlsVersion": 1.3}}
    denial = policy(deny("s3:GetObject", "arn:aws:s3:::guarded/*", Principal="*", Condition=condition))
    with cluster:
        credentials = {"X-Auth-User": "admin:admin", "X-Auth-Key": cluster.key("admin:admin")}
        token = {"X-Auth-Token": request(new, "GET", "/auth/v1.0", credentials).headers["x-auth-token"]}
        path = "/v1/AUTH_admin/guarded"
        assert [request(new, "PUT", each, token, b"").status for each in (path, f"{path}/o")] == [201, 201]
        assert request(new, "POST", f"{path}?s3=policy&method=PUT", token, denial).status == 204
        assert [request(version, "GET", f"{path}/o", token).status for version in (old, new)] == [403, 200]


def test_a_bucket_is_created_only_with_a_token_that_may_do_so(cluster, login):
    path, token = login
    other = {"X-Auth-Token": cluster.token("cluster:admin")}
    cluster.add_user("guest:ann", "k", ".admin")
    credentials = {"X-Auth-User": "guest:ann", "X-Auth-Key": "k"}
    guest = until(
        lambda: cluster.raw_request("GET", "/auth/v1.0", headers=credentials)[1].get("x-auth-token"), "a login"
    )

    def create(account_path, headers):
        return send(cluster.console_url, "POST", f"{account_path}/claimed?s3=bucket&method=PUT", headers)[0]

    assert [create(path, {"X-Auth-Token": each}) for each in ("", "wrong", guest)] == [403] * 3
    assert [create("/v1/AUTH_cluster", other), create("/v1/AUTH_cluster", other), create(path, token)] == [
        200,
        409,
        409,
    ]


def test_an_expiry_needs_the_permission_to_delete(cluster, login):
    path, token = login
    for each in ("/kept", "/kept/o"):
        cluster.request("PUT", each)
    target = f"{path}/kept?s3=objectExpiry&method=PUT&key=o"
    assert send(cluster.console_url, "POST", target, {"X-Auth-Token": "wrong"}, "60")[0] == 403
    denial = policy(deny("s3:DeleteObject", "arn:aws:s3:::kept/*", Principal="*"))
    assert cluster.request("POST", "/kept", denial.encode(), query="?s3=policy&method=PUT")[0] == 204
    assert [send(cluster.console_url, "POST", target, token, body)[0] for body in ("60", "-1", "0")] == [403, 400, 200]
    assert "x-delete-at" not in cluster.request("HEAD", "/kept/o")[1]
