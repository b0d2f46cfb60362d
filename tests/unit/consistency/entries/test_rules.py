"""The rules of decision 74 hold in random runs, and each of them is needed."""

from itertools import chain, repeat
from random import Random

import pytest

from tests.unit.consistency.entries import history, seals
from tests.unit.consistency.entries.keys import RULES, Proxy, Scheme
from tests.unit.consistency.entries.network import Unavailable

SEEDS = [pytest.param(range(100), id="quick"), pytest.param(range(100, 4000), id="long", marks=pytest.mark.long)]
A, B, C = range(3)
ALL = (A, B, C)


@pytest.mark.parametrize("seeds", SEEDS)
@pytest.mark.parametrize("scheme", [Scheme(2), Scheme(3), Scheme(4), Scheme(5), Scheme(4, 2), Scheme(6, 4)], ids=str)
def test_a_key_behaves_like_one_stack_of_versions(scheme, seeds):
    runs = {seed: history.run(scheme, seed) for seed in seeds}
    assert {seed: problem for seed, (_, problem) in runs.items() if problem} == {}
    succeeded = {call.kind for calls, _ in runs.values() for call in calls if call.has_ended}
    assert succeeded == {"put", "put_if", "remove", "get"}


@pytest.mark.parametrize("seeds", SEEDS)
@pytest.mark.parametrize("replica_count", [2, 3, 4, 5])
def test_a_snapshot_has_the_acknowledged_rows_and_never_changes(replica_count, seeds):
    runs = {seed: seals.run(replica_count, seed) for seed in seeds}
    assert {seed: problem for seed, (_, problem) in runs.items() if problem} == {}
    assert sum(read_count for read_count, _ in runs.values()) > len(seeds)


def play(operation, *reached):
    """Runs an operation whose rounds reach these drives. The last value applies to all further rounds."""
    responses = None
    try:
        for drives in chain(reached, repeat(reached[-1])):
            responses = {index: request() for index, request in operation.send(responses).items() if index in drives}
    except StopIteration as end:
        return end.value
    except Unavailable:
        return 503
    raise AssertionError


def a_failed_removal_comes_and_goes(proxy):
    play(proxy.put("second", 10), (A, C))
    play(proxy.remove(10), (A,))
    return play(proxy.get(), (A, B)) != play(proxy.get(), (B, C))


def an_older_version_hides_an_acknowledged_one(proxy):
    play(proxy.put("second", 10), (A, C))
    play(proxy.remove(10), (A,))
    return play(proxy.put("third", 5), (A, B)) not in (503, play(proxy.get(), (B, C)))


def a_write_is_acknowledged_below_an_earlier_one(proxy):
    play(proxy.put("second", 10), (B, C))
    proxy.drives[B].receive((5, "third"))  # The replicator has been faster than the proxy.
    return play(proxy.put("third", 5), (A, B)) not in (503, play(proxy.get(), ALL))


def _leave_conditional_write_in_doubt(proxy):
    assert play(proxy.put_if("second", 10, "first"), ALL, (A, B), (A,), ()) == 503


def a_condition_holds_after_a_removal(proxy):
    _leave_conditional_write_in_doubt(proxy)
    play(proxy.remove(1), (B, C))
    return (play(proxy.get(), (B, C)), play(proxy.get(), (A, B))) == (None, (10, "second"))


def one_condition_holds_twice(proxy):
    _leave_conditional_write_in_doubt(proxy)
    at, _ = play(proxy.put_if("third", 20, "first"), (B, C))
    play(proxy.remove(at), ALL)
    return play(proxy.get(), ALL) == (10, "second")


RARE_FAULTS = {
    "a read compares tombstones": a_failed_removal_comes_and_goes,
    "an id follows removed entries": an_older_version_hides_an_acknowledged_one,
    "a copy below a later entry is no acceptance": a_write_is_acknowledged_below_an_earlier_one,
    "a removal waits for a promise": a_condition_holds_after_a_removal,
    "a promise waits for an earlier one": one_condition_holds_twice,
}


class _AsksAll(Random):
    def sample(self, population, count):
        return list(population)


@pytest.mark.parametrize("rule", RARE_FAULTS)
def test_a_rule_prevents_a_fault_that_random_runs_seldom_reach(rule):
    def happens(omitted):
        proxy = Proxy(Scheme(3), _AsksAll(0), omitted)
        play(proxy.put("first", 1), ALL)
        return RARE_FAULTS[rule](proxy)

    assert (happens(rule), happens("")) == (True, False)


@pytest.mark.parametrize("rule", [rule for rule in RULES if rule not in RARE_FAULTS])
def test_random_runs_fail_without_a_rule_for_keys(rule):
    assert any(history.run(Scheme(3), seed, rule)[1] for seed in range(3000))


@pytest.mark.parametrize("rule", seals.RULES)
def test_random_runs_fail_without_a_rule_for_snapshots(rule):
    assert any(seals.run(3, seed, rule)[1] for seed in range(3000))
