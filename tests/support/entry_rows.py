"""Builders for the rows of entries, and a naive model of the listings that they give."""

import json

from objstore.core.entries import HIDDEN_PARAMETER, entry_id, entry_name, is_shown, key_of, null_position
from objstore.core.listing import Selection
from objstore.core.replicas import postponed_tombstone
from objstore.core.timestamp import Timestamp, decode, encode
from objstore.core.version_names import DELETED_PARAMETER, DELETED_TYPE
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import listing_row
from objstore.storage.db.connection import chexor
from objstore.storage.db.container.listing import read_listing
from objstore.storage.db.container.stat_changes import initialize
from objstore.storage.db.merge import merge_objects
from objstore.storage.db.rows import merge_object_rows
from tests.support.databases import NOW, row, time_of

MARKER_TYPE = DELETED_TYPE + DELETED_PARAMETER


def version(key, at, size=1, policy=0):
    return row(entry_name(key, time_of(at)), at, size, policy=policy, etag=f"e{at}")


def marker(key, at):
    return version(key, at, 0)._replace(content_type=MARKER_TYPE)


def removal(entry, at=100.0):
    return row(entry.name, at, deleted=1, policy=entry.storage_policy_index)


def hidden(entry, at=50.0):
    """The row after a POST that hides the entry."""
    times = encode(decode(entry.created_at)[0], time_of(at), time_of(at))
    return entry._replace(created_at=times, content_type=entry.content_type + HIDDEN_PARAMETER)


def database(*rows, account="AUTH_a", container="c"):
    """Returns a connection to a container's database in memory."""
    connection = Connection(":memory:")
    connection.create_scalar_function("chexor", chexor, 3)
    listing_row.add_functions(connection)
    initialize(connection, account, container, NOW, NOW, 0, "id", {})
    merge_object_rows(connection, rows)
    return connection


def listed(connection, policy=0, **query):
    return json.loads(read_listing(connection, Selection(**{"limit": 1000, **query}), policy))


def random_key(rng, most=3):
    return "".join(rng.choices("ab/é\x01", weights=(6, 6, 6, 1, 1), k=rng.randint(1, most)))


def random_rows(rng, count):
    """Returns rows in any order. Positions often tie, and equal timestamps mean equal content."""
    keys, rows = [random_key(rng) for _ in range(1 + count // 4)], []
    for _ in range(count):
        key, at = rng.choice(keys), rng.randint(1, 6)
        if rng.random() < 0.7:
            entry = marker(key, at) if at % 3 == 0 else version(key, at, size=at)
        else:
            # A replica from another cluster is stored later than its position.
            stamp = rng.choice([time_of(at), Timestamp(time_of(at).ticks, 7), postponed_tombstone(NOW, time_of(at))])
            content_type = MARKER_TYPE + HIDDEN_PARAMETER if at == 4 else "a/b"
            entry = row(key, size=at)._replace(created_at=stamp.short, content_type=content_type)
        rows.append(entry)
        if rng.random() < 0.3:
            rows.append(removal(entry, at + 0.5))
        elif rng.random() < 0.15 and entry.name != key:
            rows.append(hidden(entry))
    rng.shuffle(rows)
    return rows


def random_selection(rng, names):
    def bound():
        return rng.choice([random_key(rng), *names, key_of(rng.choice(names)) + "\0:"])

    choices = {
        "marker": (0.4, bound()),
        "end_marker": (0.25, bound()),
        "prefix": (0.3, random_key(rng, 2)),
        "delimiter": (0.5, rng.choice(["/", "/", "b", "9", "."])),
        "reverse": (0.4, True),
        "allow_reserved": (0.5, True),
        "has_write_times": (0.3, True),
        "is_of_versions": (0.4, True),
    }
    chosen = {key: value for key, (chance, value) in choices.items() if rng.random() < chance}
    path = rng.choice(["", "a", "b/"]) if "is_of_versions" not in chosen and rng.random() < 0.15 else None
    return Selection(rng.choice([0, 1, 2, 3, 7, 1000]), path=path, **chosen)


def live_rows(rows):
    return [each for each in merge_objects(rows).values() if not each.deleted]


def shown_rows(rows):
    """Returns the shown current row of each key."""
    in_order = sorted(live_rows(rows), key=lambda each: (entry_id(each.name) or _position(each), "\0" in each.name))
    latest = {key_of(each.name): each for each in in_order}
    return {key: each for key, each in latest.items() if is_shown(each.content_type)}


def expected_page(rows, selection):
    """The definition of both listings, without any index."""
    named = {each.name: each for each in live_rows(rows)} if selection.is_of_versions else shown_rows(rows)
    (prefix, delimiter), markers, page = selection.scope, (selection.marker, selection.end_marker), []
    low, high = markers[::-1] if selection.reverse else markers
    for name in sorted(named, reverse=selection.reverse):
        if not name.startswith(prefix) or name <= low or (high and name >= high):
            continue
        at = key_of(name).find(delimiter, len(prefix)) if delimiter else -1
        subdir = name[: at + len(delimiter)] if at >= 0 else ""
        if selection.path is not None:
            page += [_item(name, named[name], selection)] if subdir in ("", name) and name != prefix else []
        elif not subdir:
            page.append(_item(name, named[name], selection))
        elif subdir not in markers and {"subdir": subdir} not in page:
            page.append({"subdir": subdir})
    return page[: selection.limit]


def _item(name, stored, selection):
    item = listing_row.item_of(stored, has_write_time=selection.has_write_times) | {"name": name}
    if name != stored.name:
        item["version_id"] = entry_id(stored.name)
        if selection.has_write_times:
            item["last_modified"] = Timestamp.parse(item["version_id"]).isoformat
    elif selection.is_of_versions and "\0" not in name:
        item["position"] = _position(stored)
    return item


def _position(stored):
    return null_position(decode(stored.created_at)[0]).normal
