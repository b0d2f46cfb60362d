"""The values of a recorded conversation's placeholders, and the comparison of texts that contain them.

Most values, such as bucket names and digests, are known before a request is sent. Values that the server chooses
(`{version1}`, `{upload1}`, `{token1}`, `{etag1}`) are bound by the first response that contains them.
"""

import hashlib
import re
import time
import uuid
import zlib
from base64 import b64encode
from collections.abc import Callable, Mapping
from datetime import datetime
from email.utils import formatdate
from urllib.parse import quote

import anycrc

from tests.replay.placeholders import VOLATILE, UnknownPlaceholder, to_bytes

KMS_KEYS = {"kms-key": "testkey-1", "kms-key2": "testkey-2"}
"""The keys that the endpoint must have, by placeholder."""
_CHOSEN_THERE = r"(?:version|upload|token|etag)\d+"
_PLACEHOLDER = re.compile(
    rf"\{{({_CHOSEN_THERE}|bucket\d+(?::\d+)?|prefix|url|kms-key2?|(?:access|id):\w+|\w+ of body"
    r"|(?:multipart )?\w+ of (?:the object of )?step \d+|(?:iso-date|http-date) now(?:[+-]\d+)?)\}"
)
_VOLATILE = re.compile(rf"({_PLACEHOLDER.pattern})|<(date|id)>")
_DATE = rf"(?:{VOLATILE['date']}|\d{{4}}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z)"
_CRCS = {name: anycrc.Model(model) for name, model in (("crc32c", "CRC32C"), ("crc64nvme", "CRC64-NVME"))}
_PART = re.compile(rb"<ETag>(?:&quot;|&#34;|\")?([0-9a-f]{32})(?:&quot;|&#34;|\")?</ETag>")


def checksum(algorithm: str, data: bytes) -> str:
    """Base64; MD5 in hex."""
    if algorithm == "md5":
        return hashlib.md5(data, usedforsecurity=False).hexdigest()
    if algorithm == "crc32":
        return b64encode(zlib.crc32(data).to_bytes(4, "big")).decode()
    if algorithm in _CRCS:
        size = 8 if algorithm == "crc64nvme" else 4
        return b64encode(_CRCS[algorithm].calc(data).to_bytes(size, "big")).decode()
    return b64encode(hashlib.new(algorithm, data).digest()).decode()


class Values:
    """Of one case. url: scheme, host and port; users: access key and canonical user id by the user's name."""

    def __init__(self, url: str, access: Callable[[str], str], user_id: Callable[[str], str]) -> None:
        self._url = url
        self._access = access
        self._user_id = user_id
        self._run = uuid.uuid4().hex[:12]
        self.chosen_there: dict[str, str] = {}
        self.bodies: list[bytes] = []
        """What was sent, step by step."""
        self._by_md5: dict[bytes, bytes] = {}

    def sent(self, body: bytes) -> None:
        """Of the next step."""
        self.bodies.append(body)
        self._by_md5[checksum("md5", body).encode()] = body

    def expand(self, text: str, body: bytes = b"", *, is_encoded: bool = False) -> str:
        """body: of the same request. is_encoded: what the server chose stands in a URL. Raises UnknownPlaceholder."""

        def value(found: re.Match[str]) -> str:
            known = self._value(found[1], body)
            if known is None:
                raise UnknownPlaceholder(found[1])
            return quote(known, safe="") if is_encoded and re.fullmatch(_CHOSEN_THERE, found[1]) else known

        return _PLACEHOLDER.sub(value, text)

    def matches(self, expected: str, got: str) -> bool:
        """Whether a text is the expected one; sets what the server chose and is seen here for the first time."""
        pieces, position, new = [], 0, []
        for found in _VOLATILE.finditer(expected):
            pieces.append(re.escape(expected[position : found.start()]))
            position = found.end()
            name, volatile = found[2], found[3]
            known = None if volatile else self._value(name, b"")
            if volatile:
                pieces.append(_DATE if volatile == "date" else ".+")
            elif known is not None:
                pieces.append(re.escape(known))
            elif name in new:
                pieces.append(f"(?P={name})")
            else:
                new.append(name)
                pieces.append(f"(?P<{name}>.+)")
        pieces.append(re.escape(expected[position:]))
        match = re.fullmatch("".join(pieces), got, re.DOTALL)
        if match is None:
            return _same_moment(expected, got)
        self.chosen_there.update(match.groupdict())
        return True

    def _value(self, name: str, body: bytes) -> str | None:
        """None for what the server has not chosen yet."""
        if re.fullmatch(_CHOSEN_THERE, name):
            return self.chosen_there.get(name)
        if name.startswith("bucket"):
            return self._bucket(name)
        if name == "prefix":
            return self._run
        if name in KMS_KEYS:
            return KMS_KEYS[name]
        if name == "url":
            return self._url
        if name.startswith(("iso-date", "http-date")):
            at_s = int(time.time()) + int(name.partition("now")[2] or 0)
            is_iso = name.startswith("iso")
            return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(at_s)) if is_iso else formatdate(at_s, usegmt=True)
        kind, _, argument = name.partition(":")
        if kind in ("access", "id"):
            return (self._access if kind == "access" else self._user_id)(argument)
        return self._digest(name, body)

    def _bucket(self, name: str) -> str:
        number, _, length = name.removeprefix("bucket").partition(":")
        return f"{self._run}-{int(number):03}".ljust(int(length or 0), "x")

    def _digest(self, name: str, body: bytes) -> str:
        """Of `crc32 of body`, `md5 of step 3`, `multipart md5 of step 9`, `crc32 of the object of step 9`."""
        algorithm, _, source = name.partition(" of ")
        if source == "body":
            return checksum(algorithm, body)
        sent = self.bodies[int(source.rpartition(" ")[2]) - 1]
        etags = _PART.findall(sent)
        if algorithm == "multipart md5":
            return f"{checksum('md5', b''.join(bytes.fromhex(etag.decode()) for etag in etags))}-{len(etags)}"
        if source.startswith("the object of"):
            return checksum(algorithm, b"".join(self._by_md5[etag] for etag in etags) if etags else sent)
        return checksum(algorithm, sent)


def _same_moment(expected: str, got: str) -> bool:
    try:
        return datetime.fromisoformat(expected) == datetime.fromisoformat(got)
    except TypeError, ValueError:
        return False


def body_bytes(body: object, expand: Callable[[str], str]) -> bytes:
    """A body as recorded: text, {"repeat", "count"} or {"runs": [[character, count], …]}."""
    if isinstance(body, str):
        return to_bytes(expand(body))
    assert isinstance(body, Mapping)
    runs = body["runs"] if "runs" in body else [[body["repeat"], body["count"]]]
    return b"".join(to_bytes(text) * count for text, count in runs)
