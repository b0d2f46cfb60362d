"""The auditor and objstore-object-info on fragment archives."""

import io
import json
import random

import pytest

from objstore.cli.tools import object_info
from objstore.core.wire.fragments import OBJECT_ETAG, OBJECT_LENGTH, SCHEME, Fragment
from objstore.storage.resolve import versions_of
from tests.support.auditing import AT, audit, make_auditor
from tests.support.clock import SimClock
from tests.support.fragments import erasure_policies, prepared, real_archive, store_fragment
from tests.support.objects import directory_of, make_address, make_disk_engine, make_packed_engine, ts

ADDRESS = make_address(partition="0", policy_index=1)
CONTENT = random.Random(1).randbytes(2500)
ARCHIVE, METADATA = real_archive(CONTENT, 1)
OLD, NEW = Fragment(ts(AT), 1), prepared(ts(AT + 1), 1)
FRAGMENT_BYTES = 580
WRONG_ON_ARRIVAL = {
    "a flipped bit": (ARCHIVE[:700] + bytes([ARCHIVE[700] ^ 1]) + ARCHIVE[701:], {}),
    "another index": (real_archive(CONTENT, 2)[0], {}),
    "another index in the metadata": (ARCHIVE, real_archive(CONTENT, 2)[1]),
    "another write": (real_archive(CONTENT[::-1], 1)[0], {}),
    "swapped segments": (ARCHIVE[FRAGMENT_BYTES : 2 * FRAGMENT_BYTES] + ARCHIVE[:FRAGMENT_BYTES] + ARCHIVE[1160:], {}),
    "a missing segment": (ARCHIVE[: 2 * FRAGMENT_BYTES], {}),
    "no ETag of the object": (ARCHIVE, {OBJECT_ETAG: ""}),
    "no length of the object": (ARCHIVE, {OBJECT_LENGTH: "many"}),
}


@pytest.fixture(params=["files", "packed"])
def kind(request):
    return request.param


@pytest.fixture
def engine(kind, tmp_path):
    return (make_disk_engine if kind == "files" else make_packed_engine)(tmp_path, SimClock(AT + 10))


def audited(root, kind):
    return audit(make_auditor(root, SimClock(AT + 10), policies=erasure_policies(), power=0))[0]


def described(root):
    stdout, arguments = io.StringIO(), [str(directory_of(root, ADDRESS)), "--json"]
    code = object_info.main(arguments, stdout=stdout, stderr=io.StringIO(), environ={})
    return code, json.loads(stdout.getvalue())


def test_intact_fragments_pass(tmp_path, kind, engine):
    store_fragment(engine, ADDRESS, prepared(OLD.timestamp, 1), ARCHIVE, **METADATA)
    engine.commit_version(ADDRESS, OLD.timestamp)
    store_fragment(engine, ADDRESS, NEW, ARCHIVE, **METADATA)
    store_fragment(engine, ADDRESS, prepared(ts(AT + 2), 0), b"", **real_archive(b"", 0)[1])
    store_fragment(engine, ADDRESS, prepared(ts(AT + 3), 0), b"?", **{SCHEME: "a_future_code 2+2"})
    counts = audited(tmp_path, kind)
    assert (counts["passes"], counts.get("quarantined", 0)) == (4, 0)
    code, found = described(tmp_path)
    assert code == 0
    assert [(each["fragment_index"], each["committed"]) for each in found] == [(1, True), (1, False), *[(0, False)] * 2]


@pytest.mark.parametrize("damage", WRONG_ON_ARRIVAL)
@pytest.mark.parametrize("damaged", [OLD, NEW], ids=["committed", "prepared"])
def test_only_the_wrong_fragment_is_quarantined(tmp_path, kind, engine, damage, damaged):
    for fragment in (OLD, NEW):
        body, changed = WRONG_ON_ARRIVAL[damage] if fragment == damaged else (ARCHIVE, {})
        store_fragment(engine, ADDRESS, fragment, body, **METADATA | changed)
    assert [bool(each["problems"]) for each in described(tmp_path)[1]] == [damaged == OLD, damaged == NEW]
    assert audited(tmp_path, kind)["quarantined"] == 1
    assert versions_of(engine.live(ADDRESS)).fragments == (NEW if damaged == OLD else OLD,)
    assert len(list(tmp_path.glob("sda/quarantined/objects-1/*/*"))) == 1


@pytest.mark.parametrize("fragment", [OLD, NEW], ids=["committed", "prepared"])
def test_a_bit_that_flips_on_the_drive_is_found(tmp_path, kind, engine, fragment):
    store_fragment(engine, ADDRESS, fragment, ARCHIVE, **METADATA)
    (path,) = [each for each in tmp_path.rglob("*") if each.is_file() and ARCHIVE in each.read_bytes()]
    with path.open("r+b") as file:
        file.seek(path.read_bytes().index(ARCHIVE) + 100)
        file.write(bytes([ARCHIVE[100] ^ 1]))
    assert audited(tmp_path, kind)["quarantined"] == 1
    assert engine.live(ADDRESS).names == ()
