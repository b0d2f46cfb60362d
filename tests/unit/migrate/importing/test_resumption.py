"""An import continues after lost requests and responses, also with the journal of an earlier release."""

import sqlite3
from contextlib import closing
from pathlib import Path
from unittest.mock import Mock

import pytest

from objstore.client.copying.version import MARKER, ListedObject
from objstore.client.errors import ClientError
from objstore.client.transfer.workers import Workers
from objstore.migrate.importing.journal import ImportJournal
from objstore.migrate.importing.model import BucketPair, ObjectContent
from objstore.migrate.importing.passes import ImportPass

INTERRUPTED = {
    "beside-equal": ("a:x b:x", "theirs:x 1:x"),
    "marker": ("a:x b:-", "2:x 3:-"),
    "never-arrived": ("a:x b:x", "4:x"),
    "not-begun": ("a:x", ""),
    "replaced": ("null:y", "null:y"),
    "retried": ("a:x", "5:x"),
    "stored": ("a:x b:x c:y", "6:x 7:x"),
}
"""The versions of each key in the source and in the destination when release 0.4 left journal-0.4.sql."""


class VersionedPair(BucketPair):
    """Both buckets map a key to its versions, oldest first. They are given as `id:etag`, and `-` is a delete marker.

    faults: For each of the next writes, whether its "request" or its "response" is lost.
    """

    source_name = name = "bucket"

    def __init__(self, keys, faults=()):
        self.source, self.destination = (
            {key: [tuple(word.split(":")) for word in sides[side].split()] for key, sides in keys.items()}
            for side in (0, 1)
        )
        self.faults, self.written, self.removed = list(faults), [], []

    def restrict(self, *, has_foreign):
        return []

    def prepare(self):
        return []

    def finish(self, *, is_final, has_foreign):
        return []

    def source_versions(self, key=None):
        return listing(self.source, key)

    def destination_versions(self, key=None):
        return listing(self.destination, key)

    def has_object(self, key):
        return True

    def copy(self, version, write):
        write.announce(ObjectContent(version.etag))
        fault, copy_id = self.faults.pop(0) if self.faults else "", f"new-{len(self.written)}"
        if fault != "request":
            self.destination[version.key].append((copy_id, "-" if version.is_marker else version.etag))
            self.written.append((version.key, version.id))
        if fault:
            raise ClientError("connection reset")
        return copy_id

    def is_in_source(self, record):
        return False

    def remove(self, record):
        self.removed.append(record.destination_id)
        self.destination[record.key] = [it for it in self.destination[record.key] if it[0] != record.destination_id]


def listing(bucket, key):
    return [
        ListedObject(name, version_id, MARKER if etag == "-" else etag, 1, position, position == len(versions))
        for name, versions in bucket.items()
        for position, (version_id, etag) in reversed(list(enumerate(versions, 1)))
        if key in (None, name)
    ]


def etags(bucket):
    return {key: [etag for _, etag in versions] for key, versions in bucket.items()}


def run(pair, path):
    with closing(ImportJournal.open(path)) as journal:
        return ImportPass(journal, Workers(1, lambda: None), Mock(), lambda _: None).run([pair])


def test_an_import_that_release_0_4_interrupted_resumes_without_duplicates(tmp_path):
    with closing(sqlite3.connect(tmp_path / "state")) as connection:
        connection.executescript(Path(__file__).with_name("journal-0.4.sql").read_text())
    pair = VersionedPair(INTERRUPTED)
    assert not run(pair, tmp_path / "state").problems
    assert (pair.written, pair.removed) == ([("never-arrived", "b"), ("not-begun", "a"), ("stored", "c")], [])
    assert etags(pair.destination) == etags(pair.source)

    # The import now owns the versions that it has written, and no others.
    pair.source.clear()
    run(pair, tmp_path / "state")
    left = {key: versions for key, versions in pair.destination.items() if versions}
    assert left == {"beside-equal": [("theirs", "x")]}


@pytest.mark.parametrize("faults", ["request", "response", "request request response"])
@pytest.mark.parametrize("sides", [("a:x b:x", "1:x"), ("a:x b:- c:y d:-", "1:x 2:- 3:y")], ids=["object", "marker"])
def test_a_lost_write_is_not_mistaken_for_an_equal_version_that_was_there_before(tmp_path, sides, faults):
    pair = VersionedPair({"key": sides}, faults.split())
    assert not run(pair, tmp_path / "state").problems
    assert (len(pair.written), pair.removed) == (1, [])
    assert etags(pair.destination) == etags(pair.source)


def test_the_journal_keeps_twins_only_until_a_write_is_acknowledged_or_forgotten(tmp_path):
    version, content = ListedObject("key", "a", "x", 1, 0), ObjectContent("x")
    with closing(ImportJournal.open(tmp_path / "state")) as journal:
        announced = [journal.announce("bucket", version, content, ["1"]) for _ in range(2)]
    with closing(ImportJournal.open(tmp_path / "state")) as journal:
        assert journal.records("bucket", "key") == announced
        acknowledged = journal.update(announced[0], "2", content)
        journal.forget(announced[1])
        assert (journal.records("bucket", "key"), journal.facts("", "")) == ([acknowledged], {})
