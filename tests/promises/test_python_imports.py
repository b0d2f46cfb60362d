"""The classes of `objstore import` work as a program for release 0.3 uses them. Above all, a dry run writes nothing."""

import hashlib
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from types import SimpleNamespace

import pytest

from objstore.admin.importing import model
from objstore.admin.importing.journal import ImportJournal
from objstore.admin.importing.keys import KeyImport
from objstore.admin.importing.passes import ImportPass
from objstore.admin.importing.plan import plan_key
from objstore.admin.importing.s3.bucket import S3BucketFacts, S3BucketSettings
from objstore.admin.importing.s3.pair import S3BucketPair
from objstore.admin.importing.swift import SwiftContainerPair
from objstore.client.account import Account
from objstore.client.connections import Connections, TlsTrust
from objstore.client.exchange import StreamingResponse
from objstore.client.login import PasswordV1
from objstore.client.s3 import S3Client, S3Credentials
from objstore.client.session import Session
from objstore.client.transfer.workers import Workers
from objstore.copying.bodies import RelayedBody, md5_of
from tests.support.cluster import Cluster

pytestmark = pytest.mark.filterwarnings("ignore:.* is deprecated; use :DeprecationWarning")


class ReleasedPair:
    """A BucketPair of release 0.3. Both buckets map a key to its ETag."""

    source_name = name = "bucket"

    def __init__(self):
        self.source, self.destination, self.calls = {"a": "1", "b": "2"}, {}, []

    def prepare(self, *, is_dry):
        self.calls.append(f"prepare {is_dry}")
        return []

    def finish(self, *, is_final, has_foreign):
        self.calls.append("finish")
        return []

    def source_versions(self, key=None):
        return [
            model.ListedObject(name, "null", etag, 1, 0) for name, etag in self.source.items() if key in (None, name)
        ]

    def destination_versions(self, key=None):
        return [each for each in self.source_versions(key) if each.key in self.destination]

    def copy(self, version, write):
        if version.etag == "refused":
            raise model.NotImportable("it is refused")
        write.announce(model.ObjectContent(version.etag))
        self.destination[version.key] = version.etag
        return "null"

    def refresh(self, version, record, save):
        pass


@pytest.fixture
def journal(tmp_path):
    with closing(ImportJournal.open(tmp_path / "state")) as opened:
        yield opened


def run(journal, pair, **options):
    problems = []
    observer = SimpleNamespace(problem=problems.append)
    vars(observer).update(dict.fromkeys(("listing", "copying", "bucket_done"), lambda *_, **__: None))
    counts = ImportPass(journal, Workers(2, lambda: None), observer, lambda _: None, **options).run([pair])
    return counts.copied, [each.reason for each in problems]


def test_a_pass_runs_a_pair_that_was_written_for_release_0_3(journal):
    pair = ReleasedPair()
    assert run(journal, pair, is_dry=True) == (2, [])
    assert (pair.destination, pair.calls, journal.records("bucket", "a")) == ({}, ["prepare True"], [])
    pair.source["c"] = "refused"
    assert run(journal, pair) == (2, ["it is refused"])
    assert (pair.destination, pair.calls[1:]) == ({"a": "1", "b": "2"}, ["prepare False", "finish"])
    assert not model.is_transient(model.NotImportable())


def test_one_key_is_imported(journal):
    pair = ReleasedPair()
    KeyImport(pair, journal, "a", rechecks=False).run(plan_key(pair.source_versions("a"), [], []), lambda _: None)
    assert pair.destination == {"a": "1"}


def test_the_facts_of_a_bucket_begin_with_whether_it_exists():
    facts = S3BucketFacts(True, False, True, "owner")
    assert (facts.exists, facts.is_source_versioned, facts.is_versioned, facts.owner) == (True, False, True, "owner")
    assert [S3BucketFacts(exists=True).exists, S3BucketFacts(exists=False).exists] == [True, False]


@pytest.fixture(scope="module")
def stores(tmp_path_factory):
    """The S3 clients of two accounts."""
    cluster = Cluster(tmp_path_factory.mktemp("imports") / "cluster", nodes=1, replicas=1).init()
    for name in ("old", "new"):
        cluster.add_user(f"{name}:{name}", name, ".admin")
    with ExitStack() as stack:
        stack.callback(cluster.close)
        cluster.start("--no-daemons")
        sessions = {it: Session(PasswordV1(cluster.auth_url, f"{it}:{it}", it)) for it in ("old", "new")}
        yield [
            S3Client(Account(stack.enter_context(closing(session))), [S3Credentials(f"{it}:{it}", it)])
            for it, session in sessions.items()
        ]


@pytest.mark.cluster
@pytest.mark.parametrize("api", ["s3", "swift"])
def test_a_dry_run_leaves_the_destination_and_the_journal_alone(stores, journal, api):
    (old, new), name, workers = stores, f"over-{api}", Workers(2, lambda: None)
    old.account.put(f"/{name}")
    old.account.put(f"/{name}/key", b"hello")
    copy = f"{name}-copy" if api == "s3" else name
    if api == "s3":
        pair = S3BucketPair(old, new, (name, copy), journal, workers, keeps_times=True)
        assert not S3BucketSettings(old, new, name, copy, journal).prepare([], is_dry=True).exists
    else:
        pair = SwiftContainerPair(old.account, new.account, name, journal, workers, keeps_times=True)
    assert pair.prepare(is_dry=True) == []
    assert ([each.key for each in pair.source_versions()], list(pair.destination_versions())) == (["key"], [])
    assert run(journal, pair, is_dry=True) == (1, [])
    assert (new.account.head(f"/{copy}"), journal.records(copy, "key")) == (None, [])
    assert pair.prepare(is_dry=False) == [] and new.account.head(f"/{copy}") is not None
    assert run(journal, pair) == (1, []) and run(journal, pair) == (0, [])
    assert new.account.get(f"/{copy}/key").body == b"hello"


@pytest.mark.cluster
def test_a_response_is_constructed_relayed_and_hashed(stores):
    account, sizes = stores[0].account, []
    account.put("/bodies")
    account.put("/bodies/source", b"hello")
    with account.reading("/bodies/source", {}) as response:
        assert isinstance(response, StreamingResponse)
        account.put("/bodies/copy", RelayedBody(response, sizes.append))
    with account.reading("/bodies/copy", {}) as response:
        assert (md5_of(response), sizes) == (hashlib.md5(b"hello").hexdigest(), [5])
    connection = HTTPConnection(account.session.storage_url.split("/")[2])
    connection.request("GET", "/healthcheck")
    with closing(StreamingResponse(connection, Connections(TlsTrust()), is_last=True)) as response:
        response.load()
    assert (response.status, response.body) == (200, b"OK")
