"""The reconstructor against real object servers, on both engines."""

import random
from collections import Counter
from contextlib import closing
from dataclasses import replace

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.backend.peers.fragment_calls import NamedObject
from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import SPREAD, TO, devices_in
from objstore.core.wire.fragments import Fragment
from objstore.core.wire.object_read import WRITTEN
from objstore.core.wire.replication import fragments
from objstore.object.passes.reconstruct import daemon, prepared
from objstore.object.passes.reconstruct.jobs import FragmentRepairJob
from objstore.replication import backfill
from objstore.replication.objects.drive_source import BandwidthLimit
from objstore.runtime.disk import change_tokens
from tests.support.clock import SimClock
from tests.support.packed import write_only_files
from tests.support.reconstruction import NEW, OLD, CodedDrives
from tests.support.storage_nodes import StorageNodes

SCHEME = ErasureScheme(2, 2, segment_size=65536)
NAME = "/AUTH_r/c/o"
NAMES = [f"/AUTH_r/c/{number}" for number in range(24)]
SMALL, LARGE = b"a small object", random.Random(1).randbytes(300_000)

pytestmark = [pytest.mark.sampled, pytest.mark.usefixtures("low_threshold")]


@pytest.fixture(params=["files", "packed"])
def drives(request, tmp_path, monkeypatch):
    monkeypatch.setattr(backfill, "RING_KNOWN_S", 0.0)
    if request.param == "files":
        write_only_files(monkeypatch)
    with StorageNodes(tmp_path, nodes=5, scheme=SCHEME) as nodes:
        with closing(CodedDrives(nodes)) as found:
            yield found


def refuse(drives, *nodes):
    drives.nodes.refuses = lambda kind, node, environ: node in nodes


def asked(drives, content_type):
    return [each for each in drives.nodes.asked("object", "REPLICATE") if each.get("CONTENT_TYPE") == content_type]


def handoff_of(drives, name):
    return next(drives.ring.handoffs(drives.partition(name))).id


@pytest.mark.long
@pytest.mark.parametrize("body", [b"", SMALL, LARGE], ids=["empty", "small", "large"])
@pytest.mark.parametrize("kept", [(0, 1), (2, 3), (1, 2, 3)], ids=str)
def test_missing_fragments_are_rebuilt_byte_for_byte(drives, body, kept):
    drives.put(NAME, body, kept)
    counts = drives.run()
    drives.assert_whole(NAME, body)
    assert (counts["rebuilt"], counts["copied"], counts["failures"]) == (4 - len(kept), 0, 0)


@pytest.mark.long
def test_an_older_version_is_replaced_and_keeps_the_last_post(drives):
    drives.put(NAME, SMALL)
    drives.put(NAME, LARGE, (0, 1, 2), NEW)
    first, posted = drives.primaries(NAME)[0], Timestamp(NEW.ticks + 5)
    drives.engine(first).post(drives.address(NAME, first), posted, {"x-object-meta-a": "b"}, None)
    drives.run(first)
    drives.assert_whole(NAME, LARGE, NEW)
    assert {drives.versions(NAME, node).posted for node in drives.primaries(NAME)} == {posted}


def test_a_commit_and_a_tombstone_reach_every_primary_without_a_rebuild(drives):
    drives.put(NAME, SMALL, (1, 2, 3), is_committed=False)
    drives.put(NAME, SMALL, (0,))
    drives.put(NAMES[0], SMALL)
    last = drives.primaries(NAMES[0])[-1]
    drives.engine(last).delete(drives.address(NAMES[0], last), NEW)
    assert drives.run()["rebuilt"] == 0
    drives.assert_whole(NAME, SMALL)
    assert {drives.versions(NAMES[0], node) for node in drives.primaries(NAMES[0])} == {((), NEW, None)}


@pytest.mark.long
@pytest.mark.parametrize("body", [SMALL, LARGE], ids=["small", "large"])
def test_a_tombstone_replaces_fragments_with_the_same_timestamp(drives, body):
    drives.put(NAME, body, (0, 1, 2))
    last = drives.primaries(NAME)[-1]
    drives.engine(last).delete(drives.address(NAME, last), OLD)
    assert drives.run()["failures"] == 0
    assert {drives.versions(NAME, node) for node in drives.primaries(NAME)} == {((), OLD, None)}


