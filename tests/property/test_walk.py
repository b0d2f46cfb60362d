"""Listing pages from the index equal a naive listing of the sorted names."""

import json

from hypothesis import given, settings
from hypothesis import strategies as st

from objstore.core.listing import Selection
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import listing_row
from objstore.storage.db.connection import chexor
from objstore.storage.db.container.listing import read_listing
from objstore.storage.db.container.schema import create_tables

NAME = st.text(alphabet="a/b-\0\ud7ff\U0010ffff", min_size=1, max_size=6)
MARK = st.text(alphabet="a/b-\U0010ffff", max_size=3)


def naive(names, chosen):
    """The definition, without any index."""
    prefix, delimiter = chosen.prefix, chosen.delimiter
    if chosen.path is not None:
        prefix, delimiter = (chosen.path.rstrip("/") + "/" if chosen.path else ""), "/"
    first, last = chosen.marker, chosen.end_marker
    low, high = (last, first) if chosen.reverse else (first, last)
    result = []
    for name in sorted(names, reverse=chosen.reverse):
        if not name.startswith(prefix) or (low and name <= low) or (high and name >= high):
            continue
        at = name.find(delimiter, len(prefix)) if delimiter else -1
        subdir = name[: at + len(delimiter)]
        if at < 0:
            entry = (name,)
        elif chosen.path is not None:
            entry = (name,) if subdir == name else None
        else:
            entry = None if subdir in (first, last) else subdir
        if chosen.path is not None and name == prefix:
            entry = None
        if entry is not None and (not result or result[-1] != entry):
            result.append(entry)
    return result[: chosen.limit]


def container(rows):
    """The tables of a container with rows (name, policy, deleted)."""
    connection = Connection(":memory:")
    connection.create_scalar_function("chexor", chexor, 3)
    listing_row.add_functions(connection)
    create_tables(connection)
    connection.executemany(
        "INSERT INTO object (name, storage_policy_index, deleted, created_at, size, content_type, etag) "
        "VALUES (?, ?, ?, '1700000000.00000', 1, 'a/b', 'e')",
        rows,
    )
    return connection


def entries(body):
    return [item.get("subdir") or (item["name"],) for item in json.loads(body)]


@settings(max_examples=150, deadline=None)
@given(
    st.sets(st.tuples(NAME, st.sampled_from((0, 0, 0, 1)), st.sampled_from((0, 0, 0, 1))), max_size=60),
    st.builds(
        Selection,
        limit=st.integers(0, 12),
        marker=MARK,
        end_marker=MARK,
        prefix=st.sampled_from(("", "a", "a/", "/", "b-")),
        delimiter=st.sampled_from(("", "/", "-", "a/", "//")),
        path=st.sampled_from((None, None, "", "a", "a/", "b")),
        reverse=st.booleans(),
        allow_reserved=st.booleans(),
    ),
)
def test_page_is_that_of_the_naive_listing(rows, chosen):
    connection = container(rows)
    shown = {name for name, policy, deleted in rows if (policy, deleted) == (0, 0)}
    if not chosen.allow_reserved:
        shown = {name for name in shown if name[0] != "\0"}
    try:
        assert entries(read_listing(connection, chosen, 0)) == naive(shown, chosen)
    finally:
        connection.close()


@settings(max_examples=100, deadline=None)
@given(
    st.lists(st.integers(1, 40), max_size=30),
    st.integers(1, 40),
    st.booleans(),
    st.sets(st.builds("{:02d}{}".format, st.integers(0, 30), st.sampled_from(("", "/", "0")))),
    st.sampled_from((None, "")),
)
def test_page_of_long_and_short_subdirectories_is_that_of_the_naive_listing(sizes, limit, is_reverse, between, path):
    """between: objects beside the subdirectories, some of them called like one."""
    names = {f"{folder:02d}/{number:02d}" for folder, size in enumerate(sizes) for number in range(size)} | between
    connection = container([(name, 0, 0) for name in names])
    chosen = Selection(limit=limit, delimiter="/", path=path, reverse=is_reverse)
    try:
        assert entries(read_listing(connection, chosen, 0)) == naive(names, chosen)
    finally:
        connection.close()
