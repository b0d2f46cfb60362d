"""Tests that run the simulator: many seeds pass, a seed is reproducible, and deliberate bugs are detected.

A run needs a process that has not used the real clock (tests/sim/host.py), so each test starts one.
"""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from objstore.cluster.setup.ini_templates import Admin
from objstore.cluster.setup.init import InitPlan, write_shared
from objstore.runtime.config.cluster import load_cluster
from tests.sim import campaign
from tests.support import records

ROOT = Path(__file__).parents[2]
PATIENCE_S = 1800

UNBATCHED = ("--store", "unbatched")
AVAILABLE = ("--consistency", "available")
"""A run without such options has the settings of a new cluster."""

CAUGHT_BY = {mutation: ("plain", "1..40") for mutation in ("no fsync", "tombstones forgotten", "oldest wins")}
"""The mix and the seeds that detect each mutation. The search stops at the first failure. The ranges are wide because
every change to objstore changes what a seed does.
"""
CAUGHT_BY_MORE = {
    "lost on the way": ("plain", "1..20"),
    "last row wins": ("plain", "1..20"),
    "early removal": ("deep", "50..130"),
    "one is enough": ("deep", "20..100"),
    "rows dropped": ("deep", "1..40"),
    "unchecked reads": ("deep", "1..60"),
    "rows unsynced": ("blackout", "1..20"),
    "early database removal": ("deep", "1..40"),
    "events stored later": ("events", "1..40"),
    "intents ignored": ("events", "1..40"),
    "reaped in name only": ("accounts", "1..20"),
    "rsync is believed": ("rsync", "40..200"),
    "never told again": ("deep", "1..20"),
    "deleted before it was moved": ("policies", "1..20"),
}
"""More mutations, which only the long tests try."""
SETTINGS_OF = {
    # These break code that only HTTP requests, or only objects in files, rely on.
    "lost on the way": (*UNBATCHED, *AVAILABLE),
    "unchecked reads": (*UNBATCHED, *AVAILABLE),
    "rsync is believed": (*UNBATCHED, *AVAILABLE),
    "fragments unverified": UNBATCHED,
    # These lose a write that was acknowledged with the help of handoffs, which strong consistency does not count.
    "early removal": (*UNBATCHED, *AVAILABLE),
    "early database removal": (*UNBATCHED, *AVAILABLE),
    "one is enough": (*UNBATCHED, *AVAILABLE),
    # These concern a new cluster too, but its first seeds do not expose them.
    "tombstones forgotten": (*UNBATCHED, *AVAILABLE),
    "a vote for an emptied disk": UNBATCHED,
    "nothing withdrawn": UNBATCHED,
    "one phase": UNBATCHED,
    "late uploads ignored": UNBATCHED,
}
"""The options of the mutations that do not run with the settings of a new cluster."""
FOUND = {
    ("plain", 66): "a handoff stored a PUT that failed with 503, and had no container server to update",
    ("deep", 95): "a server that was killed after an object's commit never sent the container update",
    ("policies", 1): "a replicated database that vanished with its drive caused an unexpected error",
}
"""The seeds that found a bug with UNBATCHED and AVAILABLE, and the bug that each found."""


