"""container/passes/update/daemon.py over real databases and scripted account servers."""

import os
import time

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING, PassScope
from objstore.container.passes.update import daemon
from objstore.container.passes.update.change_tracker import DatabaseChangeTracker
from objstore.container.passes.update.daemon import ContainerUpdater
from objstore.runtime.disk.devices import Devices
from objstore.storage.db.location import CONTAINERS, Location
from objstore.storage.db.on_disk import FileSignature, file_signature
from tests.support.clock import SimClock
from tests.support.databases import SECRETS, container_databases, make_container, row, time_of
from tests.support.passes import make_runner
from tests.support.rings import make_ring

RING = make_ring(devices=3, replicas=3, part_power=4)
YEARS_LATER = 4_000_000_000.0


class Accounts:
    def __init__(self, statuses=None):
        self.statuses = statuses or {}
        self.told = []

    def report(self, node, partition, account, container, headers):
        self.told.append((node.id, f"{account}/{container}", headers))
        return self.statuses.get(node.id, 201)

    def counts(self):
        return [(node, name, headers["x-object-count"]) for node, name, headers in self.told]


@pytest.fixture
def clock():
    return SimClock(YEARS_LATER)


def updater(tmp_path, accounts, clock, **options):
    devices = Devices(tmp_path, mount_check=False)
    return ContainerUpdater(
        devices, container_databases(), SECRETS, lambda: RING, accounts, clock, **{"suppression_s": 60.0, **options}
    )


def run(the_pass, scope=EVERYTHING):
    return make_runner(the_pass).run_once(scope)


def test_a_changed_container_is_reported_to_all_replicas_of_its_account_once(tmp_path, clock):
    broker = make_container(tmp_path)
    broker.add(row("o"))
    accounts = Accounts()
    the_pass = updater(tmp_path, accounts, clock)
    assert run(the_pass).counts["success"] == 1
    assert sorted(accounts.counts()) == [(node, "AUTH_v/c", "1") for node in range(3)]
    headers = accounts.told[0][2]
    assert headers == {
        "x-put-timestamp": time_of(0).internal,
        "x-delete-timestamp": "0",
        "x-object-count": "1",
        "x-bytes-used": "1",
        "x-backend-storage-policy-index": "0",
        "x-account-override-deleted": "yes",
    }
    assert run(the_pass).counts == {"no_changes": 1}
    assert len(accounts.told) == 3


def test_a_database_that_was_in_order_and_has_not_changed_is_not_opened(tmp_path, clock):
    broker = make_container(tmp_path)
    accounts = Accounts()
    the_pass = updater(tmp_path, accounts, clock)
    run(the_pass)
    run(the_pass)
    assert run(the_pass).job_count == 0
    broker.add(row("o"))
    assert run(the_pass).counts["success"] == 1
    assert accounts.counts()[-1][2] == "1"


@pytest.mark.parametrize("failing", [(), (0,), (0, 1), (0, 1, 2)], ids=len)
def test_it_is_done_when_all_have_heard(tmp_path, clock, failing):
    """One that was away has older counts, which its replicator would bring to the others."""
    make_container(tmp_path)
    accounts = Accounts(dict.fromkeys(failing, 503))
    the_pass = updater(tmp_path, accounts, clock, suppression_s=0.0)
    report = run(the_pass)
    assert report.is_complete == (not failing)
    accounts.told.clear()
    accounts.statuses.clear()
    assert run(the_pass).is_complete
    assert len(accounts.told) == (3 if failing else 0)


def test_an_account_that_most_replicas_could_be_told_of_keeps_hearing(tmp_path, clock):
    for name in ("c", "d"):
        make_container(tmp_path, name)
    accounts = Accounts({0: 503})
    report = run(updater(tmp_path, accounts, clock))
    assert (report.counts["failures"], report.counts.get("suppressed", 0)) == (2, 0)
    assert {name for _, name, _ in accounts.told} == {"AUTH_v/c", "AUTH_v/d"}


def test_an_account_that_could_not_be_told_is_left_alone_for_a_while(tmp_path, clock):
    for name in ("c", "d", "e"):
        make_container(tmp_path, name)
    accounts = Accounts(dict.fromkeys(range(3), 0))
    the_pass = updater(tmp_path, accounts, clock)
    report = run(the_pass)
    assert (report.counts["failures"], report.counts["suppressed"]) == (1, 2)
    accounts.statuses.clear()
    assert run(the_pass).counts == {"suppressed": 3}
    clock.advance(61)
    assert run(the_pass).counts["success"] == 3


