"""Code that visits all pools of a process may run between any two lines of another thread that creates one."""

import sys

import pytest

from objstore.http.client.pool import ConnectionPool
from objstore.runtime import green
from tests.support.identities import OPEN

POOLS = {
    "threads": (lambda: green.ThreadPool(1), lambda: (green.ThreadPool.end_idle_threads(), green.ThreadPool.load())),
    "connections": (lambda: ConnectionPool(OPEN), ConnectionPool.idle_in_all),
}


def interleaved(function, interruption, limit=200):
    """Calls interruption() before the lines that function() executes, and returns its results."""
    results, previous = [], sys.gettrace()

    def trace(frame, event, argument):
        if len(results) < limit:
            results.append(interruption())
        return trace

    sys.settrace(trace)
    try:
        function()
    finally:
        sys.settrace(previous)
    return results


@pytest.mark.parametrize(("create", "visit"), POOLS.values(), ids=POOLS)
def test_a_pool_is_not_visited_before_it_is_initialized(create, visit):
    assert len(interleaved(create, visit)) > 5


@pytest.mark.parametrize(("create", "visit"), POOLS.values(), ids=POOLS)
def test_pools_may_be_created_during_a_visit(create, visit):
    existing = [create(), create()]
    assert len(interleaved(visit, create)) > len(existing)
