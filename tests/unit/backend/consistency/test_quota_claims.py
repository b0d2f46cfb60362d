"""backend/consistency/quota_claims.py."""

import os
from types import SimpleNamespace

import pytest

from objstore.backend.consistency import quota_claims
from objstore.backend.consistency.quota_claims import QuotaClaims
from objstore.core.quota import TOTAL_MODULUS, QuotaUsage
from objstore.core.wire.quota_claim import RECENT_S


def test_a_claim_sees_the_others_of_its_container_until_they_end():
    claims = QuotaClaims(4)
    assert claims.grant("a/c", 1, 5, 600).others == claims.grant("a/other", 2, 7, 600).others == QuotaUsage()
    assert claims.grant("a/c", 3, 1, 0).others == QuotaUsage(5, 1)
    claims.end(1, 300)
    assert claims.grant("a/c", 4, 2, 600).others == QuotaUsage(5, 1)
    claims.end(1, 0)
    assert claims.grant("a/c", 5, 3, 600).others == QuotaUsage(2, 1)


def test_a_full_row_grants_nothing_until_a_claim_ends():
    claims = QuotaClaims(2)
    assert claims.grant("a/c", 1, 1, 600) and claims.grant("a/c", 2, 2, 600)
    assert claims.grant("a/c", 3, 4, 600) is None
    claims.end(1, 0)
    assert claims.grant("a/c", 3, 4, 600).others == QuotaUsage(2, 1)


def test_a_claim_that_arrives_twice_counts_once():
    claims = QuotaClaims(4)
    assert [claims.grant("a/c", 1, 5, 600)[:2] for _ in range(2)] == [(QuotaUsage(), QuotaUsage(5, 1))] * 2


def test_claims_that_have_ended_stay_in_the_recent_sum_for_a_while(monkeypatch):
    now_s = 10 * RECENT_S - 1
    monkeypatch.setattr(quota_claims, "time", SimpleNamespace(monotonic=lambda: now_s))
    claims, recent = QuotaClaims(4), []
    for size in (1, 2, 4):
        recent.append(claims.grant("a/c", size, size, 0).recent)
        now_s += RECENT_S
    assert recent == [QuotaUsage(1, 1), QuotaUsage(3, 2), QuotaUsage(6, 2)]
    now_s += RECENT_S
    assert claims.grant("a/c", 8, 8, 0)[:3] == (QuotaUsage(), QuotaUsage(8, 1), 4 * RECENT_S)


@pytest.mark.parametrize("ended_bytes", [7, TOTAL_MODULUS - 2])
def test_the_totals_give_the_claims_that_had_not_ended_at_an_earlier_one(ended_bytes):
    claims = QuotaClaims(4)
    claims.grant("a/c", 1, ended_bytes, 0)
    claims.grant("a/c", 2, 1, 600)
    earlier = claims.grant("a/c", 3, 2, 600)
    assert [claims.end(each, 0) for each in (1, 2, 3, 4)] == [False, True, True, False]
    assert claims.grant("a/c", 4, 4, 600).since(earlier) == QuotaUsage(7, 3)
    assert QuotaClaims(4).grant("a/c", 4, 4, 600).since(earlier) is None


@pytest.mark.filterwarnings("ignore:Using fork:DeprecationWarning")
def test_workers_see_and_end_each_others_claims():
    claims = QuotaClaims(4)
    (reading, writing), (waiting, ending) = os.pipe(), os.pipe()
    if not (child := os.fork()):
        claims.grant("a/c", 1, 5, 600)
        os.write(writing, b"x")
        os.read(waiting, 1)
        os._exit(0)
    try:
        os.read(reading, 1)
        assert claims.grant("a/c", 2, 1, 0).others == QuotaUsage(5, 1)
        claims.end(1, 0)
        assert claims.grant("a/c", 3, 1, 0).others == QuotaUsage()
    finally:
        os.write(ending, b"x")
        os.waitpid(child, 0)
        for each in (reading, writing, waiting, ending):
            os.close(each)
