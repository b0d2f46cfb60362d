"""object/passes/replicate/daemon.py over real object servers on loopback, with ssync."""

import os
from typing import ClassVar

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING, PassReport, PassScope
from objstore.object.passes.replicate.maintenance import MaintenanceJob
from objstore.object.passes.replicate.transfer import SmallTransferLimits
from objstore.replication.objects.rsync import RsyncPush, RsyncResult
from objstore.runtime.disk.fs import Fs
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.outbox.intent_markers import abandoned, boot_id, create_marker
from tests.support.clock import SimClock
from tests.support.replication import RECENT, make_replicator, run_pass

NAME = "/AUTH_r/c/o"
FILE = b"f" * 70_000
"""A body that stays a file with `low_threshold`."""


def test_an_object_on_one_primary_comes_to_the_others(nodes, copies):
    first, *others = copies.primaries(NAME)
    copies.put(first, NAME, b"hello", x_object_meta_color="rot")
    counts = run_pass(make_replicator(nodes, first))
    assert counts.get("failures", 0) == 0, counts
    for node in others:
        body, headers = copies.read(node, NAME)
        assert (body, headers["x-object-meta-color"]) == (b"hello", "rot")
        assert copies.names(node, NAME) == copies.names(first, NAME)


@pytest.mark.long
@pytest.mark.parametrize(
    "suffix",
    ["a=5Fb", "a.b", "!#$%&'*+^`|~", "größe".encode().decode("latin-1")],
    ids=["S3 underscore", "dot", "token characters", "UTF-8"],
)
def test_every_metadata_name_that_can_be_stored_is_replicated(nodes, copies, suffix):
    first, *others = copies.primaries(NAME)
    copies.put(first, NAME, **{f"x-object-sysmeta-{suffix}": "from the PUT"})
    copies.post(first, NAME, RECENT + 10, **{f"x-object-meta-{suffix}": "from the POST"})
    counts = run_pass(make_replicator(nodes, first))
    assert counts.get("failures", 0) == 0, counts

    def metadata(node):
        return {name: value for name, value in copies.read(node, NAME)[1].items() if value.startswith("from the ")}

    assert sorted(metadata(first).values()) == ["from the POST", "from the PUT"]
    assert [metadata(node) for node in others] == [metadata(first)] * len(others)


def test_a_second_pass_finds_nothing_to_do(nodes, copies):
    first, *others = copies.primaries(NAME)
    copies.put(first, NAME)
    run_pass(make_replicator(nodes, first))
    counts = run_pass(make_replicator(nodes, first))
    assert counts["hashmatch"] == len(others)
    assert counts.get("objects", 0) == 0


@pytest.mark.long
def test_posts_and_tombstones_travel(nodes, copies):
    first, *others = copies.primaries(NAME)
    for node in (first, *others):
        copies.put(node, NAME)
        copies.put(node, NAME + "2")
    copies.post(first, NAME, RECENT + 10, x_object_meta_a="1")
    copies.delete(copies.primaries(NAME + "2")[0], NAME + "2", RECENT + 20)
    for node in range(4):
        run_pass(make_replicator(nodes, node))
    for node in others:
        assert copies.names(node, NAME) == [f"{RECENT:.5f}.data", f"{RECENT + 10:.5f}.meta"]
    for node in copies.primaries(NAME + "2"):
        assert copies.names(node, NAME + "2") == [f"{RECENT + 20:.5f}.ts"]


@pytest.mark.long
def test_a_handoff_goes_home_and_is_removed(nodes, copies):
    handoff = copies.handoff(NAME)
    copies.put(handoff, NAME)
    counts = run_pass(make_replicator(nodes, handoff))
    assert counts.get("failures", 0) == 0, counts
    assert copies.names(handoff, NAME) == []
    assert not copies.directory(handoff, NAME).parents[1].exists()
    assert all(copies.read(node, NAME) is not None for node in copies.primaries(NAME))


def data(at):
    return f"{at:.5f}.data"