DIRECTED_RACES = (
    "two-completions", "overtaken-put", "posted-put", "stalled-deletion", "abandoned-put", "undone-deletion",
    "unconfirmed-deletion", "unreported-put",
)  # fmt: skip
READS = ("none", "busy", "killed,clocks", "frozen", "in-turns", "left-behind", "databases-lost", "objects-lost", "2")
"""The faults under which no response may miss an acknowledged write."""
PROMISE_CAUGHT_BY = {
    "one answer": "killed,clocks",
    "clocks trusted": "clocks",
    "containers trust clocks": "clocks",
    "accounts hear later": "none",
    "handoffs vote": "busy",
    "digests ignored": "killed",
    "a vote for an emptied disk": "in-turns",
    "lost databases count": "databases-lost",
    "lost objects count": "objects-lost",
    "one source heals": "databases-lost",
    "a quorum less": "busy",
    "old rings trusted": "left-behind",
}
"""Mutations of the strong consistency protocol, and the faults that make each visible to clients."""
SWAPS_CAUGHT_BY = {"promises forgotten": "none"}
RACE_CAUGHT_BY = {"nothing withdrawn": "busy,clocks"}
"""The same, for mutations that are visible only when all clients write one object."""
LOCKS_CAUGHT_BY = {"own clock ends retention": "1..10", "locks checked early": "1..20"}
"""Mutations of object lock, and seeds."""
MOVES_CAUGHT_BY = {"old replicas leave at once": "1..20"}
"""Mutations with which requests fail during a planned change, and seeds."""
GROWTH_CAUGHT_BY = {"fewer replicas suffice": "left-behind"}
"""Mutations with which a read misses a write while the replica count rises, and faults."""
POWER_CAUGHT_BY = {"databases are not followed": "none"}
"""The same while the partition power rises."""
PACKED_CAUGHT_BY = {
    "batch unsynced": ("deep", "1..40"),
    "held rows dropped": ("deep", "1..20"),
    "lost records unnoticed": ("lost-write", "1..20"),
    "rows confirmed unsent": ("plain", "1..20"),
    "compaction copies nothing": ("plain", "1..20"),
}
"""Mutations of write batches and of the packed engine, with the mix and the seeds."""
FRAGMENTS_CAUGHT_BY = {
    "one phase": ("race", "interrupted,flapping"),
    "discarded by age": ("race", "interrupted,flapping"),
    "never settled": ("reads", "interrupted"),
    "wrong index rebuilt": ("reads", "emptied"),
    "fragments unverified": ("reads", "rotten"),
}
"""Mutations of erasure coding, with the mix and the faults."""
SCENARIO_CAUGHT_BY = {
    "k is enough": "short-write",
    "prepared ignored": "lone-commit",
    "in sync unrebuilt": "lost-fragment",
    "handed off unconfirmed": "handoff-fragment",
}
"""Mutations of erasure coding that random faults do not expose, with the directed scenario that does."""
FEATURES_CAUGHT_BY = {
    "scans skipped": "moves",
    "second shard skipped": "splits",
    "unused parts always deleted": "races",
    "replacements unmarked": "races",
    "parts unpromised": "races",
}
"""Mutations that the mix `versions` detects only with one of its features."""
CRASHES = ("unexpected: ", "stuck: ", "the run ended with status ")
"""The problems that no check has found. A mutation that only causes one of them shows nothing about the checks."""


def simulate(*arguments):
    records.count("mutations", "--mutation" in arguments)
    return subprocess.run(
        [sys.executable, "-m", "tests.sim", *arguments], cwd=ROOT, capture_output=True, text=True, timeout=PATIENCE_S
    )


def assert_noticed(mutation, mix, seeds, *options):
    """Asserts that a check, and not a crash of the run, fails a seed that passes without the mutation."""
    options = (*options, *SETTINGS_OF.get(mutation, ()))
    found = simulate("--mix", mix, "--mutation", mutation, "--seeds", seeds, "--failures", "1", *options)
    output = found.stdout[-3_000:] + found.stderr[-3_000:]
    problems = re.findall(r"^seed (\d+): (.*)", found.stdout, re.MULTILINE)
    assert found.returncode == 1 and [text for _, text in problems if not text.startswith(CRASHES)], output
    passes("--mix", mix, "--seed", problems[0][0], *options)


def assert_heard(mix, mutation, faults, *options):
    assert_noticed(mutation, mix, "1..60", "--faults", faults, *options)


def passes(*arguments):
    found = simulate(*arguments)
    assert found.returncode == 0, found.stdout[-20_000:] + found.stderr[-5_000:]
    for number in re.findall(r"^(?:runs that hold +|(?=\d+ seeds, 0 f))(\d+)", found.stdout, re.MULTILINE):
        records.count("seeds", int(number))
    return found.stdout


