"""The decisions of a pass, with stores that are dictionaries."""

from contextlib import closing
from unittest.mock import Mock

import pytest

from objstore.client.copying.errors import NotCopyable
from objstore.client.copying.version import ListedObject
from objstore.client.errors import ClientError
from objstore.client.transfer.workers import Workers
from objstore.migrate.importing.journal import ImportJournal
from objstore.migrate.importing.model import BucketPair, MissingDependency, ObjectContent
from objstore.migrate.importing.passes import ImportPass


class MemoryPair(BucketPair):
    """Both buckets map a key to its ETag. after_write() runs when the destination has stored an object."""

    source_name = name = "bucket"

    def __init__(self, count):
        self.source, self.destination = {f"key-{number}": "etag" for number in range(count)}, {}
        self.writes, self.finals = [], []
        self.after_write = lambda key: None

    def restrict(self, *, has_foreign):
        return []

    def prepare(self):
        return []

    def finish(self, *, is_final, has_foreign):
        self.finals.append(is_final)
        return []

    def source_versions(self, key=None):
        return self._listing(self.source, key)

    def destination_versions(self, key=None):
        return self._listing(self.destination, key)

    def _listing(self, bucket, key):
        return [ListedObject(name, "null", etag, 1, 0) for name, etag in dict(bucket).items() if key in (None, name)]

    def copy(self, version, write):
        write.announce(ObjectContent(version.etag))
        self.destination[version.key] = version.etag
        self.writes.append(version.key)
        self.after_write(version.key)
        return "null"

    def refresh(self, version, record, save):
        pass


@pytest.fixture
def run(tmp_path):
    """Runs a pass, and returns its counts and the reasons of its problems."""

    def run(pair, **options):
        observer = Mock()
        with closing(ImportJournal.open(tmp_path / "state")) as journal:
            counts = ImportPass(journal, Workers(2, lambda: None), observer, lambda _: None, **options).run([pair])
        return counts, [call.args[0].reason for call in observer.problem.call_args_list]

    return run


def fail(*_):
    raise ClientError("connection reset")


def test_a_write_whose_response_is_lost_is_not_repeated(run):
    pair = MemoryPair(3)
    pair.after_write = fail
    assert run(pair)[1] == []
    assert sorted(pair.writes) == ["key-0", "key-1", "key-2"]


def test_a_pass_gives_up_on_a_store_that_is_down(run):
    pair = MemoryPair(200)
    pair.copy = fail
    counts, reasons = run(pair, is_final=True)
    assert counts.failed < 50 and "the rest was skipped" in reasons[-1]
    assert pair.finals == []


def test_a_failure_counts_once_although_its_bucket_is_visited_again(run):
    pair = MemoryPair(3)
    copy = pair.copy

    def refuse_two(version, write):
        if errors := {"key-0": NotCopyable, "key-1": MissingDependency}.get(version.key):
            raise errors(version.key)
        return copy(version, write)

    pair.copy = refuse_two
    counts, reasons = run(pair)
    assert (counts.copied, counts.failed, counts.problems, sorted(reasons)) == (1, 2, 2, ["key-0", "key-1"])


def test_the_final_pass_does_not_end_the_import_while_the_source_changes(run):
    pair = MemoryPair(1)
    pair.after_write = lambda key: pair.source.update({key: pair.source[key] + "+"})
    assert "still changing" in run(pair, is_final=True)[1][0]
    pair.after_write = lambda key: None
    assert run(pair, is_final=True)[1] == []
    assert pair.finals == [False, True] and pair.destination == pair.source


def test_a_second_source_bucket_cannot_delete_the_copies_of_the_first(run):
    pair = MemoryPair(1)
    run(pair)
    pair.source_name, pair.source = "other", {}
    assert run(pair)[1] == ["this bucket is the copy of bucket; choose another name for other"]
