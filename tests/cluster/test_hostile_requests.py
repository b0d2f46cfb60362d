"""Whole requests that are built to be expensive, against a real cluster: the CPU time and memory of its processes.

The seeded requests put a repeated unit into every header and query parameter that the source code names, so a new one
is covered without any change here. Single parsers are in tests/property/test_work_bounds.py.
"""

import hashlib
import json
import os
import random
import re
import threading
import time
from base64 import b64encode
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import quote

import pytest

import objstore
from objstore.proxy.authz.policy.document import POLICY_BYTES_MAX
from tests.functional.pipelines import with_optional_filters
from tests.s3.signing import Signer, sha256
from tests.support import bounds
from tests.support.cluster import Cluster

pytestmark = pytest.mark.cluster
ADMIN = "admin:admin"
VALUE_BYTES = 7000
UNITS = [*" \t,;=\"'/\\.-*?&%:09a(<\xe9", "%2", "a=", "../", "=?", "0-0,", "${", "a,", "a=b&"]
STARTS = [
    "",
    "",
    "",
    "1e",
    "bytes=",
    "/fuzz/",
    "http://",
    '{"admin":',
    ".r:",
    "a/b;",
    "AWS ",
    "AWS4-HMAC-SHA256 Credential=",
]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = Cluster(tmp_path_factory.mktemp("hostile") / "cluster", nodes=1, replicas=1, has_console=True)
    with_optional_filters(made)
    made.configure("DEFAULT", "trusted_gateways", "127.0.0.1")
    with made:
        yield made


@pytest.fixture(scope="module")
def s3(cluster):
    signer, host = Signer(ADMIN, cluster.key(ADMIN)), "{}:{}".format(*cluster.address)

    def request(method, target, body=b"", headers=None):
        headers = headers or {}
        signature = signer.header(method, target, {"host": host, **headers}, sha256(body), time.time())
        return cluster.ask(method, target, headers | signature, body)

    return request


@pytest.fixture(scope="module")
def servers(cluster):
    return [each.pid for each in cluster.processes() if each.ports]


def cpu_s(pids):
    fields = [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids]
    return sum(int(each[11]) + int(each[12]) for each in fields) / os.sysconf("SC_CLK_TCK")


def peak_kb(pids):
    return sum(int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) for pid in pids)


@contextmanager
def cheap(pids, what=""):
    before_s, before_kb = cpu_s(pids), peak_kb(pids)
    yield
    assert cpu_s(pids) - before_s < bounds.CPU_S_MAX, what
    assert peak_kb(pids) - before_kb < bounds.GROWTH_KB_MAX, what


def with_md5(body):
    return {"Content-MD5": b64encode(hashlib.md5(body).digest()).decode()}


def policy(bucket, action, condition):
    statement = {"Effect": "Allow", "Principal": "*", "Action": action, "Resource": f"arn:aws:s3:::{bucket}/*"}
    content = {"Version": "2012-10-17", "Statement": [{**statement, "Condition": condition}]}
    text = json.dumps(content, separators=(",", ":")).encode()
    assert len(text) <= POLICY_BYTES_MAX
    return text


@pytest.mark.parametrize(("namespace_bytes", "element"), [(200_000, "<a/>"), (50_000, "<a{}/>")])
def test_an_unsigned_document_with_a_long_namespace(cluster, s3, servers, namespace_bytes, element):
    s3("PUT", "/documents")
    body = f'<Delete xmlns="{"a" * namespace_bytes}">{"".join(map(element.format, range(4000)))}</Delete>'.encode()
    with cheap(servers):
        assert b"MalformedXML" in cluster.ask("POST", "/documents?delete", with_md5(body), body).body


def test_a_policy_with_thousands_of_question_marks(cluster, s3, servers):
    s3("PUT", "/marks")
    s3("PUT", "/marks/o", b"x")
    condition = {"StringLike": {"aws:Referer": "*" + "?" * 4000 + "x*"}}
    assert s3("PUT", "/marks?policy", policy("marks", "s3:GetObject", condition)).status == 204
    with cheap(servers):
        assert cluster.ask("GET", "/marks/o", {"Referer": "a" * 8000}).status == 403
        assert cluster.ask("GET", "/marks/o", {"Referer": "a" * 7999 + "x"}).status == 200


def test_a_policy_with_thousands_of_action_patterns(cluster, s3, servers):
    s3("PUT", "/actions")
    patterns = ["".join("*?"[int(bit)] for bit in f"0{number:b}") for number in range(1400)]
    with cheap(servers):
        assert s3("PUT", "/actions?policy", policy("actions", patterns, {})).status in (204, 400)
        assert cluster.ask("GET", "/actions/o").status in (403, 404)


