"""A POST or DELETE gets a later timestamp if it needs one, but never after a client may have read it."""

import pytest

from objstore.core.timestamp import Timestamp
from objstore.runtime.clock import SystemClock
from tests.integration.proxy.erasure.conftest import SMALL, body_of

OLD, NEW = body_of(SMALL, 1), body_of(SMALL, 2)


def ahead(seconds):
    return {"x-timestamp": Timestamp.from_seconds(SystemClock().now().seconds + seconds).internal}


@pytest.mark.parametrize("committed", [(), (0,)], ids=str)
def test_a_delete_follows_a_prepared_version_above_a_newer_tombstone(site, committed):
    site.proxy.delete(site.path, ahead(100))
    site.interrupted_put(NEW, prepared=(0, 1, 2, 3), committed=committed, headers=ahead(200))
    assert site.proxy.delete(site.path).status in (204, 404)
    assert site.get().status == 404