class Meanwhile:
    """A deliverer that has something happen after a node was asked."""

    def __init__(self, deliverer, event):
        self._deliverer = deliverer
        self._event = event

    def __getattr__(self, name):
        return getattr(self._deliverer, name)

    def confirm(self, *args):
        found = self._deliverer.confirm(*args)
        self._event()
        return found


CHANGES = {
    "put": lambda copies, node: copies.put(node, NAME, b"newer", RECENT + 5),
    "post": lambda copies, node: copies.post(node, NAME, RECENT + 5, x_object_meta_a="1"),
    "delete": lambda copies, node: copies.delete(node, NAME, RECENT + 5),
}


def test_a_handoff_whose_row_was_not_told_stays_until_it_is(nodes, copies):
    """Its server was killed: the updater tells the row from this copy."""
    handoff = copies.handoff(NAME)
    layout = DeviceLayout(str(nodes.device_root(handoff) / f"sd{handoff}"))
    copies.put(handoff, NAME)
    create_marker(Fs(), layout, 0, boot_id()).abandon()
    assert run_pass(make_replicator(nodes, handoff))["remove"] == 0
    assert copies.names(handoff, NAME)
    for mark in abandoned(Fs(), layout, boot_id()):
        os.unlink(mark.path)
    assert run_pass(make_replicator(nodes, handoff))["remove"] == 1
    assert not copies.names(handoff, NAME)


@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
def test_a_change_while_a_handoff_goes_home_is_not_lost(nodes, copies, change):
    handoff = copies.handoff(NAME)
    copies.put(handoff, NAME)
    replicator = make_replicator(nodes, handoff)
    replicator.deliverer = Meanwhile(replicator.deliverer, lambda: change(copies, handoff))
    run_pass(replicator)
    assert copies.names(handoff, NAME) != []
    changed = copies.names(handoff, NAME)
    run_pass(make_replicator(nodes, handoff))
    assert copies.names(handoff, NAME) == []
    assert all(copies.names(node, NAME) == changed for node in copies.primaries(NAME))


def test_a_new_object_in_a_partition_that_goes_home_stays_until_it_was_brought(nodes, copies):
    handoff = copies.handoff(NAME)
    copies.put(handoff, NAME)
    other = next(
        name for name in (f"/AUTH_r/c/{n}" for n in range(1000)) if copies.partition(name) == copies.partition(NAME)
    )
    replicator = make_replicator(nodes, handoff)
    replicator.deliverer = Meanwhile(replicator.deliverer, lambda: copies.put(handoff, other))
    run_pass(replicator)
    assert copies.names(handoff, NAME) == []
    assert copies.read(handoff, other) is not None


def test_a_stale_handoff_does_not_bring_back_what_was_deleted(nodes, copies):
    handoff = copies.handoff(NAME)
    copies.put(handoff, NAME)
    for node in copies.primaries(NAME):
        copies.delete(node, NAME, RECENT + 10)
    for node in range(4):
        run_pass(make_replicator(nodes, node))
    assert copies.names(handoff, NAME) == []
    assert all(copies.names(node, NAME) == [f"{RECENT + 10:.5f}.ts"] for node in copies.primaries(NAME))


def test_a_damaged_copy_does_not_count_as_a_confirmation(nodes, copies):
    copies.writes_files = True
    handoff = copies.handoff(NAME)
    damaged, *others = copies.primaries(NAME)
    for node in (handoff, damaged, *others):
        copies.put(node, NAME)
    (copies.directory(damaged, NAME) / data(RECENT)).write_bytes(b"hel")
    counts = run_pass(make_replicator(nodes, handoff))
    assert counts["remove"] == 1
    assert all(copies.read(node, NAME)[0] == b"hello" for node in (damaged, *others))


