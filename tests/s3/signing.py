"""Signs requests as S3 clients do: a second implementation, so that a mistake of the server's cannot hide in its test.

    signer = Signer("access", "secret")
    headers = signer.header("GET", "/photos?list-type=2", {"Host": "127.0.0.1:8080"}, EMPTY_SHA256, time.time())

Source: docs.aws.amazon.com/AmazonS3/latest/API/sig-v4-authenticating-requests.html, and for version 2
docs.aws.amazon.com/AmazonS3/latest/userguide/RESTAuthentication.html.
"""

import hashlib
import hmac
import time
from base64 import b64encode
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from email.utils import formatdate
from urllib.parse import quote, unquote_to_bytes

ALGORITHM = "AWS4-HMAC-SHA256"
UNSIGNED = "UNSIGNED-PAYLOAD"
EMPTY_SHA256 = hashlib.sha256(b"").hexdigest()
_VERSION_2_SUBRESOURCES = frozenset(
    {
        "acl", "cors", "delete", "lifecycle", "location", "logging", "notification", "partNumber", "policy",
        "requestPayment", "response-cache-control", "response-content-disposition", "response-content-encoding",
        "response-content-language", "response-content-type", "response-expires", "tagging", "torrent", "uploadId",
        "uploads", "versionId", "versioning", "versions", "website", "encryption", "legal-hold", "retention",
    }
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class ChunkSigner:
    """Signs the chunks of a body one after the other, beginning with the signature of the request."""

    key: bytes
    stamp: str
    scope: str

    def chunk(self, previous: str, data: bytes) -> str:
        lines = (f"{ALGORITHM}-PAYLOAD", self.stamp, self.scope, previous, EMPTY_SHA256, sha256(data))
        return hmac.digest(self.key, "\n".join(lines).encode(), "sha256").hex()

    def trailer(self, previous: str, trailer: bytes) -> str:
        lines = ("AWS4-HMAC-SHA256-TRAILER", self.stamp, self.scope, previous, sha256(trailer))
        return hmac.digest(self.key, "\n".join(lines).encode(), "sha256").hex()


@dataclass(frozen=True, slots=True)
class Signer:
    """access, secret: a user's keys; token: of temporary ones. Targets are as they stand in the request line, header
    names in any case."""

    access: str
    secret: str
    region: str = "us-east-1"
    token: str = ""
    service: str = "s3"
    signs_all: bool = False
    """Whether version 4 signs every header that is given, as some clients do."""

    # Version 4

    def header(
        self, method: str, target: str, headers: Mapping[str, str], content: str, now_s: float
    ) -> dict[str, str]:
        """The headers to add. headers: those that are sent, Host too. content: the body's SHA-256, or UNSIGNED-PAYLOAD,
        or how it is sent (STREAMING-…)."""
        stamp = stamp_of(now_s)
        given = {name.lower(): value for name, value in headers.items()}
        added = {
            name: value
            for name, value in (
                ("x-amz-date", stamp),
                ("x-amz-content-sha256", content),
                ("x-amz-security-token", self.token),
            )
            if name not in given and value
        }
        signed = {name: value for name, value in (given | added).items() if self.signs_all or _is_signed(name)}
        signature = self._signature(method, target, signed, signed["x-amz-content-sha256"], stamp)
        added["authorization"] = (
            f"{ALGORITHM} Credential={self.access}/{self.scope(stamp)}, SignedHeaders={';'.join(sorted(signed))}, "
            f"Signature={signature}"
        )
        return added

    def header_without_hash(
        self, method: str, target: str, headers: Mapping[str, str], body: bytes, now_s: float
    ) -> dict[str, str]:
        """The headers that curl 7.88 adds. It signs the body's SHA-256 without sending it."""
        stamp = stamp_of(now_s)
        signed = {name.lower(): value for name, value in headers.items()} | {"x-amz-date": stamp}
        fields = f"Credential={self.access}/{self.scope(stamp)}, SignedHeaders={';'.join(sorted(signed))}"
        signature = self._signature(method, target, signed, sha256(body), stamp)
        return {"x-amz-date": stamp, "authorization": f"{ALGORITHM} {fields}, Signature={signature}"}

    def url(self, method: str, target: str, headers: Mapping[str, str], expires_s: int, now_s: float) -> str:
        """The target with a signature in its query."""
        stamp = stamp_of(now_s)
        signed = {name.lower(): value for name, value in headers.items() if self.signs_all or _is_signed(name.lower())}
        parameters = {
            "X-Amz-Algorithm": ALGORITHM,
            "X-Amz-Credential": f"{self.access}/{self.scope(stamp)}",
            "X-Amz-Date": stamp,
            "X-Amz-Expires": str(expires_s),
            "X-Amz-SignedHeaders": ";".join(sorted(signed)),
            **({"X-Amz-Security-Token": self.token} if self.token else {}),
        }
        added = "&".join(f"{name}={quote(value, safe='')}" for name, value in parameters.items())
        target = f"{target}{'&' if '?' in target else '?'}{added}"
        return f"{target}&X-Amz-Signature={self._signature(method, target, signed, UNSIGNED, stamp)}"

    def chunks(self, now_s: float) -> ChunkSigner:
        stamp = stamp_of(now_s)
        return ChunkSigner(self._key(stamp[:8]), stamp, self.scope(stamp))

    def scope(self, stamp: str) -> str:
        return f"{stamp[:8]}/{self.region}/{self.service}/aws4_request"

    def _signature(self, method: str, target: str, signed: Mapping[str, str], content: str, stamp: str) -> str:
        path, _, query = target.partition("?")
        canonical = "\n".join(
            (
                method,
                quote(unquote_to_bytes(path), safe="/~"),
                _canonical_query(query),
                *(f"{name}:{' '.join(signed[name].split())}" for name in sorted(signed)),
                "",
                ";".join(sorted(signed)),
                content,
            )
        )
        digest = sha256(canonical.encode("utf-8", "surrogateescape"))
        text = "\n".join((ALGORITHM, signed.get("x-amz-date", stamp), self.scope(stamp), digest))
        return hmac.digest(self._key(stamp[:8]), text.encode("utf-8", "surrogateescape"), "sha256").hex()

    def _key(self, date: str) -> bytes:
        key = f"AWS4{self.secret}".encode()
        for part in (date, self.region, self.service, "aws4_request"):
            key = hmac.digest(key, part.encode(), "sha256")
        return key

    # Version 2

    def header_v2(self, method: str, target: str, headers: Mapping[str, str], now_s: float) -> dict[str, str]:
        """The headers to add."""
        given = {name.lower(): value for name, value in headers.items()}
        added = {} if "x-amz-date" in given or "date" in given else {"date": formatdate(now_s, usegmt=True)}
        date = "" if "x-amz-date" in given else (given | added)["date"]
        signature = self._signature_v2(method, target, given, date)
        return added | {"authorization": f"AWS {self.access}:{signature}"}

    def url_v2(self, method: str, target: str, headers: Mapping[str, str], expires_s: int, now_s: float) -> str:
        """The target with a signature in its query."""
        expires = str(int(now_s) + expires_s)
        given = {name.lower(): value for name, value in headers.items()}
        signature = quote(self._signature_v2(method, target, given, expires), safe="")
        added = f"AWSAccessKeyId={quote(self.access, safe='')}&Expires={expires}&Signature={signature}"
        return f"{target}{'&' if '?' in target else '?'}{added}"

    def _signature_v2(self, method: str, target: str, headers: Mapping[str, str], date: str) -> str:
        path, _, query = target.partition("?")
        named = sorted(item for item in query.split("&") if item.partition("=")[0] in _VERSION_2_SUBRESOURCES)
        resource = path + ("?" if named else "")
        resource += "&".join(unquote_to_bytes(item).decode("utf-8", "surrogateescape") for item in named)
        lines = [method, headers.get("content-md5", ""), headers.get("content-type", ""), date]
        lines += [f"{name}:{headers[name].strip()}" for name in sorted(headers) if name.startswith("x-amz-")]
        text = "\n".join([*lines, resource]).encode("utf-8", "surrogateescape")
        return b64encode(hmac.digest(self.secret.encode(), text, "sha1")).decode()


def sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def stamp_of(now_s: float) -> str:
    """YYYYMMDDTHHMMSSZ"""
    return time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(now_s))


