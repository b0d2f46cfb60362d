"""A version that Swift's PUT ?version-id has made current again counts as current from then until it is replaced.

The daemons' clocks only run ahead, so each test writes the old versions with their original times.
"""

import json
import time

import pytest

from tests.integration.proxy.s3.test_earlier_states import body_at, now
from tests.support.lifecycle import DAY_S, LifecycleWorld, noncurrent, rule
from tests.support.s3_uploads import Upload

ACCOUNT = "/v1/AUTH_a"


@pytest.fixture(scope="module")
def world(nodes):
    return LifecycleWorld(nodes)


class Key:
    """The key `k` had the body `good` 20 days ago, and has had `bad` since."""

    def __init__(self, world, *rules, trash_days=0):
        self.world, self.s3, self.swift = world, world.s3, world.s3.swift
        self.bucket = world.bucket(*rules, versioning=None if trash_days else "Enabled")
        self.path = f"{ACCOUNT}/{self.bucket}/k"
        if trash_days:
            assert self.swift.post(f"{ACCOUNT}/{self.bucket}", {"x-versions-trash-days": str(trash_days)}).status == 204
        self.good, self.bad = self.put_in_the_past(b"good", 20), self.put_in_the_past(b"bad", 19)

    def put_in_the_past(self, body, days):
        original = {"x-amz-objstore-modified": f"{time.time() - days * DAY_S:.5f}"}
        return self.s3("PUT", self.bucket, "k", body=body, headers=original).headers["x-amz-version-id"]

    def make_current(self, version, headers=()):
        reply = self.swift.put(self.path, dict(headers), query=f"version-id={version}")
        assert (reply.status, reply.headers["x-object-version-id"] == version) == (201, False)

    def bodies(self):
        versions = [each for each in self.world.versions(self.bucket) if each != "marker"]
        return [self.s3("GET", self.bucket, "k", query={"versionId": each}).body for each in versions]

    def bodies_after(self, days):
        assert not self.world.run(self.bucket, days)["failures"]
        return self.bodies()

    def changes(self, at, kind=""):
        """Returns the bodies that a restore would bring back."""
        rows = json.loads(self.swift.get(f"{ACCOUNT}/{self.bucket}", query=f"format=json&at={at}&changes={kind}").body)
        return [self.swift.get(self.path, query=f"version-id={row['version_id']}").body for row in rows]


def suspended(replace):
    def run(key):
        key.world.set_versioning(key.bucket, "Suspended")
        return replace(key)

    return run


def expire(key):
    assert key.swift.post(key.path, {"x-delete-after": "3600"}).status == 202
    # Like the expirer, this request does not pass the filters.
    return key.world.proxy.delete(key.path)


REPLACEMENTS = {
    "delete": lambda key: key.s3("DELETE", key.bucket, "k"),
    "put": lambda key: key.s3("PUT", key.bucket, "k", body=b"new"),
    "Swift's delete of the name": lambda key: key.swift.delete(key.path, query="version-id=null"),
    "restore": lambda key: key.swift.put(key.path, query=f"version-id={key.bad}&restore"),
    "expiry": expire,
    "suspended put": suspended(lambda key: key.s3("PUT", key.bucket, "k", body=b"new")),
    "suspended delete": suspended(lambda key: key.s3("DELETE", key.bucket, "k")),
    "suspended Swift delete": suspended(lambda key: key.swift.delete(key.path)),
}


@pytest.mark.sampled
@pytest.mark.parametrize("replacement", REPLACEMENTS)
def test_its_age_counts_from_its_replacement_and_undo_returns_it(world, replacement):
    key = Key(world, rule(noncurrent(7)))
    key.make_current(key.good)
    while_current = now()
    assert REPLACEMENTS[replacement](key).status < 300

    assert b"good" in key.bodies_after(6)
    assert (key.changes("now", "trash"), body_at(world.s3, key.bucket, "k", while_current)) == ([b"good"], b"good")
    assert key.changes(while_current) == [b"good"]


def test_it_stays_in_the_trash_for_the_whole_period(world):
    key = Key(world, trash_days=7)
    key.make_current(key.good)
    world.s3("DELETE", key.bucket, "k")
    assert (key.bodies_after(6), key.bodies_after(9)) == ([b"good", b"bad"], [])


def test_it_is_the_newest_of_the_noncurrent_versions_that_a_rule_keeps(world):
    key = Key(world, rule(noncurrent(1, kept=1)))
    key.make_current(key.good)
    world.put(key.bucket, "k", b"new")
    assert key.bodies_after(3) == [b"new", b"good"]


def test_it_comes_back_when_the_delete_marker_is_removed(world):
    key = Key(world)
    key.make_current(key.good)
    marker = world.s3("DELETE", key.bucket, "k").headers["x-amz-version-id"]
    world.s3("DELETE", key.bucket, "k", query={"versionId": marker})
    assert world.s3("GET", key.bucket, "k").body == b"good"


@pytest.mark.parametrize("headers", [{}, {"x-delete-after": "3600"}], ids=["lasting", "expiring"])
def test_earlier_states_show_it_while_it_is_current(world, headers):
    key, before = Key(world), now()
    key.make_current(key.good, headers)
    assert [body_at(world.s3, key.bucket, "k", at) for at in (before, "now")] == [b"bad", b"good"]
    assert (key.changes("now"), key.changes(before), key.changes("now", "trash")) == ([], [b"bad"], [b"bad"])


def test_it_outlasts_an_expiry_time_that_came_with_it(world):
    key = Key(world, rule(noncurrent(7)))
    key.make_current(key.good, {"x-delete-after": "3600"})
    world.proxy.delete(key.path)
    assert key.bodies_after(6)[0] == b"good" and key.changes("now", "trash") == [b"good"]


def test_earlier_states_find_it_in_a_long_history(world, monkeypatch):
    monkeypatch.setattr("objstore.proxy.object_layer.entries.history._FEW_ROWS", 2)
    key = Key(world)
    for _ in range(3):
        world.put(key.bucket, "k")
    key.make_current(key.good)
    assert (body_at(world.s3, key.bucket, "k", "now"), key.changes("now")) == (b"good", [])


def test_each_of_several_such_restores_has_its_period(world):
    key, times = Key(world), []
    for version in (key.good, key.bad, key.good):
        key.make_current(version)
        times.append(now())
    world.s3("DELETE", key.bucket, "k")
    assert [body_at(world.s3, key.bucket, "k", at) for at in times] == [b"good", b"bad", b"good"]


def test_a_multipart_object_keeps_its_parts_when_the_original_version_is_removed(world):
    key = Key(world)
    upload = Upload(world.s3, key.bucket, "k")
    upload.put(1, b"in parts")
    original = upload.complete().headers["x-amz-version-id"]
    world.put(key.bucket, "k")
    key.make_current(original)
    world.s3("DELETE", key.bucket, "k")
    world.s3("DELETE", key.bucket, "k", query={"versionId": original})
    assert key.changes("now", "trash") == [b"in parts"]


def test_a_version_that_is_current_again_after_a_deletion_by_id_needs_no_copy(world):
    key = Key(world, rule(noncurrent(7)))
    world.s3("DELETE", key.bucket, "k", query={"versionId": key.bad})
    world.s3("DELETE", key.bucket, "k")
    assert (key.bodies_after(6), key.changes("now", "trash")) == ([b"good"], [b"good"])
