"""The recipes of doc/operations/gateways.md, run by the real nginx and HAProxy with TLS in front of a cluster.

The gateways connect from 127.0.0.1, which the proxy trusts. Clients connect from other loopback addresses.
"""

import hmac
import http.client
import json
import re
import socket
import ssl
import subprocess
import textwrap
import time
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.clients import s3
from tests.clients.drivers import ADMIN, Command
from tests.clients.tools import python_with
from tests.s3.signing import Signer, sha256
from tests.support.certificates import make_authority
from tests.support.cluster import PATIENCE_S, Cluster, until
from tests.support.packages import programs
from tests.support.ports import PortBlock

pytestmark = pytest.mark.cluster
PAGE = Path(__file__).parents[2] / "doc" / "operations" / "gateways.md"
INSIDER, OUTSIDER = "127.0.0.5", "127.0.0.6"
FORGED = [
    {"X-Forwarded-For": INSIDER, "X-Forwarded-Proto": "https"},
    {"X-Forwarded-For": f"{INSIDER}, 127.0.0.1", "X-Real-Ip": INSIDER, "X-Cluster-Client-Ip": INSIDER},
    {"Forwarded": f"for={INSIDER};proto=https"},
]
NGINX_FRAME = """
daemon off; master_process off; pid nginx.pid; error_log stderr;
events {}
http {
    access_log off;
    client_body_temp_path body; proxy_temp_path proxy;
    fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
    include recipe.conf;
}
"""


@dataclass(frozen=True)
class Endpoint:
    """ca_file: None for plain HTTP."""

    name: str
    port: int
    ca_file: str | None = None

    @property
    def url(self):
        return f"{'https' if self.ca_file else 'http'}://127.0.0.1:{self.port}"

    def request(self, source, method, target, headers=None, body=None):
        """Returns the response, with its body as `data`. source: the address that the client connects from."""
        options = {"source_address": (source, 0), "timeout": PATIENCE_S}
        if self.ca_file is None:
            connection = http.client.HTTPConnection("127.0.0.1", self.port, **options)
        else:
            context = ssl.create_default_context(cafile=self.ca_file)
            connection = http.client.HTTPSConnection("127.0.0.1", self.port, context=context, **options)
        try:
            connection.request(method, target, body, headers or {})
            response = connection.getresponse()
            response.data = response.read()
            return response
        finally:
            connection.close()


def recipe(heading, replacements):
    """The first indented block below a heading of the page."""
    section = PAGE.read_text().partition(f"\n### {heading}\n")[2]
    text = textwrap.dedent(re.search(r"(?:^    .*\n)+", section, re.MULTILINE)[0])
    text = re.sub("|".join(map(re.escape, replacements)), lambda found: replacements[found[0]], text)
    assert not re.search(r"10\.0\.|/etc/", text), "the recipe names an address or a file of its own"
    return text


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = Cluster(tmp_path_factory.mktemp("gateways") / "cluster", nodes=1, replicas=1)
    made.configure("DEFAULT", "trusted_gateways", "192.0.2.0/24, 127.0.0.1")
    with made:
        yield made


@pytest.fixture(scope="module")
def direct(cluster):
    return Endpoint("direct", cluster.address[1])


@pytest.fixture(scope="module", params=["nginx", "HAProxy"])
def gateway(request, cluster, tmp_path_factory):
    name = request.param.lower()
    program = programs({name: name})[name]
    folder, ports = tmp_path_factory.mktemp(name), PortBlock()
    authority = make_authority(folder)
    pem, proxy, listen = authority.issue("127.0.0.1"), "{}:{}".format(*cluster.address), f"127.0.0.1:{ports.first}"
    replacements = {
        "10.0.0.1:8080": proxy,
        "10.0.0.2:8080": proxy,
        "listen 443": f"listen {listen}",
        "bind :443": f"bind {listen}",
        **dict.fromkeys(["/etc/ssl/store.pem", "/etc/ssl/store.key", "/etc/ssl/store-and-key.pem"], pem),
    }
    (folder / "recipe.conf").write_text(recipe(request.param, replacements))
    (folder / "nginx.conf").write_text(NGINX_FRAME)
    arguments = {
        "nginx": ["-e", "stderr", "-p", folder, "-c", folder / "nginx.conf"],
        "haproxy": ["-db", "-n", "100", "-f", folder / "recipe.conf"],
    }
    with open(folder / "output", "w") as output:
        process = subprocess.Popen([program, *arguments[name]], stdout=output, stderr=output)

    def is_listening():
        assert process.poll() is None, (folder / "output").read_text()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", ports.first)) == 0

    try:
        until(is_listening, f"{name} listens")
        yield Endpoint(name, ports.first, authority.ca_file)
    finally:
        process.terminate()
        process.wait()
        ports.release()


def signed(cluster, endpoint, source, method, target, body=b"", headers=None):
    named = {"host": f"127.0.0.1:{endpoint.port}", **(headers or {})}
    named |= Signer(ADMIN, cluster.key(ADMIN)).header(method, target, named, sha256(body), time.time())
    return endpoint.request(source, method, target, named, body)