@pytest.mark.parametrize(
    ("is_strong", "age_s", "is_told"),
    [(False, 2, True), (True, 2, False), (True, 58, False), (True, 62, True), (True, -3600, True)],
)
def test_what_came_into_a_deleted_container_is_reported_when_it_has_stayed(tmp_path, clock, is_strong, age_s, is_told):
    """Until then its proxy may take it back, and the account must not list the container meanwhile."""
    broker = make_container(tmp_path)
    broker.delete(time_of(5))
    broker.add(row("late"))
    assert broker.info().is_revived
    changed_s = file_signature(broker.database.location).newest_ns / 1e9
    accounts = Accounts()
    the_pass = updater(tmp_path, accounts, clock, is_strong=is_strong)
    clock.seconds = changed_s + age_s
    run(the_pass)
    assert bool(accounts.told) == is_told
    clock.seconds = changed_s + 62
    run(the_pass)
    assert sorted(accounts.counts()) == [(node, "AUTH_v/c", "1") for node in range(3)]


def test_what_was_heard_is_told_again_when_it_is_four_times_as_old(tmp_path, clock):
    """An account replicator may bring older counts after the report, and nobody can tell them from newer ones."""
    make_container(tmp_path).add(row("o"))
    accounts = Accounts()
    the_pass = updater(tmp_path, accounts, clock, seen=DatabaseChangeTracker(again_s=60.0))
    assert run(the_pass).counts["success"] == 1
    location = next(iter(the_pass.jobs(EVERYTHING))).location
    changed_s = file_signature(location).newest_ns / 1e9
    times = []
    for age_s in (2, 10, 61, 63, 200, 250, 255, 1000, 1030):
        clock.seconds = changed_s + age_s
        told = len(accounts.told)
        run(the_pass)
        times += [age_s] * (len(accounts.told) > told)
    assert times == [63, 255, 1030]
    assert accounts.counts()[-1] == (2, "AUTH_v/c", "1")


def test_of_many_that_fall_due_at_once_a_pass_tells_a_few(tmp_path, clock):
    for number in range(25):
        make_container(tmp_path, f"c{number}")
    accounts = Accounts()
    the_pass = updater(tmp_path, accounts, clock, seen=DatabaseChangeTracker(again_s=60.0))
    clock.seconds = time.time() + 5
    assert run(the_pass).counts["success"] == 25
    clock.advance(5)
    run(the_pass)
    clock.advance(1000)
    assert [run(the_pass).counts.get("again", 0) for _ in range(4)] == [10, 10, 5, 0]


def test_other_replicas_tell_less_often(tmp_path, clock):
    make_container(tmp_path)
    accounts = Accounts()
    the_pass = updater(
        tmp_path, accounts, clock, seen=DatabaseChangeTracker(again_s=60.0), rank=lambda device, partition: 1
    )
    clock.seconds = file_signature(next(iter(the_pass.jobs(EVERYTHING))).location).newest_ns / 1e9
    for later_s, told in ((2, 3), (2, 0), (200, 0), (60, 3)):
        clock.advance(later_s)
        accounts.told.clear()
        run(the_pass)
        assert len(accounts.told) == told


def test_a_quiet_partition_is_passed_over_until_something_in_it_changes_or_is_due(tmp_path, clock, monkeypatch):
    broker, looks = make_container(tmp_path), []
    accounts = Accounts()
    the_pass = updater(tmp_path, accounts, clock, seen=DatabaseChangeTracker(again_s=60.0))
    for _ in range(3):
        run(the_pass)
    monkeypatch.setattr(daemon, "file_signature", lambda location: looks.append(location) or file_signature(location))
    run(the_pass)
    assert not looks
    broker.add(row("o"))
    assert run(the_pass).counts["success"] == 1 and looks
    clock.seconds = time.time() + 2
    for _ in range(3):
        run(the_pass)
    looks.clear()
    accounts.told.clear()
    clock.advance(61)
    run(the_pass)
    assert looks and accounts.told