def test_a_damaged_body_is_set_aside_and_never_spread(nodes, copies, caplog):
    copies.writes_files = True
    first, *others = copies.primaries(NAME)
    copies.put(first, NAME)
    (copies.directory(first, NAME) / data(RECENT)).write_bytes(b"jello")
    run_pass(make_replicator(nodes, first))
    assert "CRC32C of the body" in caplog.text
    assert copies.names(first, NAME) == []
    assert all(copies.names(node, NAME) == [] for node in others)
    assert list((nodes.device_root(first) / f"sd{first}" / "quarantined" / "objects").iterdir())


def test_large_metadata_travels_whole(nodes, copies):
    first, *others = copies.primaries(NAME)
    copies.put(first, NAME, **{f"x_object_meta_n{number}": f"{number}" * 100 for number in range(90)})
    run_pass(make_replicator(nodes, first))
    for node in others:
        body, headers = copies.read(node, NAME)
        assert headers == copies.read(first, NAME)[1]


def test_a_handoff_stands_in_for_a_disk_that_is_away(nodes, copies):
    first, away, third = copies.primaries(NAME)
    copies.put(first, NAME)
    nodes.unplug(away)
    run_pass(make_replicator(nodes, first))
    assert copies.read(copies.handoff(NAME), NAME) is not None
    assert copies.read(third, NAME) is not None


def test_an_operator_may_let_handoffs_go_after_fewer_confirmations(nodes, copies):
    handoff = copies.handoff(NAME)
    away = copies.primaries(NAME)[0]
    copies.put(handoff, NAME)
    nodes.unplug(away)
    assert run_pass(make_replicator(nodes, handoff)).get("remove", 0) == 0
    assert copies.read(handoff, NAME) is not None
    assert run_pass(make_replicator(nodes, handoff, handoff_delete=2))["remove"] == 1


def transfers(replicator, scope):
    return [job for job in replicator.jobs(scope) if not isinstance(job, MaintenanceJob)]


def test_handoffs_can_go_first(nodes, copies):
    handoff = copies.handoff(NAME)
    names = [f"/AUTH_r/c/{number}" for number in range(40)]
    for name in names:
        copies.put(handoff, name)
    replicator = make_replicator(nodes, handoff, handoffs_first=True)
    partitions = [
        each for job in transfers(replicator, EVERYTHING) for each in getattr(job, "partitions", 0) or [job.partition]
    ]
    kinds = [handoff in copies.primaries_of(int(partition)) for partition in partitions]
    assert kinds == sorted(kinds) and True in kinds and False in kinds


def test_old_tombstones_go_though_nothing_changes_beside_them(nodes, copies):
    for node in copies.primaries(NAME):
        copies.delete(node, NAME, RECENT)
        run_pass(make_replicator(nodes, node))
    late = SimClock(RECENT + 700_000)
    first = copies.primaries(NAME)[0]
    replicator = make_replicator(nodes, first, clock=late)
    run_pass(replicator)
    assert copies.names(first, NAME) == []


@pytest.mark.long
@pytest.mark.parametrize(
    "scope, expected",
    [
        (PassScope(devices=frozenset({"other"})), 0),
        (PassScope(policies=frozenset({2})), 0),
        (PassScope(partitions=frozenset({99})), 0),
        (EVERYTHING, 1),
    ],
)
def test_a_scope_narrows_a_pass(nodes, copies, scope, expected):
    first = copies.primaries(NAME)[0]
    copies.put(first, NAME)
    assert len(transfers(make_replicator(nodes, first), scope)) == expected


def test_a_whole_pass_reports_itself_to_recon(nodes, copies):
    replicator = make_replicator(nodes, 0)
    report = PassReport(started_s=1000.0, elapsed_s=120.0, job_count=3, counts={"success": 2, "failures": 1})
    run_pass(replicator)
    found = replicator.finished(report)
    assert found["object_replication_last"] == 1120.0 and found["replication_time"] == 2.0
    none = dict.fromkeys(("attempted", "hashmatch", "remove", "rsync", "suffix_sync"), 0)
    assert found["replication_stats"] == {**none, "success": 2, "failure": 1, "start": 1000.0}
    run_pass(replicator, PassScope(devices=frozenset({"sd0"})))
    assert replicator.finished(report) == {}