@pytest.mark.parametrize("body", [SMALL, LARGE], ids=["small", "large"])
@pytest.mark.parametrize("damaged", [0, 1, 2])
def test_a_damaged_source_is_replaced_by_another(drives, body, damaged):
    """The archive's own checksum is right, so only the checksum of a fragment can reveal the damage."""
    archive = bytearray(drives.archives(body)[damaged])
    archive[-3] ^= 1
    drives.put(NAME, body, {0, 1, 2} - {damaged})
    drives.store(drives.primaries(NAME)[damaged], NAME, body, Fragment(OLD, damaged), bytes(archive))
    drives.run(drives.primaries(NAME)[0])
    assert drives.archive(NAME, drives.primaries(NAME)[3]) == drives.archives(body)[3]


@pytest.mark.parametrize("body", [SMALL, LARGE], ids=["small", "large"])
def test_nothing_is_rebuilt_from_two_writes_and_other_objects_still_are(drives, body):
    other = body[:-1] + b"?"
    neighbour = next(each for n in range(999) if drives.partition(each := f"/AUTH_r/c/{n}") == drives.partition(NAME))
    drives.put(NAME, body, (0,))
    drives.store(drives.primaries(NAME)[1], NAME, body, Fragment(OLD, 1), drives.archives(other)[1])
    drives.put(neighbour, body, (0, 1))
    assert drives.run(drives.primaries(NAME)[0])["failures"]
    assert [drives.archive(NAME, node) for node in drives.primaries(NAME)[2:]] == [None, None]
    drives.assert_whole(neighbour, body)


def test_a_handoff_copies_its_fragment_home_and_keeps_it_until_that_is_confirmed(drives):
    handoff, home = handoff_of(drives, NAME), drives.primaries(NAME)[2]
    drives.put(NAME, LARGE, (0, 1, 3))
    drives.store(handoff, NAME, LARGE, Fragment(OLD, 2))
    refuse(drives, home)
    assert drives.run(handoff)["failures"] and drives.archive(NAME, handoff)
    refuse(drives)
    counts = drives.run(handoff)
    drives.assert_whole(NAME, LARGE)
    assert (counts["copied"], counts["rebuilt"]) == (1, 0)


def test_primaries_with_each_other_s_fragments_exchange_them_without_a_rebuild(drives):
    first, second, *_ = drives.primaries(NAME)
    drives.put(NAME, SMALL, (2, 3))
    drives.store(first, NAME, SMALL, Fragment(OLD, 1))
    drives.store(second, NAME, SMALL, Fragment(OLD, 0))
    counts = drives.run() + drives.run()
    drives.assert_whole(NAME, SMALL)
    assert (counts["copied"], counts["rebuilt"]) == (2, 0)


@pytest.mark.parametrize(
    ("holders", "silent", "outcome"),
    [
        ((0, 1, 2, 3), (), "committed"),
        ((0, 1, 2), (), "committed"),
        ((0, 1), (3,), "committed"),
        ((0, 1), (), "discarded"),
        ((0,), (), "discarded"),
        ((0,), (3,), "prepared"),
        ((0, 1), (2, 3), "prepared"),
    ],
    ids=str,
)
def test_a_prepared_version_is_settled_only_on_evidence(drives, holders, silent, outcome, monkeypatch):
    monkeypatch.setattr(prepared, "ABANDONED_S", 0.0)
    primaries = drives.primaries(NAME)
    drives.put(NAME, SMALL)
    drives.put(NAME, LARGE, holders, NEW, is_committed=False)
    refuse(drives, *(primaries[each] for each in silent))
    counts = drives.run(*(primaries[each] for each in holders))
    assert [name for name in ("committed", "discarded", "prepared") if counts[name]] == [outcome]
    if outcome == "prepared":
        assert drives.versions(NAME, primaries[0]).fragments == (Fragment(NEW, 0, False), Fragment(OLD, 0))
        return
    refuse(drives)
    drives.run()
    drives.assert_whole(NAME, *((LARGE, NEW) if outcome == "committed" else (SMALL, OLD)))
    rows = list(drives.nodes.directory.glob("node*/sd*/async_pending/*/*"))
    assert bool(rows) == (outcome == "committed")


def test_two_writes_that_share_a_timestamp_and_the_drives_are_discarded(drives, monkeypatch):
    monkeypatch.setattr(prepared, "ABANDONED_S", 0.0)
    drives.put(NAME, SMALL)
    drives.put(NAME, b"one write", (0, 1), NEW, is_committed=False)
    drives.put(NAME, b"the other", (2, 3), NEW, is_committed=False)
    assert drives.run()["committed"] == 0
    drives.assert_whole(NAME, SMALL)


