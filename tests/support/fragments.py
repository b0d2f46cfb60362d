"""Fragments for the tests of engines and of the object server."""

import hashlib
from dataclasses import replace
from pathlib import Path

from objstore.core.policy import ERASURE_CODING, ErasureScheme, Policies, Policy
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.fragments import SEGMENT_SIZE, Fragment, fragment_headers
from objstore.runtime.checksum import crc32c
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Absent, Batch, Engine
from objstore.storage.erasure.encoder import encode_whole
from objstore.storage.fragments import Wanted
from tests.support.object_server import ObjectNode

POLICY_INDEX = 1
SCHEME = ErasureScheme(2, 2)


def fragment_metadata(index: int, content: bytes = b"the object") -> dict[str, str]:
    """Returns the headers of a fragment of an object with this content."""
    etag = hashlib.md5(content).hexdigest()
    return {"content-type": "text/plain", **fragment_headers(index, etag, len(content), "isa_l_rs_cauchy 2+2", 1 << 20)}


def store_fragment(
    engine: Engine | Batch,
    address: ObjectAddress,
    fragment: Fragment,
    body: bytes = b"archive",
    *,
    order: WriteOrder = WriteOrder.BY_DATE,
    **more: str,
) -> None:
    headers = fragment_metadata(fragment.index) | more
    engine.store(address, body, crc32c(body), fragment.timestamp, headers, order=order, fragment=fragment)


def prepared(timestamp: Timestamp, index: int = 0) -> Fragment:
    return Fragment(timestamp, index, False)


def archive_of(engine: Engine, address: ObjectAddress, wanted: Wanted = None) -> bytes | None:
    stored = engine.open(address, wanted)
    if isinstance(stored, Absent):
        return None
    with stored:
        return stored.body.pread(stored.size, 0)


def erasure_policies() -> Policies:
    coded = Policy(POLICY_INDEX, "cold", policy_type=ERASURE_CODING, erasure=SCHEME)
    return Policies([Policy(0, "gold", is_default=True), coded])


def real_archive(content: bytes, index: int, segment_size: int = 1000) -> tuple[bytes, dict[str, str]]:
    """Returns an archive that the encoder has made, and its metadata."""
    etag = hashlib.md5(content).hexdigest()
    archive = encode_whole(replace(SCHEME, segment_size=segment_size), content, etag)[index]
    return archive, fragment_metadata(index, content) | {SEGMENT_SIZE: str(segment_size)}


def erasure_node(root: Path, *, part_power: int = 0) -> ObjectNode:
    """Returns an object server whose policy 1 has the scheme 2+2."""
    return ObjectNode(root, policies=erasure_policies(), part_power=part_power)
