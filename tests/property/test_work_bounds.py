"""No input stalls a worker: the worst known input of each parser and matcher, and seeded repetitions of its tokens.

Superlinear work only shows on large inputs, which random fuzzers do not produce. So these inputs repeat a short unit up
to the size limit. The caps are CPU time without a yield and allocated memory (doc/operations/limits.md). Whole requests
against a real proxy are in tests/cluster/test_hostile_requests.py.
"""

import gzip
import importlib
import inspect
import io
import json
import pkgutil
import random
import re
import tarfile
import time
from contextlib import suppress

import pytest

from objstore.core.errors import DomainError
from objstore.http.archives.tar import ArchiveError, members
from objstore.http.protocol.framing import ChunkedDecoder, FramingLimits, LengthDecoder
from objstore.http.protocol.head import HeadError, HeadLimits, parse_request
from objstore.http.server.input import RequestInput
from objstore.http.server.yielding import YieldingBody
from objstore.http.transport.body_reader import BodyReader
from objstore.http.wsgi.form_data import FormError
from objstore.proxy.authz.policy.conditions import read_conditions
from objstore.proxy.authz.policy.document import POLICY_BYTES_MAX
from objstore.proxy.authz.policy.wildcards import matches, resolved
from objstore.proxy.middleware.objects.slo import client_manifest
from objstore.proxy.middleware.signed.form_parser import Form
from objstore.proxy.s3.auth.payload import AwsChunkedReader, Payload
from objstore.proxy.s3.protocol import control_characters, cors_rules
from objstore.proxy.s3.protocol.documents import BODY_BYTES_MAX, parsed
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.runtime.concurrency.bounded_map import bounded_map
from tests.support import bounds
from tests.support.http import running_server

MIB = 1 << 20
LINE = HeadLimits().line_bytes
REFUSALS = (S3Error, DomainError, ArchiveError, FormError)


class FastClient:
    """A RequestStream whose bytes are always there, so that its reader never has to wait."""

    def __init__(self, data):
        self._data = io.BytesIO(data)

    def recv(self, size, timeout_s):
        return self._data.read(size)

    def recv_into(self, view, timeout_s):
        return self._data.readinto(view)


def request_body(data, *, is_chunked=False):
    length = None if is_chunked else len(data)
    return RequestInput(YieldingBody(FastClient(data)), length, b"", FramingLimits(), 1, expects_continue=False)


def compute(_=None):
    """Uses 2 ms of CPU."""
    until_s = time.thread_time() + 0.002
    while time.thread_time() < until_s:
        pass


# The parsers of bodies


def xml(body):
    return parsed(control_characters.substitute(body), "Delete")


def manifest(body):
    return client_manifest.parse(body, "/c/own", 1000)


def http_chunks(body):
    return request_body(body, is_chunked=True).read(BODY_BYTES_MAX)


def aws_chunks(body):
    source = request_body(body)
    return Payload(source, chunks=AwsChunkedReader(source, None)).read(BODY_BYTES_MAX)


def form(body):
    found = Form(request_body(body), "multipart/form-data; boundary=b")
    while found.next_file() is not None:
        pass


def archive(body):
    return [member.name for member in members(request_body(gzip.compress(body, 1)), "tar.gz")]


def tar_entry(kind, content=b"", name="c/o"):
    info = tarfile.TarInfo(name)
    info.type, info.size = kind, len(content)
    return info.tobuf(tarfile.GNU_FORMAT) + content + bytes(-len(content) % 512)


def pax_record(key, value):
    rest = b" %s=%s\n" % (key, value)
    return b"%08d%s" % (len(rest) + 8, rest)


def pax(records, kind=tarfile.XHDTYPE):
    return tar_entry(kind, records) + tar_entry(tarfile.REGTYPE)


