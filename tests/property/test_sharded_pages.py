"""A page that is assembled from shards equals that of one database, and its cost does not depend on their number."""

import json
import random
from contextlib import closing
from dataclasses import replace
from itertools import pairwise
from types import SimpleNamespace
from urllib.parse import unquote

import pytest

from objstore.core.listing import Selection
from objstore.core.undo import NEXT_MARKER
from objstore.core.wire.container_info import SHARD_GENERATION
from objstore.core.wire.request import MAY_END_EARLY
from objstore.core.wire.shard_routes import ShardRoutes, Span
from objstore.http.wsgi.response import Response
from objstore.proxy.server.shards import listing
from objstore.proxy.server.shards.listing import ShardedListing
from objstore.proxy.server.shards.page import ShardedPage
from objstore.proxy.server.shards.reads import ShardListing, ShardReads, ShardUnavailable
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import listing_row
from objstore.storage.db.container import schema
from objstore.storage.db.container.listing import read_listing


class Shards:
    """The ShardReads of a container whose shards each have all rows, as if those of the others were misplaced."""

    root, add_to = "a/c", ShardReads.add_to

    def __init__(self, names, bounds, *, may_end_early=False):
        self.connection = Connection(":memory:")
        self.connection.create_scalar_function("chexor", lambda *_: "", 3)
        listing_row.add_functions(self.connection)
        schema.create_tables(self.connection)
        insert = (
            "INSERT INTO object (name, created_at, size, content_type, etag) VALUES (?, '1700000000.00000', 1, ?, '')"
        )
        self.connection.executemany(insert, [(name, 'a/"name":') for name in names])
        self.request = SimpleNamespace(header={MAY_END_EARLY: "yes" if may_end_early else None}.get)
        self.services = SimpleNamespace(shard_routes=SimpleNamespace(get=lambda *_: self.routes))
        self.read, self.lost, self.before_head = [], set(), lambda: None
        self.divide(bounds, "1")

    def close(self):
        self.connection.close()

    def divide(self, bounds, generation):
        spans = [Span(repr(pair), *pair) for pair in pairwise(["", *sorted(bounds), ""])]
        self.routes = ShardRoutes(generation, spans)

    def listing(self, path, selection):
        self.read.append(path)
        if path in self.lost:
            raise ShardUnavailable(path, "status 404")
        return ShardListing(read_listing(self.connection, selection, None), False)

    def head_of_root(self):
        self.before_head()
        return Response(204, {SHARD_GENERATION: self.routes.generation})

    def page(self, selection):
        page, head = ShardedListing(self, selection).run("1")
        return json.loads(page.body), unquote(head.headers.get(NEXT_MARKER, ""))

    def expected(self, selection):
        return json.loads(read_listing(self.connection, selection, None))


def random_name(rng, most=4):
    return "".join(rng.choices('ab/é"\0\U0010ffff', weights=(6, 6, 6, 1, 1, 1, 1), k=rng.randint(1, most)))


def random_selection(rng, bounds):
    choices = {
        "marker": (0.4, rng.choice([random_name(rng, 3), *bounds])),
        "end_marker": (0.3, rng.choice([random_name(rng, 3), *bounds])),
        "prefix": (0.3, random_name(rng, 2)),
        "delimiter": (0.6, rng.choice(["/", "/", "b", "a/", "//"])),
        "path": (0.15, rng.choice(["", "a", "b/"])),
        "reverse": (0.4, True),
    }
    chosen = {key: value for key, (chance, value) in choices.items() if rng.random() < chance}
    is_of_versions = "path" not in chosen and rng.random() < 0.2
    return Selection(rng.choice([0, 1, 2, 3, 7, 1000]), **chosen, allow_reserved=True, is_of_versions=is_of_versions)


@pytest.mark.long_except("0", "1")
@pytest.mark.parametrize("seed", range(20))
def test_every_page_equals_that_of_one_database(seed, monkeypatch):
    monkeypatch.setattr(listing, "_SPARSE_SHARDS_MAX", 2)
    rng = random.Random(seed)
    for _ in range(8):
        # No stored name ends with NUL.
        names = {random_name(rng).rstrip("\0") or "a" for _ in range(rng.choice([3, 60]))}
        bounds = {random_name(rng).rstrip("\0") or "a" for _ in range(rng.choice([2, 25]))}
        with closing(Shards(names, bounds)) as whole, closing(Shards(names, bounds, may_end_early=True)) as short:
            for selection in (random_selection(rng, sorted(bounds)) for _ in range(30)):
                expected = whole.expected(selection)
                assert whole.page(selection) == (expected, ""), (selection, names, bounds)
                found, marker = short.page(selection)
                while marker:
                    more, marker = short.page(replace(selection, marker=marker, limit=selection.limit - len(found)))
                    found += more
                assert found == expected, (selection, names, bounds)


NAMES = [f"{folder}/{number:04}" for folder in "ab" for number in range(2500)]


@pytest.fixture(scope="module")
def many():
    with closing(Shards(NAMES, NAMES[:-1])) as shards:
        yield shards


@pytest.mark.parametrize("reverse", [False, True])
@pytest.mark.parametrize(
    ("query", "most"),
    [
        ({"limit": 3, "marker": "b/1000"}, 4),
        ({"prefix": "a/123"}, 11),
        ({"delimiter": "/"}, 4),
        ({"delimiter": "/", "marker": "a/"}, 2),
        ({"path": ""}, 4),
        ({"limit": 0}, 0),
    ],
    ids=str,
)
def test_a_page_reads_few_of_5000_shards(many, query, most, reverse):
    many.read.clear()
    selection = Selection(**{"limit": 1000, **query}, reverse=reverse)
    assert many.page(selection) == (many.expected(selection), "")
    assert len(many.read) <= most


def test_a_run_of_empty_shards_ends_only_a_page_that_may_be_short():
    with closing(Shards(["z"], NAMES[:300], may_end_early=True)) as shards:
        assert shards.page(Selection(1000)) == ([], NAMES[99])
        assert len(shards.read) < 120
    with closing(Shards(["z"], NAMES[:300])) as shards:
        assert shards.page(Selection(1000)) == (shards.expected(Selection(1000)), "")
        assert len(shards.read) == 301


def test_a_lost_shard_fails_only_the_pages_that_need_it():
    with closing(Shards("c", "abc")) as shards:
        shards.lost = {repr(("c", ""))}
        assert len(shards.page(Selection(1))[0]) == 1
        with pytest.raises(ShardUnavailable):
            shards.page(Selection(2))


@pytest.mark.parametrize("is_dropped", [False, True])
def test_a_shard_that_has_been_retired_is_replaced_and_the_others_are_not_read_again(is_dropped):
    with closing(Shards("abcd", "b")) as shards:
        shards.lost = {repr(("b", ""))} if is_dropped else set()
        shards.before_head = lambda: shards.divide("bc", "2")
        assert shards.page(Selection(10)) == (shards.expected(Selection(10)), "")
        assert shards.read == [repr(pair) for pair in (("", "b"), ("b", ""), ("b", "c"), ("c", ""))]


@pytest.mark.parametrize("body", [b"{}", b'[{"name":"a"},{"name":"b"},{"name":"c"}]', b'[{"subdir":]'])
def test_a_malformed_listing_is_refused(body):
    with pytest.raises(ValueError):
        ShardedPage(Selection(2, delimiter="/")).add_listing(Span("", "", ""), body)
