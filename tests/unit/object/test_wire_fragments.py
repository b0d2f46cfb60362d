"""Recorded conversations about an erasure-coded policy, replayed: vectors/wire/{ec,ssync-ec}.jsonl."""

import re
from base64 import b64decode

import pytest

from objstore.core import pickles
from objstore.core.policy import FILE_ENGINE, PACKED_ENGINE
from objstore.runtime.checksum import crc32c
from tests.support.fragments import erasure_node
from tests.support.object_server import FakeBody, LineBody
from tests.unit.object.test_wire import check, recorded

pytestmark = pytest.mark.parametrize("engine", [FILE_ENGINE, PACKED_ENGINE])


def as_bytes(data):
    return b64decode(data["base64"]) if isinstance(data, dict) else data.encode()


def sent(record):
    """Returns the chunked bodies of a request."""
    bodies = [b""]
    for way, kind, data in record.get("dialogue", ()):
        if (way, kind) == (">", "data"):
            bodies[-1] += as_bytes(data)
        elif (way, kind) == (">", "last-chunk"):
            bodies.append(b"")
    return [body for body in bodies if body]


def play(node, record, body_type=FakeBody, server=None):
    request = record["request"]
    path = request["path"] if server is None else f"/sdb{server[6]}/" + request["path"].split("/", 2)[2]
    headers = {name: re.sub(r"<container(.)>", r"620\1", value) for name, value in request["headers"]}
    return node.call(request["method"], path, headers, body_type(sent(record)))


def undo_commit(node, path):
    """Does what was done to a drive by hand during the recording."""
    address = node.address(path, 1)
    opened = node.engine.partition(address.device, 1, address.partition).open_replica(address.hash_hex)
    body = opened.body.pread(opened.size, 0)
    opened.close()
    node.engine.remove_fragment(address, opened.fragment)
    fragment = opened.fragment._replace(is_committed=False)
    node.engine.store(address, body, crc32c(body), fragment.timestamp, opened.data, fragment=fragment)


def test_the_requests_of_swifts_proxy_get_the_recorded_responses(tmp_path, engine):
    node, count = erasure_node(tmp_path, engine, part_power=8), 0
    for record in recorded("ec"):
        if record["id"] == "ec.direct-nondurable-get#1":
            undo_commit(node, record["request"]["path"])
        answer = play(node, record)
        for server in record.get("same_to", ()):
            play(node, record, server=server)
        if isinstance(body := record["response"]["body"], dict) and "base64" in body:
            assert answer.body == as_bytes(body), record["id"]
        interim = [[tuple(header) for header in each["headers"]] for each in record.get("interim", ())]
        assert answer.interim == interim, record["id"]
        check(record, answer)
        count += 1
    assert count == 37
    rows = {(row.op, row.obj, row.size, row.etag) for _, row, _ in node.delivery.rows}
    assert rows == {
        ("PUT", "frag", 105, "705dd50e3154d22334a724db07ede10f"),
        ("PUT", "frag2", 19, "f4d212f2c45d6c9fed7a16dba090ff3b"),
        ("PUT", "nil", 0, "d41d8cd98f00b204e9800998ecf8427e"),
        ("DELETE", "frag2", 0, "noetag"),
    }


def test_the_sessions_of_swifts_reconstructor_get_the_recorded_responses(tmp_path, engine):
    node = erasure_node(tmp_path, engine, part_power=8)
    records = {record["id"].removeprefix("ssync-ec."): record for record in recorded("ssync-ec")}

    def replay(name):
        record = records[name]
        answer = play(node, record, LineBody)
        assert answer.status == record["response"]["status"], name
        if "dialogue" in record:
            said = [as_bytes(data) for way, kind, data in record["dialogue"] if (way, kind) == ("<", "data")]
            assert answer.body == b"".join(said), name
        else:
            assert pickles.loads(answer.body) == pickles.loads(as_bytes(record["response"]["body"])), name

    for name in ("rebuild#2", "rebuild#3", "rebuild#6", "revert#1"):
        replay(name)
    undo_commit(node, "/sdb1/177/AUTH_wire/ec/r0")
    for name in ("commit-nondurable#2", "commit-nondurable#3", "rebuild#6"):
        replay(name)