def test_bodies_in_band_keep_to_the_bandwidth(nodes, copies):
    first, *_ = copies.primaries(NAME)
    copies.put(first, NAME, body=b"x" * (64 << 10))
    clock = SimClock(RECENT)
    started, slept = clock.monotonic(), []

    def sleep(seconds):
        slept.append(seconds)
        clock.advance(seconds)

    replicator = make_replicator(nodes, first)
    deliverer = replicator.deliverer
    deliverer.bandwidth_kb_s, deliverer.clock, deliverer.sleep = 16, clock, sleep
    run_pass(replicator)
    # 64 KiB to each of two nodes at 16 KiB a second, but for what a conversation may do at once; never a long silence.
    assert 2 * (4 - 1.5) <= clock.monotonic() - started <= 2 * 4
    assert max(slept) <= 1.0
    assert all(copies.read(node, NAME)[0] == b"x" * (64 << 10) for node in copies.primaries(NAME))


class CountingPush(RsyncPush):
    """An rsync that reports that no daemon serves the module, so that all transfers fall back to ssync."""

    asked: ClassVar[list[str]] = []
    answer: ClassVar[RsyncResult] = RsyncResult(failure="nobody there", has_no_daemon=True)

    def run(self, command, partition_path, cancelled):
        self.asked.append(partition_path)
        return self.answer


class BusyPush(CountingPush):
    answer = RsyncResult(failure="max connections", is_busy=True)


SIZES = {
    "one small object": (1, SmallTransferLimits(), 0),
    "more objects than are small": (3, SmallTransferLimits(objects=2), 1),
    "more bytes than are small": (1, SmallTransferLimits(bytes=len(FILE) - 1), 1),
    "just as much": (1, SmallTransferLimits(bytes=len(FILE), objects=1), 0),
}


@pytest.mark.sampled
@pytest.mark.parametrize("count, small, expected", SIZES.values(), ids=SIZES)
@pytest.mark.parametrize("is_handoff", [False, True])
@pytest.mark.usefixtures("low_threshold")
def test_rsync_is_for_what_is_not_small(nodes, copies, count, small, expected, is_handoff):
    names = [f"/AUTH_r/c/{number}" for number in range(200)]
    names = [name for name in names if copies.partition(name) == copies.partition(names[0])][:count]
    start = copies.handoff(names[0]) if is_handoff else copies.primaries(names[0])[0]
    for name in names:
        copies.put(start, name, FILE)
    CountingPush.asked.clear()
    replicator = make_replicator(nodes, start, rsync=CountingPush("{ip}::object"))
    replicator.deliverer.small = small
    counts = run_pass(replicator)
    assert not counts.get("failures"), counts
    # Asked once for each node, and not again in the same pass.
    assert len(CountingPush.asked) == expected * (3 if is_handoff else 2)
    assert all(copies.read(node, name) for name in names for node in copies.primaries(name))


@pytest.mark.usefixtures("low_threshold")
def test_a_busy_rsync_is_no_failure_and_is_tried_again_in_the_same_pass(nodes, copies):
    start = copies.primaries(NAME)[0]
    names = [name for name in (f"/AUTH_r/c/{number}" for number in range(200)) if start in copies.primaries(name)]
    one, other = names[0], next(name for name in names if copies.partition(name) != copies.partition(names[0]))
    copies.put(start, one, FILE)
    copies.put(start, other, FILE)
    CountingPush.asked.clear()
    replicator = make_replicator(nodes, start, rsync=BusyPush("{ip}::object"))
    replicator.deliverer.small = SmallTransferLimits(0, 0)
    counts = run_pass(replicator)
    assert not counts.get("failures"), counts
    assert len(CountingPush.asked) == 4, "each of two primaries, for each partition"
    assert all(copies.read(node, name)[0] for name in (one, other) for node in copies.primaries(name))