MANY_TAGS = {"x-amz-tagging": "a&" * 3500}
LONG_TAGS = {"x-amz-tagging": "&".join(f"{letter * 128}={'a' * 256}" for letter in "abcdefghij")}
LONG_REFERER = {"Referer": "\xe9" * 4000}


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("method", "operator", "key", "value", "headers"),
    [
        ("PUT", "ForAnyValue:StringLike", "s3:RequestObjectTagKeys", "*?{}*", MANY_TAGS),
        ("PUT", "ForAnyValue:StringLike", "s3:RequestObjectTagKeys", "*a?{}*", LONG_TAGS),
        ("GET", "ForAnyValue:StringLike", "s3:RequestObjectTagKeys", "*?{}*", MANY_TAGS),
        ("GET", "StringLike", "aws:Referer", "*${{aws:referer}}{}*", LONG_REFERER),
        ("GET", "StringEqualsIgnoreCase", "aws:Referer", "${{aws:referer}}{}", LONG_REFERER),
        ("GET", "StringEqualsIgnoreCase", "aws:Referer", "{}", LONG_REFERER),
        ("GET", "NumericEquals", "aws:Referer", "{}", {"Referer": "9" * 8000}),
        ("GET", "DateEquals", "aws:Referer", "{}", {"Referer": "9" * 7999 + "x"}),
        ("GET", "IpAddress", "aws:Referer", "::{}", {"Referer": ":" * 8000}),
    ],
)
def test_a_policy_of_many_values_against_long_headers(cluster, s3, servers, method, operator, key, value, headers):
    s3("PUT", "/values")
    values = [value.format(number) for number in range(19_000 // (len(value) + 5))]
    assert s3("PUT", "/values?policy", policy("values", "s3:*", {operator: {key: values}})).status == 204
    with cheap(servers):
        assert cluster.ask(method, "/values/o", headers).status in (400, 403)


@pytest.mark.long
def test_other_requests_are_served_during_an_expensive_multi_delete(cluster, s3):
    """Every key is refused by the policy alone, so the proxy never has to wait for a storage server."""
    s3("PUT", "/many")
    condition = {"StringLike": {"aws:Referer": [f"*a?{number}*" for number in range(1700)]}}
    assert s3("PUT", "/many?policy", policy("many", "s3:DeleteObject", condition)).status == 204
    body = f"<Delete>{''.join(f'<Object><Key>{number}</Key></Object>' for number in range(1000))}</Delete>".encode()
    headers, responses = {**with_md5(body), "Referer": "a" * 8000}, []
    deleting = threading.Thread(target=lambda: responses.append(cluster.ask("POST", "/many?delete", headers, body)))
    proxy = cluster.pids(role="proxy-server")
    began_s, longest_s = cpu_s(proxy), 0.0
    deleting.start()
    try:
        while deleting.is_alive():
            before_s = cpu_s(proxy)
            assert cluster.ask("GET", "/healthcheck").status == 200
            longest_s = max(longest_s, cpu_s(proxy) - before_s)
            deleting.join(0.05)
    finally:
        deleting.join()
    assert responses[0].body.count(b"<Code>AccessDenied</Code>") == 1000
    assert longest_s < (cpu_s(proxy) - began_s) / 3


def test_bodies_over_their_limits_are_refused(cluster, s3):
    s3("PUT", "/limits")
    rule = (
        "<AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>" + "<AllowedHeader>a</AllowedHeader>" * 2100
    )
    body = f"<CORSConfiguration><CORSRule>{rule}</CORSRule></CORSConfiguration>".encode()
    assert b"MaxMessageLengthExceeded" in s3("PUT", "/limits?cors", body, with_md5(body)).body
    assert cluster.request("POST", "/limits", b"{}" + b" " * (256 << 10), query="?tags-of=")[0] == 400
    assert b"Maximum blank lines" in cluster.request("POST", "", b"\n" * 100_001, query="?bulk-delete")[2]
    assert s3("GET", "/limits?marker=" + ":" * 7000).status == 400


def names_in_source():
    """(headers, query parameters) that the packages of the proxy's pipeline mention."""
    root = Path(objstore.__file__).parent
    files = sorted(
        file for name in ("core", "http", "middleware", "proxy", "s3") for file in (root / name).rglob("*.py")
    )
    source = "".join(file.read_text() for file in files)
    headers = {name.lower().replace("_", "-") for name in re.findall(r'"HTTP_([A-Z0-9_]+)"', source)}
    headers |= {
        *re.findall(r'"(x-[a-z0-9-]+)"', source),
        *re.findall(r'header\("([a-z0-9-]+)"', source),
        "content-type",
    }
    headers = {name + "a" * name.endswith("-") for name in headers if not re.search("sysmeta|backend", name)}
    parameters = set(re.findall(r'(?:query|given|parameters)(?:\.get\(|\[)"([\w-]+)"', source))
    return sorted(headers - {"host", "content-length", "transfer-encoding"}), sorted(parameters)


@pytest.mark.parametrize("rounds", [1, pytest.param(20, marks=pytest.mark.long)])
def test_repeated_units_in_every_header_and_parameter(cluster, s3, servers, rounds):
    headers, parameters = names_in_source()
    assert len(headers) > 100 and len(parameters) > 20
    rng = random.Random(rounds)
    s3("PUT", "/fuzz")
    s3("PUT", "/fuzz/o", b"x")

    def by_swift(method, target, body, headers):
        return cluster.ask(method, f"/v1/AUTH_admin{target}", {"x-auth-token": cluster.token(), **headers}, body)

    def anonymously(method, target, body, headers):
        return cluster.ask(method, target, headers, body)

    def at_the_console(method, target, body, headers):
        host, _, port = cluster.console_url.removeprefix("http://").partition(":")
        return cluster.ask(
            "POST", "/api/v1/links", headers, "".join(headers.values()).encode(), address=(host, int(port))
        )

    failed = []
    for name in (headers + parameters) * rounds:
        start, unit = rng.choice(STARTS), rng.choice(UNITS)
        value = start + unit * (VALUE_BYTES // len(unit.encode())) + rng.choice(["", "x y"])
        method, target = rng.choice(["GET", "PUT", "POST"]), rng.choice(["/fuzz", "/fuzz/o", "/fuzz/o"])
        send = rng.choices([by_swift, s3, anonymously, at_the_console], [8, 8, 3, 1])[0]
        if name in parameters:
            target += f"?{name}={quote(value, safe='/?=,;:*')[:VALUE_BYTES].rstrip('%')}"
        what = f"{send.__name__} {method} {target[:40]} {name}: {start!r} + {unit!r} * n"
        with cheap(servers, what):
            response = send(method, target, b"", {} if name in parameters else {name: value})
        if response.status in (None, 500):
            failed.append(what)
    assert failed == []
