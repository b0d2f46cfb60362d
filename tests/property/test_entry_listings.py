"""The listings and counts of entries equal those of a naive model, in whatever order and wherever the rows arrive."""

import json
import random
from contextlib import ExitStack, closing
from itertools import pairwise
from types import SimpleNamespace

import pytest

from objstore.core.entries import key_of
from objstore.core.wire.container_info import SHARD_GENERATION
from objstore.core.wire.shard_routes import ShardRoutes, Span
from objstore.http.wsgi.response import Response
from objstore.proxy.server.shards import merged_rows
from objstore.proxy.server.shards.listing import ShardedListing
from objstore.proxy.server.shards.reads import ShardListing, ShardReads
from objstore.storage.db import rows as stored_rows
from objstore.storage.db.container import current
from objstore.storage.db.container.listing import read_listing, read_page
from objstore.storage.db.container.stat import read_info
from objstore.storage.db.merge import merge_objects
from objstore.storage.db.rows import merge_object_rows
from tests.support.entry_rows import (
    database,
    expected_page,
    live_rows,
    random_key,
    random_rows,
    random_selection,
    shown_rows,
)

seeds = pytest.mark.parametrize("seed", range(4))


def cases(seed, count=8):
    """Yields a random generator, rows, and selections for them."""
    rng = random.Random(seed)
    for _ in range(count):
        rows = random_rows(rng, rng.choice([3, 12, 50]))
        yield rng, rows, [random_selection(rng, [each.name for each in rows]) for _ in range(20)]


def on_majorities(rng, rows):
    """Returns the rows of two of three replicas, if each row has reached at least two."""
    missed_by = [rng.choice([0, 1, 2, 2, 2, 2]) for _ in rows]
    return [[each for each, other in zip(rows, missed_by, strict=True) if other != replica] for replica in (0, 1)]


@seeds
def test_one_database_follows_the_model_after_every_batch(seed, monkeypatch):
    monkeypatch.setattr(stored_rows, "MANY", 5)
    for rng, rows, selections in cases(seed):
        with closing(database()) as connection:
            for start, end in pairwise([0, *sorted(rng.choices(range(len(rows)), k=9)), len(rows)]):
                merge_object_rows(connection, rows[start:end])
                info, live = read_info(connection), live_rows(rows[:end])
                assert (info.object_count, info.bytes_used) == (len(live), sum(each.size for each in live))
                assert info.listed_count == len(shown_rows(rows[:end]))
                assert not (info.has_entries and current.mismatch(connection))
            for selection in selections:
                assert json.loads(read_listing(connection, selection, 0)) == expected_page(rows, selection), selection


@seeds
def test_shards_with_any_keys_as_bounds_give_the_same_pages(seed):
    for rng, rows, selections in cases(seed):
        bounds = sorted({rng.choice([random_key(rng), key_of(rng.choice(rows).name)]) for _ in range(6)})
        spans = [Span(f".shards_a/c-{at}", *pair) for at, pair in enumerate(pairwise(["", *bounds, ""]))]
        with ExitStack() as stack:
            routes, shards = ShardRoutes("1", spans), {}
            for span in spans:
                own = [each for each in rows if routes.listed_for(each.name) == span.name]
                shards[span.name] = stack.enter_context(closing(database(*own)))
            for selection in selections:
                page, _ = ShardedListing(_Reads(routes, shards), selection).run("1")
                assert json.loads(page.body) == expected_page(rows, selection), (selection, bounds)


@seeds
def test_the_merged_rows_of_a_majority_give_the_same_pages(seed, monkeypatch):
    monkeypatch.setattr(merged_rows, "_WINDOW_ROWS_MIN", 1 + seed)
    for rng, rows, selections in cases(seed):
        replicas = [sorted(merge_objects(each).values()) for each in on_majorities(rng, rows)]

        def read(window, replicas=replicas):
            low, high = (window.marker, window.end_marker)[:: -1 if window.reverse else 1]
            return [
                [it for it in each if it.name.startswith(window.prefix) and low < it.name and not "" < high <= it.name][
                    :: -1 if window.reverse else 1
                ][: window.limit]
                for each in replicas
            ]

        for selection in selections:
            assert json.loads(merged_rows.merged_page(selection, 9, read)) == expected_page(rows, selection), selection


@seeds
def test_a_page_of_keys_is_right_if_a_majority_has_the_same_one_and_omits_the_same_rows(seed):
    for rng, rows, selections in cases(seed, 20):
        first, second = (database(*each) for each in on_majorities(rng, rows))
        with closing(first), closing(second):
            for selection in (each for each in selections if not each.scope[1]):
                page = read_page(first, selection, 0, with_unshown=True)
                if page == read_page(second, selection, 0, with_unshown=True):
                    assert json.loads(page.body) == expected_page(rows, selection), selection


class _Reads:
    """The ShardReads of a bucket whose shards are in memory."""

    root, add_to = "a/c", ShardReads.add_to

    def __init__(self, routes, shards):
        self.request = SimpleNamespace(header={}.get)
        self.services = SimpleNamespace(shard_routes=SimpleNamespace(get=lambda *_: routes))
        self._shards = shards

    def listing(self, path, selection):
        return ShardListing(read_listing(self._shards[path], selection, None), False)

    def head_of_root(self):
        return Response(204, {SHARD_GENERATION: "1"})