def seeds_pass(first, last, *options):
    """Runs a few fixed seeds. `python -m tests.sim` runs more."""
    output = passes(*options, "--seeds", f"{first}..{last}")
    assert re.search(rf"^({last - first + 1} seeds, 0 failed|runs that hold +{last - first + 1}\b)", output, re.M), (
        output
    )


def test_a_new_cluster_heals_while_its_logs_merge_and_compact(tmp_path):
    trace = passes("--seed", "1", "--trace", "--keep", "--memory", str(tmp_path))
    assert "a log merges its tail" in trace and "a log compacts a volume" in trace

    (tmp_path / "new").mkdir()
    write_shared(tmp_path / "new", InitPlan(), Admin("account", "user", "key"))
    settings = [
        (cluster.policies.default.engine, cluster.is_strong)
        for cluster in map(load_cluster, (tmp_path / "new", *tmp_path.glob("sim-*/p0")))
    ]
    assert len(settings) == 2 and settings[0] == settings[1]


def test_a_cluster_without_batches_and_strong_consistency_heals():
    seeds_pass(1, 1, *UNBATCHED, *AVAILABLE)


@pytest.mark.long
@pytest.mark.parametrize("options", [UNBATCHED, ()], ids=["unbatched", "packed"])
@pytest.mark.parametrize("mix", ["plain", "deep", "accounts", "rsync", "policies", "lifecycle"])
def test_the_cluster_heals_without_strong_consistency_in_every_mix(mix, options):
    seeds_pass(2, 2, "--mix", mix, *options, *AVAILABLE)


@pytest.mark.long
@pytest.mark.parametrize(
    ("mix", "faults"),
    [("reads", "in-turns"), ("reads", "3"), ("race", "busy,clocks"), ("moves", "none"), ("locks", "busy,killed")],
)
def test_strong_consistency_holds_without_batches(mix, faults):
    seeds_pass(1, 1, "--mix", mix, "--faults", faults, *UNBATCHED)


@pytest.mark.long
@pytest.mark.parametrize("store", ["unbatched", "packed"])
def test_a_drive_that_has_lost_a_write_is_not_trusted(store):
    assert "12 seeds, 0 failed" in passes("--store", store, "--mix", "lost-write", "--seeds", "1..12")


@pytest.mark.long
@pytest.mark.parametrize("options", [(), ("--scheme", "2+2")], ids=["replicas", "fragments"])
@pytest.mark.parametrize("mix", DIRECTED_RACES)
def test_a_request_that_is_overtaken_keeps_the_order(mix, options):
    seeds_pass(1, 2, "--mix", mix, *options)


@pytest.mark.long
@pytest.mark.parametrize("options", [(), ("--scheme", "2+2")], ids=["replicas", "fragments"])
def test_reads_never_return_the_loser_of_two_puts_with_one_timestamp(options):
    seeds_pass(1, 3, "--mix", "equal-timestamps", *options)


@pytest.mark.long
@pytest.mark.parametrize("mutation", PACKED_CAUGHT_BY)
def test_mutations_of_write_batches_and_of_the_packed_engine_are_noticed(mutation):
    assert_noticed(mutation, *PACKED_CAUGHT_BY[mutation])


@pytest.mark.long
def test_the_cluster_heals_on_the_memory_engine():
    assert "1 seeds, 0 failed" in passes("--store", "memory", "--seeds", "1..1")


@pytest.mark.long
@pytest.mark.parametrize("mix", ["plain", "deep", "accounts", "rsync", "policies"])
def test_the_cluster_heals_on_the_memory_engine_in_every_mix(mix):
    seeds_pass(2, 2, "--store", "memory", "--mix", mix)


