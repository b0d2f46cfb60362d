"""A client of one S3 endpoint. It sends one request per call and returns every response header unchanged.

main.put("/photos/a", b"x", {"x-amz-acl": "private"})
main.get("/photos", list_type=2, prefix="a/b")            parameters are text and are encoded here
main.ask("GET", "/photos/a%2Fb?versionId=x")              the target is sent as it is
"""

import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, unquote_plus
from xml.etree import ElementTree

from tests.replay.client import Answer as RawAnswer
from tests.replay.client import Outgoing, exchange, head_bytes
from tests.replay.placeholders import to_bytes
from tests.s3.signing import Signer, sha256

_CONTINUES_FROM = 1 << 20
"""Larger bodies wait for a 100 Continue, so that a refusal is not lost in them."""


@dataclass(frozen=True, slots=True)
class Answer:
    """headers: lower-case names."""

    status: int
    headers: Mapping[str, str]
    body: bytes

    @property
    def xml(self) -> ElementTree.Element:
        """The document, names without namespaces."""
        root = ElementTree.fromstring(self.body)
        for element in root.iter():
            element.tag = element.tag.rpartition("}")[2]
        return root

    @property
    def code(self) -> str:
        """Of an error; "" for an answer that has none."""
        if not self.body.startswith(b"<?xml"):
            return ""
        root = self.xml
        return root.findtext("Code") or "" if root.tag == "Error" else ""

    def texts(self, path: str) -> list[str]:
        """Of all elements at a path such as Contents/Key."""
        return [element.text or "" for element in self.xml.findall(path)]

    def __repr__(self) -> str:
        return f"<{self.status} {dict(self.headers)} {self.body[:500]!r}>"


def answer_of(raw: RawAnswer) -> Answer:
    assert raw.status is not None, raw
    assert not raw.is_truncated, raw
    return Answer(raw.status, {name.lower(): value for name, value in raw.headers}, raw.body)


@dataclass(frozen=True, slots=True)
class Client:
    """signer None: anonymous. host: what the Host header says, where that is not the address."""

    address: tuple[str, int]
    signer: Signer | None
    host: str = ""
    headers: Mapping[str, str] = field(default_factory=dict)

    def ask(
        self,
        method: str,
        target: str,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
        *,
        content: str | None = None,
        off_s: float = 0.0,
    ) -> Answer:
        """Signed in a header. content: what is signed of the body, if not its SHA-256. off_s: by how much the client's
        clock is wrong."""
        sent = self.sent_headers(method, body) | dict(headers or {})
        if self.signer is not None:
            content = content if content is not None else sha256(body)
            sent |= self.signer.header(method, target, sent, content, time.time() + off_s)
        return self.send(method, target, body, sent)

    def url(self, method: str, target: str, expires_s: int = 60, off_s: float = 0.0, **signed: str) -> str:
        """A target with a signature in its query. signed: further headers that have to come, `_` for `-`."""
        assert self.signer is not None
        headers = {"Host": self.host_header} | {name.replace("_", "-"): value for name, value in signed.items()}
        return self.signer.url(method, target, headers, expires_s, time.time() + off_s)

    def send(self, method: str, target: str, body: bytes = b"", headers: Mapping[str, str] | None = None) -> Answer:
        """A request with nothing added but what makes it one. headers: those of sent_headers() are not there yet, if
        Host is missing."""
        sent = dict(headers or {})
        if "Host" not in sent:
            sent = self.sent_headers(method, body) | sent
        return answer_of(exchange(self.address, self.outgoing(method, target, body, sent), timeout_s=60))

    @staticmethod
    def outgoing(method: str, target: str, body: bytes, headers: Mapping[str, str]) -> Outgoing:
        waits = len(body) > _CONTINUES_FROM
        pairs = [(to_bytes(name), to_bytes(value)) for name, value in headers.items()]
        pairs += [(b"Expect", b"100-continue")] if waits else []
        head = head_bytes(to_bytes(method), to_bytes(target), b"HTTP/1.1", pairs)
        return Outgoing(head, body, waits=waits, is_head=method == "HEAD")

    def sent_headers(self, method: str, body: bytes) -> dict[str, str]:
        found = {"Host": self.host_header, **self.headers}
        return found | ({"Content-Length": str(len(body))} if body or method in ("PUT", "POST") else {})

    @property
    def host_header(self) -> str:
        return self.host or "{}:{}".format(*self.address)

    # Shorter

    def get(self, target: str, headers: Mapping[str, str] | None = None, **parameters: Any) -> Answer:
        return self.ask("GET", with_parameters(target, parameters), b"", headers)

    def head(self, target: str, headers: Mapping[str, str] | None = None) -> Answer:
        return self.ask("HEAD", target, b"", headers)

    def put(self, target: str, body: bytes = b"", headers: Mapping[str, str] | None = None) -> Answer:
        return self.ask("PUT", target, body, headers)

    def delete(self, target: str, headers: Mapping[str, str] | None = None) -> Answer:
        return self.ask("DELETE", target, b"", headers)

    def keys(self, bucket: str) -> list[str]:
        """Of all objects in a bucket."""
        found: list[str] = []
        for page in self._pages(bucket):
            found += map(unquote_plus, page.texts("Contents/Key"))
        return found

    def _pages(self, bucket: str) -> Iterator[Answer]:
        more: dict[str, str] = {}
        while True:
            page = self.get(bucket, list_type=2, encoding_type="url", **more)
            assert page.status == 200, page
            yield page
            if page.xml.findtext("IsTruncated") != "true":
                return
            more = {"continuation_token": page.xml.findtext("NextContinuationToken") or ""}

    def empty(self, bucket: str) -> None:
        """Delete every object of a bucket, with all versions where the endpoint has them."""
        deleted: set[tuple[str, str]] = set()
        while (page := self.get(bucket, versions="", encoding_type="url")).status == 200:
            found = [each for each in page.xml if each.tag in ("Version", "DeleteMarker")]
            if not found:
                return
            for each in found:
                key, version = unquote_plus(each.findtext("Key") or ""), each.findtext("VersionId") or ""
                assert (key, version) not in deleted, f"a deleted version is still listed: {page}"
                deleted.add((key, version))
                answer = self.delete(f"{bucket}/{quoted(key)}?versionId={quoted(version)}")
                assert answer.status == 204, answer
        for key in self.keys(bucket):
            self.delete(f"{bucket}/{quoted(key)}")


def quoted(key: str) -> str:
    """A key as it stands in a target."""
    return quote(key, safe="", errors="surrogateescape")


def with_parameters(target: str, parameters: Mapping[str, Any]) -> str:
    """names have `_` for `-`."""
    if not parameters:
        return target
    pairs = [f"{name.replace('_', '-')}={quoted(str(value))}" for name, value in parameters.items()]
    return target + ("&" if "?" in target else "?") + "&".join(pairs)
