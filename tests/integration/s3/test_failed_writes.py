"""A version or delete marker that a failed write has left does not end the time in which its predecessor was current.

The daemons' clocks only run ahead, so each test writes the old versions with their original times.
"""

import time

import pytest

from tests.integration.s3.test_earlier_states import body_at
from tests.integration.s3.test_restored_by_id import REPLACEMENTS, Key, world  # noqa: F401
from tests.support.lifecycle import DAY_S, noncurrent, rule
from tests.support.object_filters import fails

pytestmark = pytest.mark.swift_format


def fail(key, method, days=0.0):
    """Sends a write that stores its version or delete marker, and gets 503 for the change of the key itself."""
    original = {"x-amz-objstore-modified": f"{time.time() - days * DAY_S:.5f}"} if days else {}
    key.swift.faults.append(fails(method, f"/AUTH_a/{key.bucket}/k"))
    assert key.s3(method, key.bucket, "k", body=b"failed" * (method == "PUT"), headers=original).status == 503
    key.swift.faults.clear()
    assert key.s3("GET", key.bucket, "k").body == b"bad"


@pytest.mark.long_except("delete", "put", "suspended put")
@pytest.mark.parametrize("replacement", [name for name in REPLACEMENTS if name != "restore"])
def test_the_predecessor_has_its_whole_period_and_undo_returns_it(world, replacement):  # noqa: F811
    key = Key(world, rule(noncurrent(7)))
    fail(key, "PUT", days=6)
    assert REPLACEMENTS[replacement](key).status < 300

    assert b"bad" in key.bodies_after(6)
    assert key.changes("now", "trash") == [b"bad"]
    assert body_at(world.s3, key.bucket, "k", f"{time.time() - DAY_S:.5f}") == b"bad"


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_it_stays_in_the_trash_after_several_failed_writes(world, method):  # noqa: F811
    key = Key(world, trash_days=7)
    fail(key, method, days=6)
    fail(key, method, days=5)
    fail(key, "PUT")
    fail(key, method)
    world.s3("DELETE", key.bucket, "k")
    assert (key.bodies_after(6).count(b"bad"), key.bodies_after(9)) == (1, [])


def test_a_write_that_is_repeated_soon_copies_nothing(world):  # noqa: F811
    key = Key(world, trash_days=7)
    fail(key, "PUT")
    world.put(key.bucket, "k", b"new")
    assert key.bodies() == [b"new", b"failed", b"bad", b"good"]


def test_an_import_copies_nothing(world):  # noqa: F811
    key = Key(world, trash_days=7)
    fail(key, "PUT", days=6)
    key.put_in_the_past(b"imported", 5)
    assert key.bodies() == [b"imported", b"failed", b"bad", b"good"]