def test_after_a_restart_only_what_has_changed_since_the_last_whole_pass_is_opened(tmp_path, clock):
    make_container(tmp_path, "old")
    changed_s = time.time()
    clock.seconds = changed_s + 5
    assert run(updater(tmp_path, Accounts(), clock, seen=DatabaseChangeTracker(settled_s=changed_s + 2))).job_count == 0
    assert run(updater(tmp_path, Accounts(), clock, seen=DatabaseChangeTracker(settled_s=changed_s))).job_count == 1


def test_recon_knows_when_the_last_pass_began_that_left_nothing_to_do(tmp_path, clock):
    disks, cache = tmp_path / "disks", tmp_path / "cache"
    disks.mkdir()
    make_container(disks)
    accounts = Accounts(dict.fromkeys(range(3), 0))
    the_pass = updater(disks, accounts, clock)
    runner = make_runner(the_pass, cache, clock)
    for pause_s in (0, 1):  # It fails, and the account is left alone.
        clock.advance(pause_s)
        runner.run_once()
        assert daemon._last_clean_pass_s(cache) == 0.0
    accounts.statuses.clear()
    clock.advance(100)
    runner.run_once()
    assert daemon._last_clean_pass_s(cache) == clock.seconds
    (cache / "container.recon").write_text('{"container_updater_settled": []}')
    assert daemon._last_clean_pass_s(cache) == 0.0


def test_an_account_that_is_gone_is_no_failure_when_it_is_told_again(tmp_path, clock):
    make_container(tmp_path)
    accounts = Accounts()
    the_pass = updater(tmp_path, accounts, clock, seen=DatabaseChangeTracker(again_s=60.0), suppression_s=0.0)
    clock.seconds = time.time() + 2
    run(the_pass)
    clock.advance(2)
    run(the_pass)
    clock.advance(61)
    accounts.statuses = dict.fromkeys(range(3), 404)
    assert run(the_pass).counts == {"asked": 1, "again": 1}
    assert run(the_pass).job_count == 0


def test_a_deleted_container_is_told_as_deleted(tmp_path, clock):
    make_container(tmp_path).delete(time_of(5))
    accounts = Accounts()
    run(updater(tmp_path, accounts, clock))
    assert accounts.told[0][2]["x-delete-timestamp"] == time_of(5).internal


def test_a_database_of_another_name_is_not_reported(tmp_path, clock):
    broker = make_container(tmp_path)
    location = broker.database.location
    other = Location(location.device_path, CONTAINERS, "7", SECRETS.hash_path("AUTH_v", "other"))
    os.makedirs(other.directory)
    os.rename(location.new_path, other.new_path)
    accounts = Accounts()
    report = run(updater(tmp_path, accounts, clock))
    assert (accounts.told, report.counts) == ([], {"failures": 1})


def test_a_corrupt_database_does_not_keep_the_others_waiting(tmp_path, clock):
    broken, good = make_container(tmp_path, "broken"), make_container(tmp_path, "good")
    with open(broken.database.location.new_path, "r+b") as file:
        file.write(b"x" * 5000)
    report = run(updater(tmp_path, Accounts(), clock))
    assert (report.counts["success"], report.counts["failures"]) == (1, 1)
    assert good.exists and not broken.exists


def test_only_what_is_in_scope_is_told(tmp_path, clock):
    make_container(tmp_path)
    accounts = Accounts()
    the_pass = updater(tmp_path, accounts, clock)
    run(the_pass, PassScope(devices=frozenset({"sdz"})))
    run(the_pass, PassScope(partitions=frozenset({8})))
    assert accounts.told == []
    run(the_pass, PassScope(devices=frozenset({"sda1"}), partitions=frozenset({7})))
    assert len(accounts.told) == 3


def test_what_changed_a_moment_ago_is_not_believed(tmp_path):
    location = make_container(tmp_path).database.location
    seen, before = DatabaseChangeTracker(), file_signature(location)
    changed_s = before.newest_ns / 1e9
    seen.remember(location, before, changed_s + 0.5)
    assert not seen.is_unchanged(location, before)
    seen.remember(location, before, changed_s + 1.5)
    assert seen.is_unchanged(location, before)


def test_a_file_dated_in_the_future_is_remembered_and_due_in_time():
    location = Location("/d", CONTAINERS, "1", "0" * 32)
    seen, before = DatabaseChangeTracker(again_s=60.0), FileSignature(((1, 2, 3),), 2_000_000_000_000_000_000)
    seen.remember(location, before, 1_000_000_000.0)
    assert seen.is_unchanged(location, before)
    assert [seen.is_due(location, 1_000_000_000.0 + later_s) for later_s in (1, 59, 60)] == [False, False, True]


