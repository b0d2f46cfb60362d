"""A versioned bucket with a long history, whose rows are written directly into the databases of StorageNodes."""

import itertools
from contextlib import closing
from urllib.parse import urlencode

from objstore.core.entries import entry_name
from objstore.core.snapshots import KeyPins, alias_of, plain_state, snapshots_container
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import DELETED_PARAMETER, DELETED_TYPE
from objstore.storage.db.connection import connect
from objstore.storage.db.container import current
from objstore.storage.db.replication.inbound import assign_new_id
from tests.support.iam import OWNER
from tests.support.live_databases import when_unlocked
from tests.support.object_lock import versioning
from tests.support.s3_site import Reply

ACCOUNT = "AUTH_main"
FIRST_S = 1_700_000_000
"""When the oldest version of each key was written. The others follow at intervals of a second."""
_ETAG = "0" * 32
_INSERT = "INSERT INTO object (name, created_at, size, content_type, etag, deleted) VALUES (?, ?, 0, ?, ?, ?)"
_numbers = itertools.count()


def insert_rows(databases, names, rows):
    """Adds (name, timestamp, content type, etag, deleted) rows to each replica of a new container."""
    first, *others = (databases.broker(position, names=names).database for position in range(3))

    def insert(connection):
        connection.executemany(_INSERT, rows).fetchall()
        if current.may_derive(connection):
            current.derive(connection)

    first.write(insert)
    for database in others:
        database.flush()  # This builds its file.
        with (
            closing(when_unlocked(connect, first.location.current())) as source,
            closing(when_unlocked(connect, database.location.current())) as copy,
        ):
            when_unlocked(source.copy_to, copy)
            when_unlocked(assign_new_id, copy, "containers", database.location.device)


class LongHistory:
    """The keys old/0000000_o and so on, with `version_count` versions each, and the snapshot `s`.

    The newest version is a delete marker, except in every `live_every`-th key. The snapshot has the oldest version of
    those keys, which is their null version.
    """

    def __init__(self, site, databases, key_count, version_count, live_every):
        self.site, self.name = site, f"history-{next(_numbers)}"
        for target, body in (("", b""), ("?versioning", versioning("Enabled"))):
            assert site.s3(OWNER, "PUT", f"/{self.name}{target}", body).status == 200
        self.keys = [f"old/{number:07}_o" for number in range(key_count)]
        self.live = self.keys[live_every - 1 :: live_every]
        live = set(self.live)
        stamps = [Timestamp.from_seconds(FIRST_S + number) for number in range(version_count)]
        oldest, newest = stamps[0], stamps[-1]

        def version(key, at):
            kind = DELETED_TYPE + DELETED_PARAMETER if at is newest and key not in live else "a/b"
            is_null = at is oldest and at is not newest and key in live
            return key if is_null else entry_name(key, at), at.internal, kind, _ETAG, 0

        insert_rows(databases, (ACCOUNT, self.name), (version(key, at) for key in self.keys for at in reversed(stamps)))
        assert site.s3(OWNER, "PUT", f"/{self.name}?snapshots&name=s").status == 200
        pins = KeyPins(((1, plain_state(oldest.normal)),)).dump()
        records = [(f"\0{key}", newest.internal, pins, _ETAG, 0) for key in self.live if version_count > 1]
        insert_rows(databases, (ACCOUNT, snapshots_container(self.name)), records)

    def s3(self, query, *, of_snapshot=False, method="GET"):
        name = alias_of(self.name, "s") if of_snapshot else self.name
        return Reply(self.site.s3(OWNER, method, f"/{name}?{urlencode(query)}"))

    def swift(self, query):
        return self.site.swift(OWNER, "GET", f"/{self.name}", query=urlencode({"format": "json", **query}))

    def requests(self, limit=1000):
        """Returns a function for the first page of each kind of listing, by a description of it. `limit` is Swift's."""
        v2, versions, first = {"list-type": 2}, {"versions": ""}, f"{FIRST_S}.5"
        null = {"key-marker": (self.live or self.keys)[0], "version-id-marker": "null"}
        found = {"DeleteBucket": lambda: self.s3({}, method="DELETE")}
        found["ListObjectVersions after a null version"] = lambda: self.s3(versions | null)
        listings = {
            "ListObjects": self.s3,
            "ListObjectsV2": lambda query: self.s3(v2 | query),
            "ListObjectVersions": lambda query: self.s3(versions | query),
            "ListObjectsV2 of a snapshot": lambda query: self.s3(v2 | query, of_snapshot=True),
            "ListObjectsV2 of now": lambda query: self.s3(v2 | {"x-amz-objstore-at": "now"} | query),
            "ListObjectsV2 of the first state": lambda query: self.s3(v2 | {"x-amz-objstore-at": first} | query),
            "Swift": lambda query: self.swift({"limit": limit} | query),
            "Swift, versions": lambda query: self.swift({"limit": limit} | versions | query),
            "Swift, versions in reverse": lambda query: self.swift(
                {"limit": limit, "reverse": "on"} | versions | query
            ),
        }
        for (title, listing), delimiter in itertools.product(listings.items(), ("", "/", "_")):
            found[title + f", delimiter {delimiter}" * bool(delimiter)] = lambda listing=listing, delimiter=delimiter: (
                listing({"delimiter": delimiter})
            )
        for title, query in (("a snapshot", {"snapshot": "s"}), ("now", {})):
            found[f"changes since {title}"] = lambda query=query: self.swift({"at": "now", "changes": "", **query})
        return found
