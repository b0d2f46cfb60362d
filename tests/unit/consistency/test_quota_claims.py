"""consistency/quota_claims.py."""

import os

import pytest

from objstore.consistency.quota_claims import QuotaClaims
from objstore.core.quota import QuotaUsage


def test_a_claim_sees_the_others_of_its_container_until_they_end():
    claims = QuotaClaims(4)
    first = claims.grant("a/c", 5, 600)
    assert first.others == claims.grant("a/other", 7, 600).others == QuotaUsage()
    assert claims.grant("a/c", 1, 0).others == QuotaUsage(5, 1)
    claims.end(first.id, 300)
    assert claims.grant("a/c", 2, 600).others == QuotaUsage(5, 1)
    claims.end(first.id, 0)
    assert claims.grant("a/c", 3, 600).others == QuotaUsage(2, 1)


def test_a_full_row_grants_nothing_until_a_claim_ends():
    claims = QuotaClaims(2)
    first, _ = claims.grant("a/c", 1, 600), claims.grant("a/c", 2, 600)
    assert claims.grant("a/c", 4, 600) is None
    claims.end(first.id, 0)
    assert claims.grant("a/c", 4, 600).others == QuotaUsage(2, 1)


@pytest.mark.filterwarnings("ignore:Using fork:DeprecationWarning")
def test_workers_see_and_end_each_others_claims():
    claims = QuotaClaims(4)
    (reading, writing), (waiting, ending) = os.pipe(), os.pipe()
    if not (child := os.fork()):
        os.write(writing, b"%d" % claims.grant("a/c", 5, 600).id)
        os.read(waiting, 1)
        os._exit(0)
    try:
        claim_id = int(os.read(reading, 32))
        assert claims.grant("a/c", 1, 0).others == QuotaUsage(5, 1)
        claims.end(claim_id, 0)
        assert claims.grant("a/c", 1, 0).others == QuotaUsage()
    finally:
        os.write(ending, b"x")
        os.waitpid(child, 0)
        for each in (reading, writing, waiting, ending):
            os.close(each)