@pytest.mark.long
@pytest.mark.parametrize(("mix", "faults"), [("reads", "in-turns"), ("race", "busy,clocks"), ("moves", "none")])
def test_strong_consistency_holds_on_the_memory_engine(mix, faults):
    seeds_pass(2, 2, "--store", "memory", "--mix", mix, "--faults", faults)


@pytest.mark.long
def test_after_all_faults_everything_is_there_in_many_more_runs():
    seeds_pass(2, 13)


@pytest.mark.long
def test_after_faults_that_look_for_certain_losses_everything_is_there():
    seeds_pass(1, 10, "--mix", "deep")


@pytest.mark.long
@pytest.mark.parametrize("options", [(), UNBATCHED], ids=["new", "unbatched"])
def test_every_acknowledged_change_reaches_its_event_target(options):
    seeds_pass(1, 2, "--mix", "events", *options)


@pytest.mark.long
def test_after_all_faults_nothing_is_left_of_accounts_that_were_deleted():
    seeds_pass(1, 4, "--mix", "accounts")


@pytest.mark.long
@pytest.mark.parametrize("mix", ["rsync", "policies"])
def test_after_all_faults_everything_is_there_by_rsync_and_with_two_policies(mix):
    seeds_pass(1, 2, "--mix", mix)


@pytest.mark.long
@pytest.mark.parametrize(("mix", "seed"), FOUND)
def test_what_a_seed_has_found_stays_fixed(mix, seed):
    assert "1 seeds, 0 failed" in passes("--mix", mix, "--seed", str(seed), *UNBATCHED, *AVAILABLE)


@pytest.mark.long
@pytest.mark.parametrize(
    "mix",
    [(), ("--mix", "reads", "--faults", "frozen,moved,emptied"), ("--mix", "lifecycle")],
    ids=["plain", "reads", "lifecycle"],
)
def test_a_seed_is_the_same_run_again_whatever_ran_before_it(mix):
    first, second = [simulate(*mix, "--seeds", seeds, "--digest").stdout for seeds in ("6..8", "7..8")]
    assert "seed 7" in first and first.splitlines()[1:3] == second.splitlines()[:2]


@pytest.mark.long
def test_a_seed_asks_the_same_with_other_faults():
    runs = [
        simulate("--mix", "reads", "--seed", "3", "--trace", "--faults", faults).stdout for faults in ("none", "killed")
    ]
    asked = [sorted(re.findall(r" (p\d (?:PUT|COPY|DELETE|POST|GET|HEAD) /v1/\S+ .*)", run)) for run in runs]
    assert asked[0] == asked[1] != []


@pytest.mark.long_except("killed,clocks")
@pytest.mark.parametrize("faults", READS)
def test_no_read_misses_an_acknowledged_write_in_one_run(faults):
    told = passes("--mix", "reads", "--seeds", "1..1", "--faults", faults)
    assert re.search(r"^runs that hold +1$", told, re.MULTILINE), told


@pytest.mark.long
@pytest.mark.parametrize("faults", READS)
def test_no_read_misses_an_acknowledged_write(faults):
    seeds_pass(2, 2, "--mix", "reads", "--faults", faults)


@pytest.mark.long
@pytest.mark.parametrize("faults", ["none", "busy", "3"])
def test_a_container_is_there_as_it_was_until_its_delete_is_answered(faults):
    seeds_pass(1, 1, "--mix", "churn", "--faults", faults)


@pytest.mark.long
def test_of_an_object_that_all_write_at_once_nobody_finds_a_write_twice():
    seeds_pass(1, 4, "--mix", "race", "--faults", "busy,clocks")


@pytest.mark.long
def test_no_read_misses_an_acknowledged_write_in_many_more_runs():
    seeds_pass(9, 14, "--mix", "reads", "--faults", "killed,clocks")


@pytest.mark.long_except("clocks trusted")
@pytest.mark.parametrize("mutation", PROMISE_CAUGHT_BY)
def test_clients_hear_of_it_when_the_promise_is_broken(mutation):
    assert_heard("reads", mutation, PROMISE_CAUGHT_BY[mutation])


