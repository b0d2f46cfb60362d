"""The wire format of a set of rings: one line of JSON, followed by the concatenated ring files.

    {"term": 1, "version": 7, "files": [{"name": "object.ring.gz", "size": 812, "sha256": …}, …]} LF bytes bytes …

unpacked() validates everything. Names must be ring names without a directory, sizes must be bounded and add up, digests
must match, and every file must be a readable ring.
"""

import io
import json
from collections.abc import Mapping

from objstore.cluster.state.ring_manifest import RingSet, digest_of, is_ring_name
from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.errors import BadRequest
from objstore.ring.formats.ring_file import read
from objstore.ring.model import InvalidRing

BYTES_MAX = 256 << 20
"""Maximum total size of the ring files. It allows a few hundred policies of 2^20 partitions."""
_HEAD_MAX = 1 << 16
_FILES_MAX = 200


class BadRings(BadRequest):
    """The received rings must not be installed. The message names the ring and the reason."""


def packed(rings: RingSet, term: int) -> bytes:
    """Encodes a set of rings. `term` is the term in the sender's members file."""
    files = [
        {"name": name, "size": len(data), "sha256": digest} for name, (digest, data) in sorted(rings.files.items())
    ]
    head = json.dumps({"term": term, "version": rings.version, "files": files}).encode()
    return b"".join((head, b"\n", *(data for _, (_, data) in sorted(rings.files.items()))))


def unpacked(data: bytes) -> tuple[int, RingSet]:
    """Decodes and validates the output of packed(), and returns the term and the rings. Raises BadRings."""
    head, newline, _ = data[:_HEAD_MAX].partition(b"\n")
    if not newline:
        raise BadRings("rings: expected a line of JSON before the files")
    try:
        fields = Fields.parse(head, "rings")
        term, version = fields.number("term", 1), fields.number("version", 1)
        listed = [
            (each.text("name", 64), each.number("size", 0, BYTES_MAX), each.hexadecimal("sha256", 32))
            for each in fields.objects("files", _FILES_MAX)
        ]
    except BadFields as error:
        raise BadRings(str(error)) from None
    view = memoryview(data)[len(head) + 1 :]
    if sum(size for _, size, _ in listed) != len(view):
        raise BadRings(f"rings: expected {sum(size for _, size, _ in listed)} bytes of files, got {len(view)}")
    files: dict[str, tuple[str, bytes]] = {}
    for name, size, digest in listed:
        files[name] = digest, _checked(name, bytes(view[:size]), digest, files)
        view = view[size:]
    if not files:
        raise BadRings("rings: expected at least one file")
    return term, RingSet(version, files)


def _checked(name: str, data: bytes, digest: str, others: Mapping[str, object]) -> bytes:
    if not is_ring_name(name):
        raise BadRings(f"rings: {name!r} is not a valid ring name")
    if name in others:
        raise BadRings(f"rings: {name} occurs twice")
    if digest_of(data) != digest:
        raise BadRings(f"{name}: the content does not match its digest")
    try:
        read(io.BytesIO(data))
    except InvalidRing as error:
        raise BadRings(f"{name}: bad ring file: {error}") from None
    return data
