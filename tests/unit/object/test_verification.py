"""An object server sends no byte of a damaged block, whichever software wrote the object."""

import errno
import random

import pytest

from objstore.object import verification
from objstore.runtime import green
from objstore.storage.files.checksums import FileChecksums
from objstore.storage.files.reader import FileBody
from tests.support.bit_rot import WRITERS, as_released, as_swift, flip_bit, has_block_checksums
from tests.support.descriptors import open_descriptors
from tests.support.object_server import ObjectNode
from tests.support.objects import make_memory_engine
from tests.support.storage_nodes import eventually

PATH = "/sdb1/5/AUTH_a/c/o"
BODY = random.Random(0).randbytes(6_000_000)
BAD = 5_500_000
VERIFIED = "x-backend-objstore-verified"


@pytest.fixture
def node(tmp_path, only_files):
    return ObjectNode(tmp_path)


@pytest.fixture
def file(node):
    return stored(node, PATH)


@pytest.fixture
def read_bytes(monkeypatch):
    """The sizes of the reads that Python makes of any body."""
    counts, pread = [], FileBody.pread
    monkeypatch.setattr(FileBody, "pread", lambda self, count, at: (counts.append(count), pread(self, count, at))[1])
    return counts


@pytest.fixture
def slow_scans(monkeypatch):
    """Makes objects too large to await their scans, which then do not end before the event is set."""
    monkeypatch.setattr(verification, "AWAITED_BYTES", 2 << 20)
    monkeypatch.setattr(verification, "SCAN_WAIT_S", 0.0)
    may_run, run = green.Future(), verification.BodyVerification._run_scan
    monkeypatch.setattr(verification.BodyVerification, "_run_scan", lambda *args: (may_run.wait(), run(*args)))
    yield may_run
    if not may_run.is_set:
        may_run.set()


def stored(node, path, body=BODY):
    node.put(path, body)
    return next(node.directory(path).glob("*.data"))


def get(node, first, last, path=PATH, **more):
    return node.call("GET", path, {"range": f"bytes={first}-{last}"}, **more)


def sent(answer):
    return b"" if answer.status == 503 else answer.body


@pytest.mark.parametrize("writer", WRITERS)
@pytest.mark.parametrize(("first", "last"), [(BAD, BAD), (BAD - 200_000, BAD + 9), (1, len(BODY) - 1)])
def test_a_range_stops_before_a_damaged_block(node, file, writer, first, last):
    WRITERS[writer](file)
    flip_bit(file, BAD)
    body = sent(get(node, first, last))
    assert first + len(body) <= BAD
    assert BODY[first:].startswith(body)
    assert not file.exists()
    assert not has_block_checksums(next(node.root.glob("*/quarantined/*/*/*.data"))) or writer == "current"


@pytest.mark.parametrize("writer", WRITERS)
@pytest.mark.parametrize("iterate", [False, True], ids=["transfer", "iterate"])
def test_a_whole_body_stops_before_a_damaged_block(node, file, writer, iterate):
    WRITERS[writer](file)
    flip_bit(file, 2_200_000)  # On a disk, the first 2 MiB are verified before the response begins.
    answer = node.call("GET", PATH, iterate=iterate)
    assert (answer.headers[VERIFIED], answer.broke is None, file.exists()) == ("yes", False, False)
    assert BODY[:2_200_000].startswith(answer.body)


@pytest.mark.parametrize("size", [300_000, len(BODY)])
def test_each_of_several_ranges_is_verified(node, size):
    flip_bit(file := stored(node, PATH, BODY[:size]), size - 5)
    answer = node.call("GET", PATH, {"range": "bytes=0-9,-20"})
    assert answer.broke is not None and not file.exists()
    assert BODY[size - 20 : size - 10] not in answer.body


@pytest.mark.parametrize("size", [70_000, len(BODY)])
def test_a_body_in_memory_is_verified(tmp_path, size):
    engine = make_memory_engine(tmp_path)
    node = ObjectNode(tmp_path, engine=engine)
    node.put(PATH, BODY[:size])
    assert get(node, 5, 9).body == BODY[5:10]
    (record,) = engine.drive("sdb1").find(node.address(PATH)).files.values()
    record.content = bytes(size)
    assert sent(get(node, 5, 9)) == b""
    assert node.call("HEAD", PATH).status == 404


@pytest.mark.parametrize("seed", range(3))
def test_intact_ranges_are_exact(node, file, seed):
    rng = random.Random(seed)
    list(WRITERS.values())[seed](file)
    edges = [0, 1, 65535, 65536, 65537, 1 << 20, (1 << 20) + 1, 5 << 20, len(BODY) - 1]
    for _ in range(12):
        first, last = sorted(rng.choices(edges, k=2))
        assert get(node, first, last, iterate=rng.random() < 0.3).body == BODY[first : last + 1]


def test_a_short_range_reads_one_block_and_ignores_damage_elsewhere(node, file, read_bytes):
    flip_bit(file, BAD)
    assert get(node, 70_000, 70_099).body == BODY[70_000:70_100]
    assert sum(read_bytes) == 65536 + 100


@pytest.mark.parametrize("writer", [as_released, as_swift])
def test_the_first_reads_of_an_old_object_share_one_scan_that_stores_its_checksums(node, file, read_bytes, writer):
    writer(file)
    reads = [green.spawn(get, node, at, at + 9) for at in range(5)]
    assert [each.join().body for each in reads] == [BODY[at : at + 10] for at in range(5)]
    assert sum(read_bytes) < 2 * len(BODY)
    read_bytes.clear()
    assert get(ObjectNode(node.root), 0, 9).body == BODY[:10]
    assert sum(read_bytes) == 65536 + 10


def test_a_drive_that_cannot_store_checksums_is_scanned_once(node, file, read_bytes, monkeypatch):
    def refuse(self, checksums):
        raise OSError(errno.EROFS, "read-only")

    as_released(file)
    monkeypatch.setattr(FileChecksums, "save", refuse)
    assert [get(node, 0, 9).body for _ in range(3)] == [BODY[:10]] * 3
    assert sum(read_bytes) < 2 * len(BODY)
    flip_bit(file, 3)
    assert get(node, 0, 9).status == 503


def test_a_slow_scan_outlives_the_range_that_started_it(node, file, slow_scans, caplog):
    as_released(file)
    get(node, 0, 0, "/sdb1/5/AUTH_a/c/absent")
    before = open_descriptors()
    answer = get(node, 0, 99_999)
    assert answer.body == BODY[:100_000] and VERIFIED not in answer.headers
    assert "sent unverified" in caplog.text
    slow_scans.set()
    eventually(lambda: has_block_checksums(file) and open_descriptors() <= before, "the scan has ended")
    assert VERIFIED in get(node, 0, 99_999).headers


def test_a_whole_body_is_not_completed_unverified_during_a_slow_scan(node, file, slow_scans):
    as_released(file)
    flip_bit(file, 7)
    answer = node.call("GET", PATH)
    assert VERIFIED not in answer.headers
    assert len(answer.body) < len(BODY) and not file.exists()


def test_a_drive_has_few_scans_of_large_objects_at_once(node, slow_scans):
    paths = [f"{PATH}{number}" for number in range(verification.SCANS_MAX + 1)]
    files = [stored(node, path, BODY[: 3 << 20]) for path in paths]
    for path, file in zip(paths, files, strict=True):
        as_released(file)
        assert get(node, 0, 9, path).body == BODY[:10]
    slow_scans.set()
    eventually(lambda: all(map(has_block_checksums, files[:-1])), "the scans have ended")
    assert not has_block_checksums(files[-1])
