"""Generates the variations of an operation's request, and sends one to a store."""

import hashlib
import itertools
import re
import time
from base64 import b64encode
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from random import Random
from urllib.parse import quote

from tests.clients.differential.operations import CONTENT, OPERATIONS, Operation
from tests.replay.client import Outgoing, exchange, head_bytes
from tests.replay.placeholders import to_bytes
from tests.s3.client import Client, answer_of, quoted
from tests.s3.signing import sha256
from tests.s3.uploads import Upload

Fields = tuple[tuple[str, str | None], ...]
"""Headers, and parameters with `?` before their names. The value None stands for a parameter without `=`."""
_PLACEHOLDER = re.compile(r"\{(\w+)\}")
_UNUSUAL = (
    "", "0", "-1", "1.5", "1e999", "9" * 30, "9" * 5000, "\u0663", "\u00b2", "\u00e9", "\udcff", "%", "%00", "%ff",
    "/", "//", "/a", "a/", "..", "a/b?versionId=", "{bucket}/%ff", "{bucket}/%00", "{bucket}/" + "k" * 1100,
    "*", '"', ",", "=", "a=%ff",
    "null", "true", "[]", "bytes=", "bytes=-0", "bytes=9-1", "bytes=" + "9" * 5000 + "-", "0000000000.00000",
    "9999999999.99999", "0001-01-01T00:00:00+23:59", "9999-12-31T23:59:59-23:59", "Fri, 31 Dec 99999 23:59:59 GMT",
    "Mon, 01 Jan 0001 00:00:00 +9999", "<a>", "&#0;", "&#xD800;",
)  # fmt: skip
_OF_ANY_REQUEST = (
    "origin", "date", "x-amz-date", "x-amz-security-token", "x-amz-content-sha256", "x-amz-objstore-at", "x-auth-token",
    "x-amz-objstore-modified", "x-amz-grant-read", "x-amz-trailer", "?X-Amz-Signature", "?AWSAccessKeyId",
)  # fmt: skip
_numbers = itertools.count()


@dataclass(frozen=True)
class Case:
    """A request. `framing` is length, none or chunked, and `is_upper_case` concerns the names of its headers."""

    name: str
    method: str
    path: str
    fields: Fields
    body: str
    after: str = ""
    framing: str = "length"
    is_upper_case: bool = False


def plain_case(name: str) -> Case:
    operation = OPERATIONS[name]
    method, target = operation.line.split()
    path, _, subresource = target.partition("?")
    fields: Fields = ((f"?{subresource}", None),) if subresource else ()
    return Case(name, method, path, fields + tuple(_required(operation).items()), operation.body, operation.after)


def cases_of(name: str) -> Iterator[Case]:
    operation, plain = OPERATIONS[name], plain_case(name)

    def varied(how: str, without: str = "", *fields: tuple[str, str | None], **more) -> Case:
        kept = tuple(each for each in plain.fields if each[0] != without)
        return replace(plain, name=f"{name} {how}", fields=kept + fields, **more)

    yield varied("plain")
    yield varied("header names in upper case", is_upper_case=True)
    yield varied("with Expect", "", ("expect", "100-continue"))
    yield varied("unknown header", "", ("x-amz-unknown", "1"), ("x-unknown", "1"))
    yield varied("unknown parameter", "", ("?x-id", name))
    yield varied("unknown parameter twice", "", ("?unknown", "1"), ("?unknown", "2"))
    yield varied("x-amz-security-token empty", "", ("x-amz-security-token", ""))
    if plain.method in ("PUT", "POST"):
        yield varied("chunked", framing="chunked")
        if plain.body in ("", CONTENT):
            yield varied("without a length", framing="none", body="")
    for key in [key for key, value in plain.fields if value is None]:
        yield varied("subresource empty", key, (key, ""))
        yield varied("subresource with a value", key, (key, "1"))
        yield varied("subresource repeated", key, (key, None), (key, None))
    for key in _required(operation):
        yield varied(f"{key} absent", key)
    for key, value in {**_required(operation), **operation.options}.items():
        if key in operation.options:
            yield varied(f"{key} present", key, (key, value))
        yield varied(f"{key} empty", key, (key, ""))
        yield varied(f"{key} repeated", key, (key, value), (key, value))
        yield varied(f"{key} conflicting", key, (key, value), (key, "unknown"))
        yield varied(f"{key} unknown", key, (key, "unknown"))
        if re.fullmatch("[A-Za-z,-]+", value):
            yield varied(f"{key} in another case", key, (key, value.swapcase()))
        if key.startswith("?"):
            yield varied(f"{key} named in another case", key, (key.upper(), value))


