"""The header that reports the remaining time of leases."""

import pytest

from objstore.core.wire.consistency.lease import LEASE_S, leased, seconds_leased


@pytest.mark.parametrize("left_s", [0, 0.0004, 0.25, 0.7494, 0.9996, LEASE_S])
def test_a_change_never_waits_less_than_the_leases_last(left_s):
    assert left_s <= seconds_leased(leased(left_s)) <= left_s + 0.001