@pytest.mark.long
def test_a_version_with_an_old_timestamp_is_not_aborted_at_first_sight(drives):
    """It may be a long upload whose other fragments are about to arrive."""
    drives.put(NAME, SMALL, (0,), is_committed=False)
    assert drives.run()["prepared"] == 1
    drives.put(NAME, SMALL, (1, 2), is_committed=False)
    drives.run()
    drives.run()
    drives.assert_whole(NAME, SMALL)


@pytest.mark.long
def test_a_replaced_drive_is_in_sync_only_after_its_fragments_are_rebuilt(drives):
    for name in NAMES:
        drives.put(name, SMALL + name.encode())
    own = [name for name in NAMES if 0 in drives.primaries(name)]
    drives.replace_drive(0)
    assert drives.run(0)["without_vote"] and not any(drives.is_in_sync(name, 0) for name in own)
    assert drives.run(1, 2, 3, 4)["rebuilt"] == len(own) and not asked(drives, fragments.INVENTORY)[len(own) * 3 :]
    assert not drives.run(0)["without_vote"] and all(drives.is_in_sync(name, 0) for name in own)
    for name in NAMES:
        drives.assert_whole(name, SMALL + name.encode())


def test_each_partition_of_a_replaced_drive_is_surveyed_only_by_the_member_that_rebuilds_it(drives):
    for name in NAMES:
        drives.put(name, SMALL + name.encode())
    own = [name for name in NAMES if 0 in drives.primaries(name)]
    drives.replace_drive(0)
    drives.run(0)
    assert not asked(drives, fragments.INVENTORY), "an empty partition that awaits its rebuild needs no survey"
    surveyed = Counter()
    for reconstructor in drives.reconstructors[1:]:
        jobs = list(reconstructor.jobs(EVERYTHING))
        while jobs and not any(hasattr(job, "urgency") for job in jobs):
            surveyed.update(job.partition for job in jobs if reconstructor.run(job).get("surveyed"))
            jobs = list(reconstructor.further_jobs())
    assert surveyed == Counter({drives.partition(name) for name in own})


def test_a_drive_is_rebuilt_and_becomes_in_sync_without_a_request_for_a_single_partition(drives):
    for name in NAMES:
        drives.put(name, SMALL + name.encode())
    drives.replace_drive(0)
    drives.run(1, 2, 3, 4, 0)
    assert all(drives.is_in_sync(name, 0) for name in NAMES if 0 in drives.primaries(name))
    assert not asked(drives, None) and not asked(drives, "") and not asked(drives, fragments.INVENTORY)


def test_the_tombstones_of_a_replaced_drive_are_sent_with_its_fragments_and_not_after_the_takeovers(drives):
    for number, name in enumerate(NAMES):
        drives.put(name, SMALL)
        for node in drives.primaries(name) if number % 2 else ():
            drives.engine(node).delete(drives.address(name, node), NEW)
    drives.replace_drive(0)
    for reconstructor in drives.reconstructors[1:]:
        jobs = list(reconstructor.jobs(EVERYTHING))
        while jobs and not any(hasattr(job, "urgency") and job.urgency.is_takeover for job in jobs):
            for job in jobs:
                reconstructor.run(job)
            jobs = list(reconstructor.further_jobs())
    assert not drives.run(0)["without_vote"] and not asked(drives, None) and not asked(drives, "")


def test_equal_digests_leave_a_drive_stale_that_has_a_fragment_with_the_wrong_index(drives):
    stale = drives.primaries(NAME)[0]
    drives.put(NAME, SMALL, (1, 2, 3))
    drives.replace_drive(stale)
    drives.store(stale, NAME, SMALL, Fragment(OLD, 1))
    reconstructor = drives.reconstructors[stale]
    backfill = reconstructor.backfills[0]
    assert backfill.catch_up(f"sd{stale}", backfill.lacking(f"sd{stale}", drives.ring, stale)) == 1
    assert not drives.is_in_sync(NAME, stale)


def test_digests_that_take_several_responses_cause_no_survey(drives, monkeypatch):
    monkeypatch.setattr("objstore.replication.fragments.local.TIME_BUDGET_S", -1.0)
    for name in NAMES:
        drives.put(name, SMALL)
    assert not drives.run(0)["surveyed"]