def malformed_case(random: Random) -> Case:
    """Returns a request in which a value, the path, the method or the body is replaced by something unusual."""
    name = random.choice(list(OPERATIONS))
    case, text = plain_case(name), random.choice(_UNUSUAL)
    for _ in range(random.choice((1, 1, 2))):
        kind = random.choices(("own field", "any field", "path", "method", "body"), (4, 4, 2, 1, 4))[0]
        if kind.endswith("field"):
            operation = OPERATIONS[name if kind == "own field" else random.choice(list(OPERATIONS))]
            key = random.choice([*_required(operation), *operation.options, random.choice(_OF_ANY_REQUEST)])
            case = replace(case, fields=(*(each for each in case.fields if each[0] != key), (key, text)))
        elif kind == "path":
            at = random.choice([0, len(case.path), *(found.end() for found in re.finditer("/", case.path))])
            piece = random.choice(("/", "//", "/../", "%2F", "%00", "%", quote(text, errors="surrogateescape")))
            case = replace(case, path="/" + (case.path[:at] + piece + case.path[at:]).removeprefix("/"))
        elif kind == "method":
            case = replace(case, method=random.choice(("GET", "HEAD", "PUT", "POST", "DELETE", "OPTIONS", "COPY")))
        elif values := list(re.finditer(r'(?<=>)[^<>]*(?=</)|(?<=: )"[^"]*"', case.body)):
            found = random.choice(values)
            case = replace(case, body=case.body[: found.start()] + text + case.body[found.end() :])
        text = random.choice(_UNUSUAL)
    return case


def _required(operation: Operation) -> dict[str, str]:
    return {**{f"?{name}": value for name, value in operation.parameters.items()}, **operation.headers}


class Store:
    """A store with the buckets of one operation. `direct` prepares each case, which then goes through `client`.

    version: That of the cases' signature, or 0 for none.
    """

    def __init__(self, direct: Client, client: Client, version: int) -> None:
        self._direct, self._client, self._version = direct, client, version
        number = next(_numbers)
        self._buckets = {"bucket": f"plain-{number}", "locked": f"locked-{number}"}
        assert direct.put(f"/plain-{number}").status == 200
        assert direct.put(f"/locked-{number}", headers={"x-amz-bucket-object-lock-enabled": "true"}).status == 200
        # MinIO executes a DELETE with a subresource that it does not know as DeleteBucket.
        assert direct.put(f"/plain-{number}/kept").status == 200

    def outcome(self, case: Case, *, is_repeated: bool = False) -> str:
        """Returns the status and the error code. With `is_repeated`, they are those of the second of two sendings."""
        values = self._prepared(case)
        if case.after:
            _send(self._direct, plain_case(case.after), values, 4)
        for _ in range(1 + is_repeated):
            answer = _send(self._client, case, values, self._version)
        # DeleteObjects and a slow operation report an error under the status 200.
        inner = re.search(rb"<Error>.*?<Code>(\w+)", answer.body, re.DOTALL) if answer.status == 200 else None
        return f"{answer.status} {inner[1].decode() if inner else answer.code}".strip()

    def _prepared(self, case: Case) -> dict[str, str]:
        number, body = next(_numbers), CONTENT.encode()
        values = {**self._buckets, "key": f"key-{number}", "new": f"new-{number}"}
        texts = repr(case) + repr(OPERATIONS[case.name.split()[0]].parameters)
        if "{key}" in texts:
            target = "/{}/{}".format(values["locked" if "{locked}" in case.path else "bucket"], values["key"])
            stored = self._direct.put(target, body)
            assert stored.status == 200, stored
            values |= {"etag": stored.headers["etag"], "version": stored.headers.get("x-amz-version-id", "null")}
            if "{upload}" in texts:
                upload = Upload(self._direct, target)
                values |= {"upload": upload.id, "part": upload.put(1, body).headers["etag"]}
        return values


def _send(client: Client, case: Case, values: Mapping[str, str], version: int):
    def filled(text: str) -> str:
        return _PLACEHOLDER.sub(lambda found: values.get(found[1], found[1]), text)

    body = to_bytes(filled(case.body))
    values = {**values, "md5": b64encode(hashlib.md5(body).digest()).decode()}
    query = [
        name[1:] + ("" if value is None else "=" + quoted(filled(value)))
        for name, value in case.fields
        if name.startswith("?")
    ]
    target = filled(case.path) + ("?" + "&".join(query) if query else "")
    headers = [("host", client.host_header)]
    headers += [(name, filled(value)) for name, value in case.fields if not name.startswith("?")]
    joined = {name: ",".join(value for each, value in headers if each == name) for name, _ in headers}
    signer = replace(client.signer, signs_all=True)
    if version == 4:
        headers += signer.header(case.method, target, joined, sha256(body), time.time()).items()
    elif version == 2:
        headers += signer.header_v2(case.method, re.sub("=(&|$)", r"\1", target), joined, time.time()).items()
    if case.framing == "chunked":
        headers.append(("transfer-encoding", "chunked"))
        body = (b"%x\r\n%s\r\n" % (len(body), body) if body else b"") + b"0\r\n\r\n"
    elif case.framing == "length" and case.method in ("PUT", "POST"):
        headers.append(("content-length", str(len(body))))
    pairs = [((name.upper() if case.is_upper_case else name).encode(), to_bytes(value)) for name, value in headers]
    head = head_bytes(case.method.encode(), target.encode(), b"HTTP/1.1", pairs)
    return answer_of(exchange(client.address, Outgoing(head, body, is_head=case.method == "HEAD"), timeout_s=60))
