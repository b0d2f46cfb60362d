"""core/wire/container_change.py."""

from objstore.core.wire.container_change import POLICY_DEFAULT, policy
from objstore.core.wire.request import POLICY_INDEX


def test_a_container_that_is_there_keeps_its_policy_unless_its_owner_wants_another():
    assert policy(2, default=1) == ("X-Backend-Storage-Policy-Index", "2")
    assert policy(0, default=1)[0].lower() == POLICY_INDEX
    assert policy(None, default=1) == ("X-Backend-Storage-Policy-Default", "1")
    assert policy(None, default=1)[0].lower() == POLICY_DEFAULT