def test_one_member_takes_over_the_shares_of_reconstructors_that_do_not_run(drives):
    for name in NAMES:
        drives.put(name, SMALL + name.encode())
    shared = [name for name in NAMES if {0, 1} <= set(drives.primaries(name))]
    drives.replace_drive(0)
    assert drives.run(1)["rebuilt"] == len(shared)
    for name in shared:
        drives.assert_whole(name, SMALL + name.encode())


def test_a_replaced_drive_stays_stale_without_a_version_that_it_may_have_prepared(drives):
    primaries = drives.primaries(NAME)
    drives.put(NAME, SMALL, (0, 1), is_committed=False)
    drives.replace_drive(primaries[2])
    drives.run(primaries[2])
    assert not drives.is_in_sync(NAME, primaries[2])
    drives.run(primaries[0], primaries[2])
    assert drives.is_in_sync(NAME, primaries[2])
    drives.assert_whole(NAME, SMALL)


@pytest.mark.parametrize(("silent_count", "is_in_sync"), [(1, True), (2, False)])
def test_a_stale_drive_must_hear_from_k_members(drives, silent_count, is_in_sync):
    stale, *others = drives.primaries(NAME)
    drives.replace_drive(stale)
    refuse(drives, *others[:silent_count])
    drives.run(stale)
    assert drives.is_in_sync(NAME, stale) == is_in_sync


def test_a_lost_object_is_reported_and_kept_and_does_not_keep_a_drive_stale(drives):
    holder, stale, *_ = drives.primaries(NAME)
    drives.put(NAME, SMALL, (0,))
    drives.replace_drive(stale)
    assert not drives.run()["failures"]
    assert drives.is_in_sync(NAME, stale) and drives.archive(NAME, holder)
    expected = {"tolerance": -1, "degraded": 1, "lost": 1, "objects_by_missing": {"3": 1}}
    assert drives.report(holder)["reconstruction_stats"]["policies"] == {"0": expected}


def planned(drives, node):
    """Runs the first stage of a pass, and returns the jobs of the second."""
    reconstructor = drives.reconstructors[node]
    jobs = list(reconstructor.jobs(EVERYTHING))
    while jobs and not isinstance(jobs[0], FragmentRepairJob):
        for job in jobs:
            reconstructor.run(job)
        jobs = list(reconstructor.further_jobs())
    return jobs


@pytest.mark.long
def test_the_objects_with_the_fewest_fragments_come_first_and_all_nodes_share_the_work(drives):
    urgent = NAMES[::4]
    for name in NAMES:
        drives.put(name, SMALL, (0, 1) if name in urgent else (0, 1, 2))
    plans = [planned(drives, node) for node in range(5)]
    shares = [drives.report(node)["reconstruction_progress"]["total"] for node in range(5)]
    assert sum(shares) == len(NAMES) + len(urgent) and all(shares)
    for reconstructor, jobs in zip(drives.reconstructors, plans, strict=True):
        assert [job.urgency for job in jobs] == sorted(job.urgency for job in jobs)
        for job in jobs:
            if job.urgency == (0, False):
                reconstructor.run(job)
    assert [name for name in NAMES if drives.archive(name, drives.primaries(name)[3])] == urgent


def test_the_report_has_the_tolerance_and_the_progress(drives):
    holder = drives.primaries(NAME)[0]
    drives.put(NAME, SMALL, (0, 1, 2))
    reports = [drives.report(node) for node in range(5) if planned(drives, node)]
    assert {each["reconstruction_stats"]["policies"]["0"]["tolerance"] for each in reports} == {1}
    assert sum(each["reconstruction_stats"]["policies"]["0"]["degraded"] for each in reports) == 1
    owner = drives.primaries(NAME)[[each["reconstruction_progress"]["total"] for each in reports].index(1)]
    drives.run(owner)
    assert drives.report(owner)["reconstruction_stats"]["policies"]["0"]["tolerance"] == 2
    refuse(drives, *drives.primaries(NAME)[2:])
    drives.run(holder)
    assert drives.report(holder)["reconstruction_stats"]["policies"]["0"]["tolerance"] == 0


@pytest.mark.long
def test_repairs_beyond_the_time_budget_wait_for_the_next_pass(drives, monkeypatch):
    drives.put(NAME, SMALL, (0, 1, 2))
    with monkeypatch.context() as patched:
        patched.setattr(daemon, "REPAIR_BUDGET_S", -1.0)
        patched.setattr(daemon, "REPAIR_BUDGET_FACTOR", -1)
        counts = drives.run()
    assert (counts["deferred"], counts["rebuilt"], drives.run()["rebuilt"]) == (3, 0, 1)