@pytest.mark.long
@pytest.mark.parametrize("mutation", RACE_CAUGHT_BY)
def test_clients_hear_of_it_when_a_write_comes_twice(mutation):
    assert_heard("race", mutation, RACE_CAUGHT_BY[mutation])


@pytest.mark.long
@pytest.mark.parametrize("options", ["--faults busy,clocks", "--faults cut-off,killed", "--faults 3 --scheme 2+2"])
def test_of_competing_conditional_writes_at_most_one_succeeds(options):
    seeds_pass(1, 4, "--mix", "swaps", *options.split())


@pytest.mark.long
@pytest.mark.parametrize("mutation", SWAPS_CAUGHT_BY)
def test_clients_hear_of_it_when_promises_are_forgotten(mutation):
    assert_heard("swaps", mutation, SWAPS_CAUGHT_BY[mutation])


def test_s3_clients_with_wrong_clocks_see_no_impossible_version_in_one_run():
    seeds_pass(1, 1, "--mix", "versions", "--faults", "none", "--features", "races")


@pytest.mark.long
@pytest.mark.parametrize("replicas", ["2", "3"])
@pytest.mark.parametrize("faults", ["none", "killed", "cut-off", "2"])
def test_versions_and_uploads_keep_their_guarantees_without_strong_consistency(faults, replicas):
    seeds_pass(2, 3, "--mix", "versions", "--faults", faults, "--replicas", replicas, *AVAILABLE)


@pytest.mark.long
def test_s3_clients_notice_nothing_while_sharded_buckets_move():
    seeds_pass(1, 1, "--mix", "versions", "--faults", "none", "--features", "moves", "splits", "races")


@pytest.mark.long
@pytest.mark.parametrize(
    ("faults", "options"),
    [
        ("none", ""),
        ("busy", ""),
        ("cut-off", ""),
        ("2", ""),
        ("interrupted", "--scheme 2+2"),
        ("2", "--store unbatched"),
        ("interrupted", "--scheme 2+2 --store unbatched"),
    ],
)
def test_s3_clients_with_wrong_clocks_see_no_impossible_version(faults, options):
    """Unless the options name features, one of the two seeds has moves, and the other one splits."""
    seeds_pass(2, 3, "--mix", "versions", "--faults", faults, *options.split())


@pytest.mark.long
@pytest.mark.parametrize(
    ("faults", "options"),
    [
        ("none", ""),
        ("3", ""),
        ("interrupted", "--scheme 2+2"),
        ("interrupted", "--scheme 2+2 --store unbatched"),
    ],
)
def test_snapshots_have_the_right_versions_and_never_change(faults, options):
    seeds_pass(1, 2, "--mix", "snapshots", "--faults", faults, *options.split())


@pytest.mark.long
@pytest.mark.parametrize("mutation", ["snapshots trust clocks", "pins ignore leases"])
def test_mutations_of_snapshots_are_noticed(mutation):
    assert_heard("snapshots", mutation, "none")


@pytest.mark.long
@pytest.mark.parametrize("mutation", ["entries trust clocks", "keys unpromised"])
def test_mutations_of_entries_are_noticed(mutation):
    assert_heard("versions", mutation, "none", "--features")


@pytest.mark.long
@pytest.mark.parametrize("mutation", FEATURES_CAUGHT_BY)
def test_each_feature_of_the_mix_versions_exposes_its_mutations(mutation):
    assert_heard("versions", mutation, "none", "--features", FEATURES_CAUGHT_BY[mutation])


@pytest.mark.long
def test_no_request_fails_when_a_drive_or_node_is_lost_during_a_planned_change():
    seeds_pass(2, 5, "--mix", "moves")


@pytest.mark.long
def test_no_read_misses_an_acknowledged_write_with_more_faults_during_a_planned_change():
    seeds_pass(1, 2, "--mix", "moves", "--faults", "3")