def test_changes_of_a_database_do_not_postpone_its_repeated_report():
    """A replicator changes the file without changing the counts, so no other report corrects the account."""
    location, seen = Location("/d", CONTAINERS, "1", "0" * 32), DatabaseChangeTracker(again_s=60.0)
    for changed_s in (1000, 1030, 1060):
        signature = FileSignature(((1, 2, changed_s),), changed_s * 10**9)
        seen.remember(location, signature, changed_s + 2)
    assert seen.is_due(location, 1063)
    seen.remember(location, signature, 1063)
    assert not seen.is_due(location, 1064)


@pytest.mark.parametrize(("started_s", "is_due"), [(900, True), (1100, False)], ids=["running", "restarted"])
def test_the_first_repeat_takes_one_interval_however_late_a_pass_finds_the_change(started_s, is_due):
    location, signature = Location("/d", CONTAINERS, "1", "0" * 32), FileSignature((), 1000 * 10**9)
    seen = DatabaseChangeTracker(again_s=60.0, started_s=started_s)
    seen.remember(location, signature, 1300)
    assert seen.is_due(location, 1360) is is_due
    seen.remember(location, signature, 1360)
    assert not seen.is_due(location, 2000)


def test_what_was_noted_by_a_clock_that_went_back_is_due():
    location = Location("/d", CONTAINERS, "1", "0" * 32)
    seen = DatabaseChangeTracker(again_s=60.0)
    seen.remember(location, FileSignature(((1, 2, 3),), 1_999_999_000_000_000_000), 2_000_000_000.0)
    assert not seen.is_due(location, 2_000_000_001.0)
    assert seen.is_due(location, 1_000_000_000.0)


def test_memory_of_databases_is_bounded_and_forgets_those_that_are_gone():
    seen = DatabaseChangeTracker(limit=2)
    places = [Location("/d", CONTAINERS, "1", f"{number:032x}") for number in range(3)]
    for place in places:
        seen.remember(place, FileSignature((), 0), 10.0)
    assert [seen.is_unchanged(place, FileSignature((), 0)) for place in places] == [True, True, False]
    seen.forget_others({places[1].directory})
    assert [seen.is_unchanged(place, FileSignature((), 0)) for place in places] == [False, True, False]


def test_a_directory_without_a_database_is_passed_over(tmp_path, clock):
    location = make_container(tmp_path).database.location
    os.unlink(location.new_path)
    assert file_signature(location) is None
    assert run(updater(tmp_path, Accounts(), clock)).job_count == 0


def test_a_handoff_does_not_tell_counts_that_it_could_not_correct(tmp_path, clock):
    make_container(tmp_path).add(row("o"))
    accounts = Accounts()
    the_pass = updater(
        tmp_path, accounts, clock, is_handoff=lambda device, partition: (device, partition) == ("sda1", 7)
    )
    assert run(the_pass).counts == {}
    assert accounts.told == []


def test_counts_that_come_back_after_a_report_that_some_have_heard_are_told_again(tmp_path, clock):
    broker = make_container(tmp_path)
    accounts = Accounts()
    the_pass = updater(tmp_path, accounts, clock, suppression_s=0.0)
    run(the_pass)
    broker.add(row("o", 1))
    accounts.statuses = {1: 503, 2: 503}
    run(the_pass)
    broker.add(row("o", 2, deleted=1))
    accounts.statuses = {}
    accounts.told.clear()
    assert run(the_pass).counts["success"] == 1
    assert sorted(accounts.counts()) == [(node, "AUTH_v/c", "0") for node in range(3)]


def test_a_container_is_kept_and_reported_again_after_a_404_from_every_account_replica(tmp_path, clock):
    make_container(tmp_path)
    databases = sorted(tmp_path.rglob("*.db"))
    accounts = Accounts(dict.fromkeys(range(3), 404))
    the_pass = updater(tmp_path, accounts, clock)
    assert run(the_pass).counts["failures"] == 1
    assert databases and sorted(tmp_path.rglob("*.db")) == databases
    accounts.statuses.clear()
    clock.advance(61)
    assert run(the_pass).counts["success"] == 1