def filled(start, unit, end=b"", size=BODY_BYTES_MAX):
    return start + unit * ((size - len(start) - len(end)) // len(unit)) + end


def numbered(template, count):
    return b"".join(template % number for number in range(count))


WORST = {
    "xml: a long namespace": (xml, lambda: b'<Delete xmlns="' + b"a" * 200_000 + b'">' + b"<a/>" * 4000),
    "xml: a namespace that fits in a tag": (
        xml,
        lambda: b'<Delete xmlns="' + b"a" * 50_000 + b'">' + numbered(b"<a%d/>", 7000) + b"</Delete>",
    ),
    "xml: attributes in a namespace": (
        xml,
        lambda: b'<Delete xmlns:x="' + b"a" * 30_000 + b'"' + numbered(b' x:a%d=""', 3000) + b"/>",
    ),
    "xml: attributes": (xml, lambda: b"<Delete" + numbered(b' a%d=""', 600_000) + b"/>"),
    "xml: line ends": (xml, lambda: filled(b"<Delete>", b"\n", b"</Delete>")),
    "xml: nesting": (xml, lambda: filled(b"<Delete>", b"<a>", size=700_000)),
    "xml: references": (xml, lambda: filled(b"<Delete>", b"&#1;", size=MIB // 4)),
    "manifest: lists": (manifest, lambda: filled(b"[", b"[],", b"[]]")),
    "manifest: inline data": (manifest, lambda: filled(b"[", b'{"data":"YQ=="},', b'{"path":"c/o"}]')),
    "manifest: ranges": (manifest, lambda: filled(b'[{"path":"c/o","range":"', b"0-1,", b'0-1"}]')),
    "manifest: long numbers": (manifest, lambda: filled(b"[", b"9" * 4300 + b",", b"1]")),
    "aws-chunked: single bytes": (aws_chunks, lambda: b"1\r\na\r\n" * 8000 + b"0\r\n\r\n"),
    "form: backslashes": (form, lambda: b'--b\r\nContent-Disposition: form-data; name="' + b"\\" * 4000 + b"\r\n\r\n"),
    "archive: digits": (archive, lambda: pax(pax_record(b"comment", b"1" * 500_000))),
    "archive: digits of a time": (archive, lambda: pax(pax_record(b"mtime", b"1" * 500_000))),
    "archive: digits of a size": (archive, lambda: pax(pax_record(b"size", b"1" * 500_000))),
    "archive: digits of a sparse map": (
        archive,
        lambda: pax(pax_record(b"GNU.sparse.map", b",".join([b"1" * 4300] * 200))),
    ),
    "archive: overlapping records": (archive, lambda: pax(b"2 " * 200_000 + b"=")),
    "archive: no line end": (archive, lambda: pax(b"1 hdrcharset=" * 70_000)),
    "archive: slashes": (archive, lambda: pax(pax_record(b"path", b"/" * 1_000_000))),
    "archive: global records": (
        archive,
        lambda: pax(numbered(b"13 k%06d=v\n", 50_000), tarfile.XGLTYPE) + tar_entry(tarfile.REGTYPE) * 1000,
    ),
}


@pytest.mark.parametrize("name", WORST)
def test_the_worst_known_body_is_cheap(name):
    parse, make = WORST[name]
    body = make()
    with bounds.no_stall(), suppress(*REFUSALS):
        parse(body)
    with bounds.allocations(6 * len(body) + 12 * MIB), suppress(*REFUSALS):
        parse(body)


GRAMMARS = {
    xml: (b"<Delete>", b"<a> </a> <a/> <x:a <a xmlns=' b='' ' > <!-- --> <![CDATA[ ]]> <?a ?> &amp; &# 0 1; \1"),
    manifest: (b"[", b'[ ] { } "" " \\ \\u00e9 , : 1 1e9 null {"path":"c/o"}, {"data":"YQ=="}, {"path":" {"data":" /'),
    http_chunks: (b"", b"1\r\na\r\n 1;x\r\na\r\n 00000001\r\na\r\n 0\r\n a:b\r\n 0 ;"),
    aws_chunks: (b"", b"1\r\na\r\n 1\na\r\n 2\r\n\r\n\r\n 0\r\n a:b\r\n 0"),
    form: (b"--b\r\n", b'--b -- \r\n \r\n--b \r Content-Disposition:form-data;name=a;filename=a\r\n\r\n a:b ; " \\ ='),
    lambda body: archive(pax(pax_record(b"a", body[: MIB // 2]))): (b"", b"1 12345678901234567 = \n hdrcharset= /"),
    lambda body: archive(pax(body[: MIB // 2])): (b"", b"1 = \n hdrcharset= GNU.sparse.map= 1, 6\ta=b\n"),
}  # fmt: skip


@pytest.mark.parametrize(
    ("rounds", "size"), [(6, 200_000), pytest.param(15, BODY_BYTES_MAX, marks=pytest.mark.long)], ids=["quick", "long"]
)
@pytest.mark.parametrize("index", range(len(GRAMMARS)))
def test_bodies_of_repeated_tokens(index, rounds, size):
    parse, (start, words) = list(GRAMMARS.items())[index]
    tokens = [b" ", b"\n", b"a", *(word.replace(b"\t", b" ") for word in words.split(b" "))]
    rng = random.Random(index)
    for _ in range(rounds):
        before, unit, after = (b"".join(rng.choices(tokens, k=rng.randint(least, 2))) for least in (0, 1, 0))
        print(before, unit, after)
        body = filled(start + before, unit, after, size)
        with bounds.memory(), bounds.no_stall(), suppress(*REFUSALS):
            parse(body)


def test_a_body_of_tiny_chunks_yields_and_takes_no_more_memory_than_its_content():
    body = b"1\r\na\r\n" * 300_000 + b"0\r\n\r\n"
    with bounds.no_stall(0.2):
        assert http_chunks(body) == b"a" * 300_000
    with bounds.allocations(2 * MIB):
        reader = BodyReader(FastClient(body[-180_005:]), ChunkedDecoder(FramingLimits()), b"")
        assert reader.read(MIB, 1) == b"a" * 30_000


def test_the_server_yields_while_an_application_reads_from_a_fast_client():
    def slow_reader(environ, start_response):
        while environ["wsgi.input"].read(1024):
            compute()
        start_response("200 OK", [])
        return []

    with running_server(slow_reader) as server, bounds.no_stall(0.1):
        response = server.exchange(b"PUT / HTTP/1.0\r\nContent-Length: 100000\r\n\r\n" + b"a" * 100_000)
    assert response.startswith(b"HTTP/1.1 200")


def test_a_body_that_arrives_byte_by_byte_takes_no_more_memory_than_its_content():
    client = FastClient(b"")
    client.recv = lambda size, timeout_s: b"a"
    with bounds.allocations(MIB):
        assert BodyReader(client, LengthDecoder(30_000), b"").read(MIB, 1) == b"a" * 30_000


def test_the_largest_legitimate_bodies_are_accepted():
    key = "".join(f"&#{1 + number % 8};" for number in range(1024))
    delete = xml(f"<Delete>{f'<Object><Key>{key}</Key></Object>' * 100}</Delete>".encode())
    assert {control_characters.restore(each.findtext("Key")) for each in delete} == {"\1\2\3\4\5\6\7\10" * 128}
    segment = {"path": "c/" + '[{,"\\' * 200, "etag": "e", "size_bytes": 1, "range": "0-0"}
    assert len(manifest(json.dumps([segment] * 1000 + [{"data": "YQ=="}] * 9000).encode())) == 10_000
    with pytest.raises(client_manifest.TooManySegments, match="inline data included"):
        manifest(json.dumps([segment] + [{"data": "YQ=="}] * 10_000).encode())
    records = pax_record(b"path", b"c/" + b"7" * 1024) + pax_record(b"SCHILY.xattr.fork", bytes(range(256)) * 2000)
    assert archive(pax(records)) == ["c/" + "7" * 1024]


def test_jobs_that_never_wait_yield():
    with bounds.no_stall(0.1):
        bounded_map(4, compute, range(100))


# Matchers


def policy_of(pattern):
    """As many variants of a pattern as fit in a policy. `#` is where they differ."""
    return [pattern.replace("#", chr(0x100 + number)) for number in range(POLICY_BYTES_MAX // (len(pattern) + 4))]


@pytest.mark.parametrize(
    "pattern",
    [
        "*" + "?" * 4000 + "x*",
        "*" + "a?" * 4000 + "#*",
        "*" + "a" * 90 + "#aa*",
        "*a?#*",
        "*a" * 4000 + "*#*",
        "*?${v}?#*",
        "*" + "${v}?" * 3000 + "*",
    ],
    ids=lambda pattern: pattern[:12],
)
def test_a_whole_policy_of_patterns_against_the_longest_header(pattern):
    fact = {"v": "a" * (LINE // 2)}.get
    with bounds.no_stall():
        assert not any(matches(each, "a" * LINE, fact) for each in policy_of(pattern))


@pytest.mark.parametrize("rounds", [15, pytest.param(300, marks=pytest.mark.long)])
def test_patterns_of_repeated_tokens(rounds):
    rng = random.Random(rounds)
    for _ in range(rounds):
        unit = "".join(rng.choices(["*", "?", "a", "b", "aaaa", "${v}", "${*}", "${", "}"], k=rng.randint(1, 4)))
        pattern = "*" + unit * rng.choice((1, 30, 1000)) + "#*"
        text = ("".join(rng.choices("aab", k=rng.randint(1, 3))) * LINE)[: rng.choice((128, 1024, LINE))]
        fact = {"v": text[: rng.choice((1, 31, 500))]}.get
        print(unit, len(pattern), text[:6], len(text))
        with bounds.memory(), bounds.no_stall():
            assert not any(matches(each, text, fact) or resolved(each, fact) == text for each in policy_of(pattern))


@pytest.mark.parametrize(
    ("operator", "value", "header"),
    [
        ("NumericEquals", 1, "9" * LINE),
        ("DateEquals", 1, "9" * LINE + "x"),
        ("IpAddress", "::1", ":" * LINE),
        ("StringEqualsIgnoreCase", 1, "\u0130" * (LINE // 2)),
    ],
    ids=["number", "date", "address", "case"],
)
def test_a_header_is_parsed_once_for_all_values_of_a_condition(operator, value, header):
    (condition,) = read_conditions({operator: {"aws:Referer": [value] * (POLICY_BYTES_MAX // len(f"{value!r},"))}})
    with bounds.no_stall(0.1):
        assert not condition.holds(lambda key: (header,))


def test_variables_do_not_multiply_a_header():
    with bounds.allocations(MIB):
        assert resolved("${v}" * 5000, {"v": "a" * LINE}.get) is None


def test_stored_cors_rules_against_the_longest_preflight():
    """Earlier releases stored rules of up to 1 MiB."""
    patterns = [f"x-{number}-*" for number in range(8000)] + ["a*z", "Exact"]
    stored = json.dumps([{"AllowedOrigin": ["*"], "AllowedMethod": ["PUT"], "AllowedHeader": patterns}])
    names = cors_rules.names_in(",".join(f"a{number}z" for number in range(255)) + ",EXACT")
    rules = cors_rules.stored_rules(stored)
    with bounds.no_stall(0.2):
        assert rules.rule_for("https://a", "PUT", names) is not None
        assert rules.rule_for("https://a", "PUT", ["az", "X-7-"]) is not None
        assert [rules.rule_for("https://a", "PUT", [name]) for name in ("a", "x-7", "exact-not")] == [None] * 3
    assert cors_rules.names_in("a," * 257) is None


def test_repeated_headers_are_no_longer_than_one_header():
    head = b"GET / HTTP/1.1\r\nHost: h\r\n%s\r\n"
    line = b"Referer: " + b"a" * 4000 + b"\r\n"
    assert len(parse_request(head % (line * 2), HeadLimits()).fields["HTTP_REFERER"]) == 8001
    with pytest.raises(HeadError, match="over 8192 bytes"):
        parse_request(head % (line * 3), HeadLimits())


# Regular expressions

PACKAGES = ("core", "http", "proxy", "console")
METHODS = "match|fullmatch|search|sub|split|findall|finditer"


def regular_expressions():
    """(name, pattern, method) for every use of a module's expression in the packages that client input reaches."""
    for package in PACKAGES:
        path = importlib.import_module(f"objstore.{package}").__path__
        for found in pkgutil.walk_packages(path, f"objstore.{package}."):
            module = importlib.import_module(found.name)
            for name, value in vars(module).items():
                if isinstance(value, re.Pattern):
                    for method in sorted(set(re.findall(rf"\b{name}\.({METHODS})\b", inspect.getsource(module)))):
                        yield f"{found.name}.{name}", value, method
                elif inspect.isbuiltin(value) and isinstance(value.__self__, re.Pattern):
                    yield f"{found.name}.{name}", value.__self__, value.__name__


@pytest.mark.parametrize("rounds", [20, pytest.param(600, marks=pytest.mark.long)])
def test_no_regular_expression_backtracks(rounds):
    """A new expression is found and tried without any change here. Its own literals are the tokens of its inputs."""
    slow, tried = {}, list(regular_expressions())
    assert len(tried) > 50
    for name, pattern, method in tried:
        if ".ldap." in name:
            continue  # These parse the operator's settings.
        is_bytes = isinstance(pattern.pattern, bytes)
        source = pattern.pattern.decode("latin-1") if is_bytes else pattern.pattern
        words = re.findall(r"[A-Za-z]{2,}[=:]?", source)
        units = sorted({*"a0 \t", *re.findall(r"[ -/:-@\[-`{-~]", source)})
        rng = random.Random(name)
        shapes = [(start, unit) for start in ("", "a=") for unit in units]
        for _ in range(rounds):
            shapes.append(tuple("".join(rng.choices(units + words, k=rng.randint(least, 3))) for least in (0, 1)))
        for start, unit in shapes:
            text = start + unit * (2 * LINE // len(unit)) + "x y\0"
            text = text.encode("latin-1") if is_bytes else text
            started_s = time.thread_time()
            if method in ("match", "fullmatch", "search"):
                getattr(pattern, method)(text)
            else:
                pattern.findall(text)
            if time.thread_time() - started_s > 0.1:
                slow[name] = (start, unit)
                break
    assert slow == {}