@pytest.mark.long
@pytest.mark.parametrize("mutation", MOVES_CAUGHT_BY)
def test_failed_requests_are_noticed_when_a_change_lowers_fault_tolerance(mutation):
    found = simulate("--mix", "moves", "--mutation", mutation, "--seeds", MOVES_CAUGHT_BY[mutation], "--failures", "1")
    assert found.returncode == 1 and "a request that failed" in found.stdout, found.stdout[-3_000:]


@pytest.mark.long
@pytest.mark.parametrize("store", ["unbatched", "packed"])
@pytest.mark.parametrize("faults", ["none", "left-behind", "killed,clocks", "3"])
def test_no_read_misses_an_acknowledged_write_while_the_replica_count_rises(store, faults):
    seeds_pass(1, 2, "--mix", "growth", "--store", store, "--faults", faults)


@pytest.mark.long
@pytest.mark.parametrize("mutation", GROWTH_CAUGHT_BY)
def test_a_proxy_whose_ring_has_too_few_replicas_is_noticed(mutation):
    assert_heard("growth", mutation, GROWTH_CAUGHT_BY[mutation])


@pytest.mark.long
@pytest.mark.parametrize("store", ["unbatched", "packed"])
@pytest.mark.parametrize("faults", ["none", "left-behind", "3"])
def test_clients_notice_nothing_while_the_partition_power_rises(store, faults):
    seeds_pass(1, 1, "--mix", "power", "--store", store, "--faults", faults)


@pytest.mark.long
@pytest.mark.parametrize("mutation", POWER_CAUGHT_BY)
def test_a_server_that_misses_data_under_another_power_is_noticed(mutation):
    assert_heard("power", mutation, POWER_CAUGHT_BY[mutation])


@pytest.mark.long
def test_what_clients_heard_gives_away_that_the_oldest_wins():
    found = simulate("--mix", "reads", "--seed", "1", "--faults", "none", "--mutation", "oldest wins", *UNBATCHED)
    assert found.returncode == 1 and "c/o1: an object older than an acknowledged write: #" in found.stdout


@pytest.mark.long
@pytest.mark.parametrize("mutation", CAUGHT_BY)
def test_what_is_broken_on_purpose_is_noticed(mutation):
    assert_noticed(mutation, *CAUGHT_BY[mutation])


@pytest.mark.long
@pytest.mark.parametrize("mutation", CAUGHT_BY_MORE)
def test_what_is_broken_on_purpose_in_other_places_is_noticed(mutation):
    assert_noticed(mutation, *CAUGHT_BY_MORE[mutation])


@pytest.mark.long
@pytest.mark.parametrize("options", [(), UNBATCHED], ids=["new", "unbatched"])
@pytest.mark.parametrize("faults", ["none", "busy,killed", "3"])
def test_no_locked_version_is_lost(faults, options):
    seeds_pass(1, 1, "--mix", "locks", "--faults", faults, *options)


@pytest.mark.long
@pytest.mark.parametrize("mutation", LOCKS_CAUGHT_BY)
def test_the_loss_of_a_locked_version_is_noticed(mutation):
    assert_noticed(mutation, "locks", LOCKS_CAUGHT_BY[mutation])


def test_erasure_coded_objects_survive_interrupted_writes_a_lost_drive_and_a_new_ring():
    options = "--mix", "reads", "--faults", "interrupted,emptied,moved"
    trace = passes("--scheme", "2+2", *options, "--seed", "1", "--trace")
    assert " is killed" in trace and "SSYNC" in trace


@pytest.mark.long
def test_an_object_that_a_read_has_rolled_forward_still_expires():
    passes("--scheme", "2+2", "--mix", "accounts", "--seed", "1")


@pytest.mark.long
def test_erasure_coded_objects_survive_every_mix():
    count = len(campaign.MIXES)
    command = [sys.executable, "-m", "tests.sim.campaign", "--seeds", str(count), "--batch", "1", "--jobs", "2"]
    found = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=PATIENCE_S)
    assert found.returncode == 0 and f"{count} seeds, 0 failed" in found.stdout, found.stdout + found.stderr