def signed_chunks(
    signer: ChunkSigner, seed: str, pieces: Sequence[bytes], trailers: Mapping[str, str] | None = None
) -> bytes:
    """An aws-chunked body. seed: the signature of the request. trailers: what comes behind the last chunk, signed."""
    framed, previous = [], seed
    for piece in (*pieces, b""):
        previous = signer.chunk(previous, piece)
        framed.append(b"%x;chunk-signature=%s\r\n%s" % (len(piece), previous.encode(), piece + b"\r\n" * bool(piece)))
    if trailers is None:
        return b"".join(framed) + b"\r\n"
    text = "".join(f"{name}:{value}\n" for name, value in trailers.items())
    signature = signer.trailer(previous, text.encode())
    end = text.replace("\n", "\r\n") + f"x-amz-trailer-signature:{signature}\r\n\r\n"
    return b"".join(framed) + end.encode()


def unsigned_chunks(pieces: Sequence[bytes], trailers: Mapping[str, str]) -> bytes:
    """An aws-chunked body without signatures."""
    framed = b"".join(b"%x\r\n%s\r\n" % (len(piece), piece) for piece in pieces)
    return framed + b"0\r\n" + "".join(f"{name}:{value}\r\n" for name, value in trailers.items()).encode() + b"\r\n"


def _is_signed(name: str) -> bool:
    return name in ("host", "content-md5", "content-type") or name.startswith(("x-amz-", "x-minio-"))


def _canonical_query(query: str) -> str:
    pairs = []
    for item in query.split("&"):
        if item:
            name, _, value = item.partition("=")
            pairs.append(tuple(quote(unquote_to_bytes(text), safe="~") for text in (name, value)))
    return "&".join(f"{name}={value}" for name, value in sorted(pairs))
