"""The reconstructor with packed fragments of several blocks."""

import random
from contextlib import closing

import pytest

from objstore.core.policy import ErasureScheme
from objstore.core.wire.replication.records import parse_frame
from objstore.object.handlers.ssync_records import RecordReceiver
from objstore.replication import backfill
from objstore.replication.fragments import local
from objstore.runtime.disk import change_tokens
from objstore.storage.packing import EMPTY_DIGEST
from tests.support.packed import lower_threshold
from tests.support.reconstruction import OLD, CodedDrives
from tests.support.storage_nodes import StorageNodes

NAME, BODY = "/AUTH_r/c/o", random.Random(1).randbytes(2 << 20)


@pytest.fixture
def drives(tmp_path, monkeypatch):
    monkeypatch.setattr(backfill, "RING_KNOWN_S", 0.0)
    monkeypatch.setattr(change_tokens, "STABLE_AFTER_S", 0.0)
    with StorageNodes(tmp_path, nodes=4, scheme=ErasureScheme(2, 2)) as nodes, closing(CodedDrives(nodes)) as found:
        yield found


def test_fragments_beyond_the_size_of_one_round_are_all_rebuilt(drives, monkeypatch):
    monkeypatch.setattr(local, "RECORDS_BYTES", 200_000)
    names = [each for number in range(2000) if drives.partition(each := f"{NAME}{number}") == drives.partition(NAME)]
    bodies = dict(zip(names, (BODY[:300_000], BODY[:300_001], BODY[:900_000], BODY[:140_000], BODY), strict=False))
    for name, body in bodies.items():
        drives.put(name, body, (0, 1, 2))
    counts = drives.run()
    assert (counts["rebuilt"], counts["failures"]) == (5, 0)
    for name, body in bodies.items():
        drives.assert_whole(name, body)


def test_files_of_an_earlier_release_are_packed_once_another_member_has_a_record(drives, monkeypatch):
    with monkeypatch.context() as patch:
        lower_threshold(patch)
        drives.put(NAME, BODY[:300_000], (0, 1, 2))
    for _ in range(3):
        assert not drives.run()["failures"]
    assert not list(drives.nodes.directory.rglob("*.data"))
    drives.assert_whole(NAME, BODY[:300_000])


def test_the_fragments_of_many_partitions_share_sessions_and_arrive_in_the_order_of_their_log(drives, monkeypatch):
    bodies = {f"{NAME}{number}": BODY[: 100 + number] for number in range(60)}
    bodies |= {f"{NAME}-large-{number}": BODY * 2 + bytes(number) for number in range(8)}
    for name, body in bodies.items():
        drives.put(name, body, (0, 1, 2, 3))
    drives.replace_drive(3)
    frames, store = [], RecordReceiver.store

    def noting(self, device, policy_index, frame):
        frames.append([list(bodies).index(each.name) for each in parse_frame(frame)])
        return store(self, device, policy_index, frame)

    monkeypatch.setattr(RecordReceiver, "store", noting)
    counts = drives.run()
    assert (counts["rebuilt"], counts["failures"]) == (len(bodies), 0)
    assert len({drives.partition(name) for name in bodies}) > 6 >= counts["sessions"]
    assert sum(map(len, frames)) == 60 and all(each == sorted(each) for each in frames)
    for name, body in bodies.items():
        drives.assert_whole(name, body)


@pytest.mark.parametrize("has_markers", [False, True])
def test_a_rebuilt_drive_has_the_digest_of_the_others_in_either_form_of_a_commit(drives, has_markers):
    drives.put(NAME, b"body", is_committed=not has_markers)
    for node in range(4):
        drives.engine(node).commit_version(drives.address(NAME, node), OLD)
    drives.replace_drive(3)
    assert drives.run()["rebuilt"] == 1
    drives.assert_whole(NAME, b"body")
    digests = (drives.engine(node).packed(f"sd{node}", 0).digests([drives.partition(NAME)]) for node in range(4))
    assert len({next(each) for each in digests}) == 1


def test_an_empty_partition_has_the_digest_that_surveys_expect(drives):
    assert list(drives.engine(0).packed("sd0", 0).digests([0])) == [EMPTY_DIGEST]