@pytest.mark.long
@pytest.mark.parametrize("mutation", FRAGMENTS_CAUGHT_BY)
def test_mutations_of_erasure_coding_are_noticed(mutation):
    mix, faults = FRAGMENTS_CAUGHT_BY[mutation]
    assert_heard(mix, mutation, faults, "--scheme", "2+2")


@pytest.mark.long
@pytest.mark.parametrize(("scheme", "store"), [("2+2", "packed"), ("4+2", "unbatched")])
@pytest.mark.parametrize("mix", SCENARIO_CAUGHT_BY.values())
def test_erasure_coded_objects_survive_the_directed_scenarios(mix, scheme, store):
    assert "6 seeds, 0 failed" in passes("--scheme", scheme, "--store", store, "--mix", mix, "--seeds", "1..6")


@pytest.mark.long
@pytest.mark.parametrize("mutation", SCENARIO_CAUGHT_BY)
def test_the_directed_scenarios_expose_their_mutations(mutation):
    assert_noticed(mutation, SCENARIO_CAUGHT_BY[mutation], "1..6", "--scheme", "2+2")


def test_every_mutation_is_tried():
    assert not CAUGHT_BY.keys() & CAUGHT_BY_MORE.keys()
    caught = CAUGHT_BY | CAUGHT_BY_MORE | PROMISE_CAUGHT_BY | RACE_CAUGHT_BY | MOVES_CAUGHT_BY | LOCKS_CAUGHT_BY
    caught |= PACKED_CAUGHT_BY | FRAGMENTS_CAUGHT_BY | SCENARIO_CAUGHT_BY | GROWTH_CAUGHT_BY | POWER_CAUGHT_BY
    caught |= SWAPS_CAUGHT_BY
    source = "".join((ROOT / "tests/sim" / name).read_text() for name in ("mutations.py", "fragment_mutations.py"))
    known = re.findall(r'^    "(.+)": _\w+,$', source, re.MULTILINE)
    assert sorted(known) == sorted(caught)


@pytest.mark.long
@pytest.mark.parametrize("options", [(), ("--scheme", "2+2"), UNBATCHED], ids=["copies", "2+2", "unbatched"])
@pytest.mark.parametrize("faults", ["none", "2"])
def test_clients_notice_nothing_while_their_buckets_move(faults, options):
    seeds_pass(1, 1, "--mix", "buckets", "--faults", faults, *options)


@pytest.mark.long
@pytest.mark.parametrize("mutation", ["scans skipped", "retired without metadata", "late uploads ignored"])
def test_mutations_of_a_move_are_noticed(mutation):
    assert_heard("buckets", mutation, "none")


@pytest.mark.long
@pytest.mark.parametrize("options", [(), ("--scheme", "2+2"), UNBATCHED], ids=["copies", "2+2", "unbatched"])
@pytest.mark.parametrize("faults", ["none", "2"])
def test_clients_notice_nothing_while_objects_change_their_class(faults, options):
    seeds_pass(1, 1, "--mix", "classes", "--faults", faults, *options)


@pytest.mark.long
def test_a_body_that_is_deleted_too_early_is_noticed():
    assert_heard("classes", "bodies released without a check", "none")


@pytest.mark.long
@pytest.mark.parametrize("options", [(), ("--scheme", "2+2"), UNBATCHED], ids=["copies", "2+2", "unbatched"])
@pytest.mark.parametrize("faults", ["none", "2"])
def test_listings_stay_consistent_while_shards_are_split_and_merged(faults, options):
    seeds_pass(1, 1, "--mix", "shards", "--faults", faults, *options)


@pytest.mark.long
@pytest.mark.parametrize("mutation", ["lease of shards unchecked", "second shard skipped"])
def test_mutations_of_the_write_rule_are_noticed(mutation):
    assert_heard("shards", mutation, "none")
