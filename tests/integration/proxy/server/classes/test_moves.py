"""The body of an object that is replaced or deleted while its bucket moves is freed without waiting for the sweep."""

from base64 import b64encode
from contextlib import closing
from hashlib import md5

import pytest

from objstore.http.wsgi.environ import BEFORE_COMMIT
from tests.support.moves import ACCOUNT, MoveWorld
from tests.support.storage_classes import COLD


@pytest.fixture
def moves(nodes):
    with closing(MoveWorld(nodes)) as moves:
        yield moves


@pytest.fixture
def bucket(moves):
    """A bucket that is moving, and whose object has a storage class and has not been converted."""
    bucket = moves.s3.bucket()
    assert moves.s3("PUT", bucket, "k", body=b"old", headers=COLD).status == 200
    moves.start(bucket, "silver")
    moves.advance(bucket)
    return bucket


@pytest.mark.long
@pytest.mark.parametrize("is_converted", [False, True])
def test_an_overwrite_frees_the_old_body(world, moves, bucket, is_converted):
    if is_converted:
        moves.convert(bucket, "k")
    assert world.bodies(bucket) == [("COLD", 3)]
    assert moves.s3("PUT", bucket, "k", body=b"newer", headers=COLD).status == 200
    assert (world.bodies(bucket), moves.s3("GET", bucket, "k").body) == ([("COLD", 5)], b"newer")
    assert (moves.s3("DELETE", bucket, "k").status, world.bodies(bucket)) == (204, [])


def test_a_refused_overwrite_leaves_the_old_object(world, moves, bucket):
    wrong = COLD | {"content-md5": b64encode(md5(b"other").digest()).decode()}
    assert moves.s3("PUT", bucket, "k", body=b"newer", headers=wrong).status == 400
    assert (moves.s3("GET", bucket, "k").body, world.bodies(bucket)) == (b"old", [("COLD", 3)])


@pytest.mark.long
def test_an_upload_that_outlasts_the_conversion_frees_the_body_of_the_copy(world, moves):
    bucket, steps = moves.s3.bucket(), [1]
    assert moves.s3("PUT", bucket, "k", body=b"old", headers=COLD).status == 200

    def convert():
        if steps and steps.pop():
            moves.start(bucket, "silver")
            moves.advance(bucket)
            moves.convert(bucket, "k")

    assert moves.proxy.put(f"/v1/{ACCOUNT}/{bucket}/k", body=b"newer", environ={BEFORE_COMMIT: convert}).status == 201
    assert (world.bodies(bucket), moves.s3("GET", bucket, "k").body) == ([], b"newer")


@pytest.mark.sampled
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_the_mover_frees_the_body_if_the_proxy_stopped_after_its_write(world, moves, bucket, method):
    target = {"x-backend-storage-policy-index": str(moves.record(bucket).target)}
    assert moves.proxy.request(method, f"/v1/{ACCOUNT}/{bucket}/k", target).status in (201, 404)
    assert world.bodies(bucket) == [("COLD", 3)]
    moves.convert(bucket, "k")
    assert world.bodies(bucket) == []
