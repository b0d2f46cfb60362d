"""A conversion removes no version that it has not copied, and does not hide a loss."""

import json

import pytest

from objstore.core.entries import entry_name
from objstore.core.timestamp import Timestamp
from objstore.object_layer.conversion import steps, windows
from tests.support.damaged_nodes import damage_row, lose_object
from tests.support.entries import VersionedBucket

pytestmark = pytest.mark.parametrize("wanted", ["native", "swift"])


@pytest.fixture(autouse=True)
def no_pause(monkeypatch):
    monkeypatch.setattr(steps, "DRAIN_S", 0.0)


class History:
    """The key `k` with the versions null, old and new, whose contents are these names."""

    def __init__(self, s3, wanted):
        self.bucket, self.is_native = VersionedBucket(s3), wanted == "swift"
        self.bucket.put("k", b"null")
        self.bucket.set_versioning(is_native=self.is_native)
        self.ids = {"null": "null", "old": self.bucket.put("k", b"old"), "new": self.bucket.put("k", b"new")}

    def stored_path(self, version):
        name, version_id = self.bucket.name, self.ids[version]
        if self.is_native:
            return f"AUTH_a/{name}/" + ("k" if version == "null" else entry_name("k", Timestamp.parse(version_id)))
        if version == "null":
            version_id = json.loads(self.bucket.swift("GET", query="versions&format=json").body)[-1]["version_id"]
        return f"AUTH_a/\0versions\0{name}/\0{entry_name('k', Timestamp.parse(version_id))}"

    def contents(self):
        return {self.bucket.read(*each[:2]) for each in self.bucket.versions()}


def hide_rows(monkeypatch, is_hidden, *, listing_count):
    """Lets a replica that lacks some rows serve the conversion's first listings.

    A window is listed four times: to find its end, and in the phases COPY, SWAP and CLEAN.
    """
    by_key, listings = windows.KeyWindow._by_key, []

    def damaged(window, rows):
        listings.append(window)
        return by_key(window, (row for row in rows if len(listings) > listing_count or not is_hidden(row["name"])))

    monkeypatch.setattr(windows.KeyWindow, "_by_key", damaged)


@pytest.mark.long_except("new-native", "null-swift")
@pytest.mark.parametrize("lost", ["null", "old", "new"])
def test_a_lost_version_stops_the_conversion_until_it_is_deleted(nodes, s3, wanted, lost):
    history = History(s3, wanted)
    bucket, listed = history.bucket, history.bucket.versions()
    lose_object(nodes, history.stored_path(lost))
    refused = bucket.convert_window(wanted)
    assert (refused.status, b"of 'k' cannot be read" in refused.body) == (503, True)
    assert b"objstore check" in refused.body and bucket.versions() == listed
    bucket.delete("k", refused.body.partition(b"The version ")[2].split()[0].decode())
    assert bucket.convert(wanted)["format"] == wanted
    assert history.contents() == {b"null", b"old", b"new"} - {lost.encode()}


@pytest.mark.long
def test_a_lost_version_that_is_listed_late_stops_only_the_end_of_the_conversion(nodes, s3, monkeypatch, wanted):
    history = History(s3, wanted)
    bucket, path = history.bucket, history.stored_path("old")
    lose_object(nodes, path)
    hide_rows(monkeypatch, path.split("/", 2)[2].__eq__, listing_count=3)
    assert [bucket.convert_window(wanted).status for _ in range(2)] == [200, 503]
    bucket.delete("k", history.ids["old"])
    assert bucket.convert(wanted)["format"] == wanted
    assert history.contents() == {b"null", b"new"}


@pytest.mark.long
def test_the_row_of_a_deleted_version_does_not_stop_the_conversion(nodes, s3, wanted):
    history = History(s3, wanted)
    history.bucket.delete("k", history.ids["old"])
    damage_row(nodes, history.stored_path("old"), "deleted = 0")
    assert history.bucket.convert(wanted)["format"] == wanted
    assert history.contents() == {b"null", b"new"}


@pytest.mark.long_except("old-2-native", "null-2-swift", "new-4-swift")
@pytest.mark.parametrize("listing_count", [2, 3, 4])
@pytest.mark.parametrize("unlisted", ["null", "old", "new"])
def test_a_version_that_the_first_listings_lack_is_kept(s3, monkeypatch, wanted, unlisted, listing_count):
    history = History(s3, wanted)
    hide_rows(monkeypatch, history.stored_path(unlisted).split("/", 2)[2].__eq__, listing_count=listing_count)
    assert history.bucket.convert(wanted)["format"] == wanted
    assert (history.contents(), history.bucket.read("k")) == ({b"null", b"old", b"new"}, b"new")


@pytest.mark.long_except("4-native", "2-swift")
@pytest.mark.parametrize("listing_count", [2, 3, 4])
def test_a_key_that_the_first_listings_lack_is_kept(s3, monkeypatch, wanted, listing_count):
    history = History(s3, wanted)
    hide_rows(monkeypatch, lambda name: True, listing_count=listing_count)
    assert history.bucket.convert(wanted)["format"] == wanted
    assert history.contents() == {b"null", b"old", b"new"}


@pytest.mark.long
def test_an_unlisted_marker_keeps_its_key_deleted(s3, monkeypatch, wanted):
    history = History(s3, wanted)
    history.ids["marker"] = history.bucket.delete("k")
    before = history.bucket.versions()
    hide_rows(monkeypatch, history.stored_path("marker").split("/", 2)[2].__eq__, listing_count=3)
    history.bucket.convert(wanted)
    assert (history.bucket.versions(), history.bucket.read("k")) == (before, 404)


def test_an_unlisted_version_does_not_become_current(s3, monkeypatch, wanted):
    """The Swift API can point a link at an older version."""
    history = History(s3, wanted)
    assert history.bucket.swift("PUT", "k", f"version-id={history.ids['old']}").status == 201
    hide_rows(monkeypatch, history.stored_path("new").split("/", 2)[2].__eq__, listing_count=3)
    history.bucket.convert(wanted)
    assert (history.bucket.read("k", history.ids["new"]), history.bucket.read("k")) == (b"new", b"old")
