"""Imports and replicas keep their times, so the writes to a deleted bucket can be later than those to its successor."""

from contextlib import closing, contextmanager

import pytest

from objstore.core.policy import ErasureScheme
from objstore.proxy.authz.original_time import ORIGINAL_TIME
from objstore.proxy.server.consistency import row_quorum
from objstore.proxy.server.handlers.object_change import ObjectChanges
from objstore.proxy.server.write.batched_write import BatchedWrite
from tests.support.moves import MoveWorld
from tests.support.object_lock import versioning
from tests.support.replicas import ReplicaBucket, site_with_own_secrets
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import StorageNodes

IMPORTED = {ORIGINAL_TIME: "1000000000"}


@pytest.fixture(scope="module", params=[None, ErasureScheme(2, 1)], ids=["replicas", "fragments"])
def nodes(request, tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), scheme=request.param) as running:
        yield running


@pytest.fixture
def moves(nodes):
    with closing(MoveWorld(nodes)) as world:
        yield world


@contextmanager
def without_rows(nodes, monkeypatch):
    """Makes the writes of the key `k` fail after their objects are stored."""
    with monkeypatch.context() as patch:
        patch.setattr(nodes, "refuses", lambda kind, _, environ: kind == "container" and "/k" in environ["PATH_INFO"])
        patch.setattr(BatchedWrite, "row_channels", lambda _: {})
        patch.setattr(row_quorum, "_PAUSES_S", ())
        yield


def replace_bucket(s3, bucket, policy="gold", *, is_versioned=False):
    assert s3("DELETE", bucket).status == 204
    assert s3.swift.put(f"/v1/AUTH_a/{bucket}", {"x-storage-policy": policy}).status == 201
    if is_versioned:
        assert s3("PUT", bucket, query={"versioning": ""}, body=versioning("Enabled")).status == 200


def imported(s3, bucket, body):
    return s3.swift.put(f"/v1/AUTH_a/{bucket}/k", IMPORTED, body=body).status


def shown(s3, bucket):
    found = s3("GET", bucket, "k")
    return found.body if found.status == 200 else found.status, s3("GET", bucket).texts("Key")


def overtake_by_import(s3, bucket, monkeypatch, policy):
    execute = ObjectChanges.execute

    def overtaken(*arguments):
        monkeypatch.undo()
        replace_bucket(s3, bucket, policy)
        assert imported(s3, bucket, b"new") == 201
        return execute(*arguments)

    monkeypatch.setattr(ObjectChanges, "execute", overtaken)


@pytest.mark.parametrize("policy", ["gold", "silver"])
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_a_write_to_a_deleted_bucket_leaves_an_older_import_in_the_new_one(nodes, monkeypatch, method, policy):
    s3 = S3Site(nodes.proxy())
    overtake_by_import(s3, bucket := s3.bucket(), monkeypatch, policy)
    status = s3(method, bucket, "k", body=b"late" * (method == "PUT")).status
    assert shown(s3, bucket) == (b"new", ["k"])
    assert status == 503 or method == "DELETE"


def test_a_move_keeps_an_import_that_the_deleted_bucket_has_deleted_in_that_policy(moves):
    s3 = moves.s3
    bucket = s3.bucket()
    assert (s3("PUT", bucket, "k", body=b"old").status, s3("DELETE", bucket, "k").status) == (200, 204)
    replace_bucket(s3, bucket, "silver")
    assert imported(s3, bucket, b"new") == 201
    moves.move(bucket, "gold")
    assert shown(s3, bucket) == (b"new", ["k"])


def test_a_move_keeps_an_import_that_is_older_than_a_failed_put_in_that_policy(nodes, moves, monkeypatch):
    s3 = moves.s3
    bucket = s3.bucket()
    with without_rows(nodes, monkeypatch):
        assert s3("PUT", bucket, "k", body=b"failed").status == 503
    replace_bucket(s3, bucket, "silver")
    assert imported(s3, bucket, b"new") == 201
    moves.move(bucket, "gold")
    assert shown(s3, bucket) == (b"new", ["k"])


def test_a_move_does_not_take_a_rollback_for_the_deletion_of_an_import(moves, monkeypatch):
    s3 = moves.s3
    overtake_by_import(s3, bucket := s3.bucket(), monkeypatch, "silver")
    assert s3("PUT", bucket, "k", body=b"late").status == 503
    moves.start(bucket, "gold")
    for _ in range(3):
        moves.run()
    assert moves.holders(bucket, "k")


@pytest.mark.parametrize("is_versioned", [False, True], ids=["plain", "versioned"])
def test_a_failed_import_stays_out_of_the_next_bucket_and_can_be_repeated(nodes, monkeypatch, is_versioned):
    s3 = S3Site(nodes.proxy())
    replace_bucket(s3, bucket := s3.bucket(), is_versioned=is_versioned)
    with without_rows(nodes, monkeypatch):
        assert imported(s3, bucket, b"failed") == 503
    replace_bucket(s3, bucket, is_versioned=is_versioned)
    assert shown(s3, bucket) == (404, [])
    assert (imported(s3, bucket, b"new"), shown(s3, bucket)) == (201, (b"new", ["k"]))


@pytest.mark.parametrize("status", ["", "Suspended"])
def test_a_failed_put_with_a_timestamp_can_be_repeated_in_the_next_bucket(nodes, monkeypatch, status):
    s3, dated = S3Site(nodes.proxy()), {"X-Timestamp": "1000000000.00000"}
    path = f"/v1/AUTH_a/{(bucket := s3.bucket())}/k"
    with without_rows(nodes, monkeypatch):
        assert s3.swift.put(path, dated, body=b"body").status == 503
    replace_bucket(s3, bucket)
    assert not status or s3("PUT", bucket, query={"versioning": ""}, body=versioning(status)).status == 200
    assert shown(s3, bucket) == (404, [])
    assert (s3.swift.put(path, dated, body=b"body").status, shown(s3, bucket)) == (201, (b"body", ["k"]))


def replace_target(target, mode):
    target.done("DELETE", key="")
    target.done("PUT", key="")
    if mode:
        target.set_versioning(mode)


@pytest.mark.parametrize("mode", ["", "Enabled", "Suspended"])
def test_a_failed_replica_stays_out_of_the_next_bucket_and_can_be_repeated(nodes, monkeypatch, mode):
    site = site_with_own_secrets(nodes.proxy())
    source, target = ReplicaBucket(site, mode), ReplicaBucket(site, mode)
    version = source.put(b"body")
    with without_rows(nodes, monkeypatch):
        assert target.take(source, version) != ["applied"]
    replace_target(target, mode)
    assert target.history() == ([], None)
    assert (target.take(source, version), target.history()) == (["applied"], source.history())


@pytest.mark.parametrize("mode", ["", "Enabled", "Suspended"])
def test_the_rollback_of_a_replica_is_no_deletion_of_its_version(nodes, monkeypatch, mode):
    site, execute = site_with_own_secrets(nodes.proxy()), ObjectChanges.execute
    source, target = ReplicaBucket(site, mode), ReplicaBucket(site, mode)
    version = source.put(b"body")

    def overtaken(*arguments):
        monkeypatch.undo()
        replace_target(target, mode)
        return execute(*arguments)

    monkeypatch.setattr(ObjectChanges, "execute", overtaken)
    assert target.take(source, version) != ["applied"]
    assert target.source.version("k", version.id) is None
    assert (target.take(source, version), target.content()) == (["applied"], b"body")
    assert target.source.version("k", version.id).time == version.time
