"""proxy/s3/auth/unstated_hash.py: the bounds on bodies whose sender is not verified yet."""

import hashlib

import pytest

from objstore.http.wsgi.subrequest import IteratorInput
from objstore.proxy.s3.auth import unstated_hash
from objstore.proxy.s3.auth.unstated_hash import UnverifiedBodies
from objstore.proxy.s3.protocol.errors import S3Error

MIB = bytes(1 << 20)


def chunked(pieces):
    return {"HTTP_TRANSFER_ENCODING": "chunked", "wsgi.input": IteratorInput(pieces)}


def test_an_endless_body_is_refused():
    with pytest.raises(S3Error, match="larger than 16 MiB"):
        UnverifiedBodies().sha256(chunked(iter(lambda: MIB, None)))


def test_concurrent_bodies_share_one_bound_and_release_it():
    bodies = UnverifiedBodies()

    def overlapping(count):
        yield from [MIB] * (unstated_hash.BODY_BYTES_MAX >> 20)
        if count > 1:
            bodies.sha256(chunked(overlapping(count - 1)))

    with pytest.raises(S3Error, match="SlowDown"):
        bodies.sha256(chunked(overlapping(5)))
    assert bodies.sha256(chunked(overlapping(4))) == hashlib.sha256(MIB * 16).hexdigest()