@pytest.mark.long
def test_an_idle_cluster_needs_one_request_for_each_pair_of_drives(drives, monkeypatch):
    monkeypatch.setattr(change_tokens, "STABLE_AFTER_S", 0.0)
    for name in NAMES:
        drives.put(name, SMALL)
    assert not drives.run()["surveyed"]
    drives.run()
    drives.nodes.seen.clear()
    drives.run()
    assert len(drives.nodes.seen) == 5 * 4


@pytest.mark.long
@pytest.mark.parametrize("drives", ["packed"], indirect=True)
def test_small_packed_fragments_are_read_and_sent_in_batches(drives):
    names = [each for n in range(999) if drives.partition(each := f"/AUTH_r/c/{n}") == 3]
    for name in names:
        drives.put(name, name.encode(), (0, 1, 2))
    assert drives.run()["rebuilt"] == len(names) > 40
    assert (len(drives.nodes.asked("object", "SSYNC")), len(asked(drives, fragments.RECORDS))) == (1, 1)
    assert not drives.nodes.asked("object", "GET")
    for name in names:
        drives.assert_whole(name, name.encode())


def spread(drives, node, targets, version=None):
    """Sends SPREAD as a proxy does, and returns the drives that it has repaired."""
    calls = drives.reconstructors[node].transfers.calls
    headers = [(TO, ",".join(map(str, targets))), *([(WRITTEN, version.internal)] if version else [])]
    member = next(each for each in drives.ring.primaries(drives.partition(NAME)) if each.id == node)
    reply = calls.request(member, SPREAD, NamedObject(0, str(drives.partition(NAME)), NAME), headers)
    return devices_in(reply.headers[TO])


@pytest.mark.long
def test_a_read_repair_rebuilds_a_prepared_version_as_prepared(drives):
    first, _, third, fourth = drives.primaries(NAME)
    drives.put(NAME, SMALL)
    drives.put(NAME, LARGE, (0, 1), NEW, is_committed=False)
    refuse(drives, fourth)
    assert list(spread(drives, first, [third, fourth], NEW)) == [third]
    assert drives.versions(NAME, third).fragments == (Fragment(NEW, 2, False), Fragment(OLD, 2))


@pytest.mark.long
def test_a_read_repair_pushes_a_tombstone(drives):
    first, *others = drives.primaries(NAME)
    drives.put(NAME, SMALL)
    drives.engine(first).delete(drives.address(NAME, first), NEW)
    assert list(spread(drives, first, others)) == others
    assert {drives.versions(NAME, node).deleted for node in others} == {NEW}


@pytest.mark.long
@pytest.mark.parametrize("body", [SMALL * 4000, LARGE], ids=["small", "large"])
def test_all_transfers_of_a_node_share_its_rate_limit(drives, body):
    clock, kb_s = SimClock(0.0), 16
    reconstructor = drives.reconstructors[drives.primaries(NAME)[0]]
    reconstructor.transfers = replace(reconstructor.transfers, throttle=BandwidthLimit(kb_s, clock, clock.advance))
    drives.put(NAME, body, (0, 1))
    for number in range(3):
        drives.put(f"{NAME}{number}", body, (0, 1))
    began_s = clock.monotonic()
    rebuilt = drives.run(drives.primaries(NAME)[0])["rebuilt"]
    # The limit allows a burst of half a second, and the last read is paid for afterwards.
    assert rebuilt >= 2 and clock.monotonic() - began_s >= rebuilt * len(body) / 2 / (kb_s << 10) - 1.0


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "body", "headers"),
    [
        (fragments.SUMMARIES, b"", [(TO, "1")]),
        (fragments.SUMMARIES, bytes(10), [(TO, "1")]),
        (fragments.SUMMARIES, bytes(5), []),
        (fragments.INVENTORY, b"../", []),
        (fragments.INVENTORY, b"abc " * 5000, []),
        (fragments.RECORDS, b"abc", []),
        (fragments.RECORDS, b" ".join(b"%032x" % number for number in range(fragments.RECORDS_MAX + 1)), []),
    ],
    ids=["none", "twice", "no requester", "no suffix", "too many suffixes", "no hash", "too many hashes"],
)
def test_an_invalid_survey_request_is_refused(drives, kind, body, headers):
    client, member = drives.reconstructors[0].transfers.calls.client, drives.ring.primaries(0)[0]
    assert client.request(member, "REPLICATE", "/0", [("Content-Type", kind), *headers], body).status == 400