@pytest.mark.long_except("nginx")
def test_boto3_works_through_the_recipe(cluster, gateway):
    environ = {**s3.environ(cluster), "AWS_ENDPOINT_URL": gateway.url, "AWS_CA_BUNDLE": gateway.ca_file}
    script = Path(__file__).with_name("with_boto3_behind_gateway.py")
    Command(python_with("s3"), environ).output([str(script), gateway.url, f"boto3-{gateway.name}"])


@pytest.mark.sampled
def test_a_policy_sees_the_clients_address_and_scheme(cluster, gateway, direct):
    bucket = f"policy-{gateway.name}"
    common = {"Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    statements = [
        {**common, "Effect": "Allow"},
        {**common, "Effect": "Deny", "Condition": {"NotIpAddress": {"aws:SourceIp": INSIDER}}},
        {**common, "Effect": "Deny", "Condition": {"Bool": {"aws:SecureTransport": "false"}}},
    ]
    policy = json.dumps({"Version": "2012-10-17", "Statement": statements}).encode()
    for target, body in ((f"/{bucket}", b""), (f"/{bucket}/o", b"x"), (f"/{bucket}?policy", policy)):
        assert signed(cluster, gateway, INSIDER, "PUT", target, body).status in (200, 204)

    for target in (f"/{bucket}/o", f"/v1/AUTH_admin/{bucket}/o"):
        assert gateway.request(INSIDER, "GET", target).data == b"x"
        for headers in ({}, *FORGED):
            assert gateway.request(OUTSIDER, "GET", target, headers).status == 403
            assert direct.request(OUTSIDER, "GET", target, headers).status == 403
            assert direct.request(INSIDER, "GET", target, headers).status == 403
        assert gateway.request(OUTSIDER, "GET", target, {"X_Forwarded_For": INSIDER}).status in (400, 403)

    # A copy reads its source by a subrequest, in both APIs.
    swift_copy = {"X-Auth-Token": cluster.token(), "X-Copy-From": f"/{bucket}/o"}
    s3_copy = {"x-amz-copy-source": f"/{bucket}/o"}
    for source, statuses in ((INSIDER, (200, 201)), (OUTSIDER, (403, 403))):
        by_s3 = signed(cluster, gateway, source, "PUT", f"/{bucket}/copy", headers=s3_copy)
        by_swift = gateway.request(source, "PUT", f"/v1/AUTH_admin/{bucket}/copy", swift_copy, b"")
        assert (by_s3.status, by_swift.status) == statuses


def test_a_temporary_url_sees_the_clients_address(cluster, gateway, direct):
    cluster.request("PUT", "/links", headers={"X-Container-Meta-Temp-Url-Key": "key"})
    cluster.request("PUT", "/links/o", b"x")
    path, expires = "/v1/AUTH_admin/links/o", int(time.time()) + 3600
    signature = hmac.digest(b"key", f"ip={INSIDER}\nGET\n{expires}\n{path}".encode(), "sha256").hex()
    url = f"{path}?temp_url_sig={signature}&temp_url_expires={expires}&temp_url_ip_range={INSIDER}"
    assert gateway.request(INSIDER, "GET", url).data == b"x"
    assert {each.request(OUTSIDER, "GET", url, FORGED[0]).status for each in (gateway, direct)} == {401}


def test_the_log_names_the_client_and_then_the_gateway(cluster, gateway, direct):
    for endpoint, peer in ((gateway, "127.0.0.1"), (direct, OUTSIDER)):
        path = f"/v1/AUTH_admin/logged-{gateway.name}-{endpoint.name}"
        endpoint.request(OUTSIDER, "GET", path, FORGED[1])
        line = until(lambda path=path: re.search(rf"(\S+) (\S+) \S+ GET {path} ", cluster.logs()), "it is logged")
        assert line.groups() == (OUTSIDER, peer)


def test_urls_follow_the_scheme_whether_or_not_the_gateway_is_trusted(cluster, gateway, direct):
    site = {"X-Container-Read": ".r:*", "X-Container-Meta-Web-Index": "index.html"}
    cluster.request("PUT", "/site", headers=site)
    cluster.request("PUT", "/site/index.html", b"x")
    login = {"X-Auth-User": ADMIN, "X-Auth-Key": cluster.key(ADMIN)}
    for endpoint, headers in ((gateway, {}), (direct, {"X-Forwarded-Proto": "https"})):
        account = f"https://127.0.0.1:{endpoint.port}/v1/AUTH_admin"
        assert endpoint.request(OUTSIDER, "GET", "/auth/v1.0", login | headers).getheader("X-Storage-Url") == account
        redirect = endpoint.request(OUTSIDER, "GET", "/v1/AUTH_admin/site", headers)
        assert redirect.getheader("Location") == f"{account}/site/"


@pytest.mark.sampled
def test_the_most_metadata_passes_in_both_directions(cluster, gateway):
    token = {"X-Auth-Token": cluster.token()}
    metadata = {f"X-Object-Meta-{number:02}": "v" * 43 for number in range(90)}
    cluster.request("PUT", "/metadata")
    assert gateway.request(INSIDER, "PUT", "/v1/AUTH_admin/metadata/o", token | metadata, b"x").status == 201
    response = gateway.request(INSIDER, "GET", "/v1/AUTH_admin/metadata/o", token)
    assert {name: response.getheader(name) for name in metadata} == metadata
