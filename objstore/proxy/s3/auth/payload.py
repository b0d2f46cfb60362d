"""Verifies the body of an S3 request while it is streamed. An invalid body is never stored.

A client signs the SHA-256 of its body, signs each chunk, or leaves the body unsigned. It may add a checksum in a header
or a trailer. Payload is the wsgi.input for all these cases. It returns the object's own bytes and reports any mismatch
at the end. The proxy requests that result before it commits anything (BEFORE_COMMIT).

Source: docs.aws.amazon.com/AmazonS3/latest/API/sigv4-streaming.html and sigv4-streaming-trailers.html.
"""

import hashlib
import hmac
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Protocol

from objstore.core.body_checksum import Checksum
from objstore.core.errors import BadRequest
from objstore.core.http.headers import BODY_CHECKSUM, title
from objstore.http.body import RequestBody
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import BEFORE_COMMIT, UPLOAD_FOOTERS, Environ
from objstore.http.wsgi.hooks import BeforeCommit, BodyCheck
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.protocol import checksums
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.runtime.checksum import Hasher, hasher

UNSIGNED = "UNSIGNED-PAYLOAD"
SIGNED_CHUNKS = frozenset({"STREAMING-AWS4-HMAC-SHA256-PAYLOAD", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"})
CHUNKED = SIGNED_CHUNKS | {"STREAMING-UNSIGNED-PAYLOAD-TRAILER"}
IS_DIGEST = re.compile(r"[0-9a-f]{64}").fullmatch
_CHUNK = re.compile(rb"([0-9A-Fa-f]{1,16})(?:;chunk-signature=([0-9a-f]{64}))?\r?\n")
_LINE_BYTES_MAX = 1024
_TRAILER_LINES_MAX = 16
_STORED = title(BODY_CHECKSUM)
EMPTY_SHA256 = hashlib.sha256(b"").hexdigest()


@dataclass(slots=True)
class ChunkSigner:
    """Verifies the chain of chunk signatures. Each covers the previous one, starting with the request's signature."""

    key: bytes
    stamp: str
    scope: str
    previous: str

    def check(self, digest: str, signature: str) -> None:
        """Raises S3Error unless the signature is valid for the next chunk, which has this SHA-256."""
        self._check(f"AWS4-HMAC-SHA256-PAYLOAD\n{self.stamp}\n{self.scope}\n{self.previous}\n{EMPTY_SHA256}\n{digest}",
                    signature)  # fmt: skip

    def check_trailer(self, digest: str, signature: str) -> None:
        """Raises S3Error unless the signature is valid for the trailers, which have this SHA-256."""
        self._check(f"AWS4-HMAC-SHA256-TRAILER\n{self.stamp}\n{self.scope}\n{self.previous}\n{digest}", signature)

    def _check(self, text: str, signature: str) -> None:
        expected = hmac.digest(self.key, text.encode(), "sha256").hex()
        if not hmac.compare_digest(expected.encode(), signature.encode()):
            raise S3Error("SignatureDoesNotMatch", "The signature of a chunk of the body is wrong.")
        self.previous = expected


class _Broken(BadRequest):
    """Aborts a read. The S3 error is in Payload.problem."""


class PayloadSource(Protocol):
    """The stream that a Payload reads: a client's body, or the body of a copy source."""

    def read(self, size: int = -1) -> bytes: ...

    def readinto(self, buffer: memoryview) -> int: ...

    def continue_with(self, headers: list[tuple[str, str]]) -> None: ...


class Payload:
    """The wsgi.input of a request. It is also the UploadFooters if the checksum is known only at the end.

    problem: The error in the body, as soon as one is found.
    algorithm: The algorithm of the client's checksum, or None.
    stated: The checksum in the request's headers, which is not verified yet, or None.
    checksum: The client's checksum, once the whole body has matched it. It is None if the client sent none.
    """

    def __init__(
        self,
        source: PayloadSource,
        *,
        size: int | None = None,
        sha256: str = "",
        checksum: Checksum | None = None,
        trailing: str | None = None,
        chunks: AwsChunkedReader | None = None,
    ) -> None:
        """Takes the claims that the body must satisfy.

        size: The required number of bytes, or None if the connection's framing enforces the length.
        sha256: The signed digest, in hex.
        trailing: The algorithm of the trailing checksum.
        """
        self.problem: S3Error | None = None
        self.checksum: Checksum | None = None
        self._source = source
        self._size = size
        self._sha256 = sha256
        self.stated = checksum
        self._trailing = trailing
        self._chunks = chunks
        self._count = 0
        self._is_finished = False
        self.algorithm = algorithm = checksum.algorithm if checksum is not None else trailing
        self._body_hash = hashlib.sha256() if sha256 else None
        is_same = algorithm == "sha256" and self._body_hash is not None
        self._hasher = self._body_hash if is_same else hasher(algorithm) if algorithm else None
        self._hashers = list({id(each): each for each in (self._body_hash, self._hasher) if each is not None}.values())
        self._requested: tuple[str, Hasher] | None = None

    def find(self, algorithm: str) -> None:
        """Requests this checksum of the body, whatever the client sends. It must be called before the first read."""
        if algorithm == self.algorithm and self._hasher is not None:
            self._requested = algorithm, self._hasher
        else:
            self._requested = algorithm, hasher(algorithm)
            self._hashers.append(self._requested[1])

    @property
    def found(self) -> Checksum | None:
        """The checksum that find() requested. It is valid once the whole body has been read."""
        if self._requested is None:
            return None
        algorithm, hasher = self._requested
        return Checksum(algorithm, checksums.text(hasher.digest()))

    # http.body.RequestBody

    def readinto(self, buffer: memoryview) -> int:
        try:
            read = self._source.readinto if self._chunks is None else self._chunks.readinto
            count = read(buffer)
        except S3Error as error:
            raise self._broken(error) from None
        if count:
            self._hash_data(buffer[:count])
        elif self._size is not None and self._count < self._size:
            raise self._broken(self._wrong_size())
        return count

    def read(self, size: int = -1) -> bytes:
        if self._chunks is None:
            try:
                data = self._source.read(size)
            except S3Error as error:
                raise self._broken(error) from None
            self._hash_data(data)
            return data
        # One buffer serves all chunks, which may have one byte each.
        content, buffer = bytearray(), memoryview(bytearray(65536))
        while len(content) != size and (count := self.readinto(buffer if size < 0 else buffer[: size - len(content)])):
            content += buffer[:count]
        return bytes(content)

    def read_some(self, size: int) -> bytes:
        buffer = memoryview(bytearray(size))
        return bytes(buffer[: self.readinto(buffer)])

    def readline(self, limit: int = -1) -> bytes:
        raise AssertionError("no operation of S3 reads a body line by line")

    def begin_next_sequence(self, headers: list[tuple[str, str]]) -> None:
        raise AssertionError("a client's body has one sequence")

    def continue_with(self, headers: list[tuple[str, str]]) -> None:
        self._source.continue_with(headers)

    def _hash_data(self, data: bytes | memoryview) -> None:
        self._count += len(data)
        for each in self._hashers:
            each.update(data)

    def _broken(self, error: S3Error) -> _Broken:
        self.problem = error
        return _Broken(error.message)

    # The end of the body

    def finish(self) -> None:
        """Reads the trailers and verifies the body's size, digest and checksum. Raises S3Error."""
        if self.problem is not None:
            raise self.problem
        if self._is_finished:
            return
        self._is_finished = True
        try:
            self._finish()
        except S3Error as error:
            self.problem = error
            raise

    def _finish(self) -> None:
        trailers: Mapping[str, str] = {} if self._chunks is None else self._chunks.end()
        if self._size is not None and self._count != self._size:
            raise self._wrong_size()
        if self._body_hash is not None and (computed := self._body_hash.hexdigest()) != self._sha256:
            fields = {"ClientComputedContentSHA256": self._sha256, "S3ComputedContentSHA256": computed}
            raise S3Error("XAmzContentSHA256Mismatch", fields=fields)
        stated = checksums.in_trailers(trailers, self._trailing) or self.stated
        if stated is None or self._hasher is None:
            return
        found = checksums.text(self._hasher.digest())
        if found != stated.value:
            why = f"The {stated.algorithm.upper()} of the received body is {found}, not {stated.value}."
            raise S3Error("BadDigest", why, {"ExpectedDigest": stated.value, "CalculatedDigest": found})
        self.checksum = stated

    def _wrong_size(self) -> S3Error:
        fields = {"NumberBytesExpected": str(self._size), "NumberBytesProvided": str(self._count)}
        return S3Error("IncompleteBody", f"The body has {self._count} bytes, but {self._size} were declared.", fields)

    def footers(self) -> Mapping[str, str]:
        """Returns the header that stores the trailing checksum, or that of find(). Implements UploadFooters."""
        if self.refusal() is not None or (checksum := self.checksum or self.found) is None:
            return {}
        return {_STORED: checksum.stored}

    def refusal(self) -> Response | None:
        """Refuses an invalid body. Implements BeforeCommit; the S3 filter replaces the response by `problem`."""
        try:
            self.finish()
        except S3Error as error:
            return Response(error.status if error.status < 500 else HTTPStatus.BAD_REQUEST)
        return None

    def guard(self, environ: Environ) -> None:
        """Installs this payload as the body in an object PUT's environ. An existing BeforeCommit hook still runs."""
        others: BeforeCommit | None = environ.get(BEFORE_COMMIT)
        environ["wsgi.input"] = self
        environ[BEFORE_COMMIT] = BodyCheck(self.refusal) if others is None else lambda: self.refusal() or others()
        if self._trailing is not None or self._requested is not None:
            environ[UPLOAD_FOOTERS] = self


class AwsChunkedReader:
    """A decoder for the `aws-chunked` framing.

    Each chunk is `<size in hex>[;chunk-signature=…] CRLF <bytes> CRLF`. A chunk of size 0 and the trailers end the
    body.
    """

    def __init__(self, source: RequestBody, signer: ChunkSigner | None) -> None:
        """signer is None if the chunks are not signed."""
        self._source = source
        self._signer = signer
        self._left = 0
        self._signature = ""
        self._hash: Any = None
        self._is_last = False

    def readinto(self, buffer: memoryview) -> int:
        """Reads decoded bytes into the buffer and returns their number, or 0 at the end. Raises S3Error."""
        while not self._left:
            if self._is_last:
                return 0
            self._begin()
        count = self._source.readinto(buffer[: self._left])
        if not count:
            raise S3Error("IncompleteBody", "The body ended within a chunk.")
        if self._hash is not None:
            self._hash.update(buffer[:count])
        self._left -= count
        if not self._left:
            if self._source.readline(2) != b"\r\n":
                raise S3Error("IncompleteBody", "A chunk of the body does not match its declared size.")
            self._check()
        return count

    def _begin(self) -> None:
        """Reads the header of the next chunk."""
        match = _CHUNK.fullmatch(self._source.readline(_LINE_BYTES_MAX))
        if match is None:
            raise S3Error("IncompleteBody", "A chunk header of the body is missing or malformed.")
        self._left = int(match[1], 16)
        self._signature = (match[2] or b"").decode()
        if self._signer is not None:
            self._hash = hashlib.sha256()
        if not self._left:
            self._is_last = True
            self._check()

    def _check(self) -> None:
        if self._signer is not None:
            self._signer.check(self._hash.hexdigest(), self._signature)

    def end(self) -> Mapping[str, str]:
        """Reads and returns the trailers, with lower-case names. Raises S3Error."""
        if not self._is_last:
            # The unread rest of a chunk must not be parsed as a chunk header.
            if not self._left:
                self._begin()
            if not self._is_last:
                raise S3Error("IncompleteBody", "The body is longer than x-amz-decoded-content-length.")
        found: dict[str, str] = {}
        signed = b""
        for _ in range(_TRAILER_LINES_MAX):
            line = self._source.readline(_LINE_BYTES_MAX)
            text = line.rstrip(b"\r\n")
            if not text:
                is_unsigned = bool(found) and self._signer is not None
                if line and is_unsigned:
                    continue  # Some clients send an empty line before the signature.
                if is_unsigned:
                    raise S3Error("SignatureDoesNotMatch", "The trailers are not signed.")
                return found
            name, _, value = text.decode("latin-1").partition(":")
            name, value = name.strip().lower(), value.strip()
            if name == "x-amz-trailer-signature":
                if self._signer is not None:
                    self._signer.check_trailer(hashlib.sha256(signed).hexdigest(), value)
                    self._signer = None
            elif name in found:
                raise S3Error("InvalidRequest", f"The trailer {name[:80]!r} is given twice.")
            else:
                found[name] = value
                signed += f"{name}:{value}\n".encode("latin-1")
        raise S3Error("InvalidRequest", "The body has too many trailers.")
