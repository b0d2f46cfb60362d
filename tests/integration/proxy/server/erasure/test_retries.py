"""A POST or DELETE gets a later timestamp if it needs one, but never after a client may have read it."""

import pytest

from objstore.core.timestamp import Timestamp
from objstore.object.consistency.write_notes import WriteNotes
from objstore.proxy.server.policy_types.erasure_reader import ErasureReader
from objstore.runtime.clock import SystemClock
from tests.integration.proxy.server.erasure.conftest import SMALL, body_of
from tests.support.storage_nodes import eventually

TAG = "x-object-meta-a"
OLD, NEW = body_of(SMALL, 1), body_of(SMALL, 2)


def ahead(seconds):
    return {"x-timestamp": Timestamp.from_seconds(SystemClock().now().seconds + seconds).internal}


@pytest.mark.parametrize("committed", [(), (0,)], ids=str)
def test_a_delete_follows_a_prepared_version_above_a_newer_tombstone(site, committed):
    site.proxy.delete(site.path, ahead(100))
    site.interrupted_put(NEW, prepared=(0, 1, 2, 3), committed=committed, headers=ahead(200))
    assert site.proxy.delete(site.path).status in (204, 404)
    assert site.get().status == 404


@pytest.mark.parametrize("method", ["POST", "DELETE"])
def test_a_change_that_was_read_from_half_of_the_drives_is_not_applied_again(site, method):
    site.put(OLD)
    seen = []

    def delay(index, environ):
        if environ["REQUEST_METHOD"] == method and index == 2 and not seen:
            eventually(lambda: all(file_kinds(site, each) - {".data"} for each in (0, 1)), "two drives have it")
            seen.extend([site.get(without=(2, 3)), site.put(NEW)])
        if environ["REQUEST_METHOD"] == method and index == 3:
            eventually(lambda: seen, "the object is replaced")
        return False

    with site.refusing(delay):
        site.new_proxy().request(method, site.path, {TAG: "b"})
    assert (seen[0].status, seen[0].headers.get(TAG)) == ((200, "b") if method == "POST" else (404, None))
    found = site.get()
    assert (found.status, found.headers.get(TAG)) == (200, None)


def file_kinds(site, index):
    return {file.suffix for file in site.files(index)}


@pytest.mark.long
@pytest.mark.parametrize("is_prepared", [True, False], ids=["prepared", "missing"])
def test_a_repeated_post_counts_the_drives_that_have_forgotten_its_first_round(site, monkeypatch, is_prepared):
    """Two drives accept the POST. Before the proxy repeats it, the object is replaced and the servers restart."""
    site.interrupted_put(OLD, prepared=(0, 1, 2, 3), committed=(0, 1))
    for file in () if is_prepared else (*site.files(2), *site.files(3)):
        file.unlink()
    head = ErasureReader.head

    def late(*arguments, **options):
        monkeypatch.setattr(ErasureReader, "head", head)
        assert site.get(without=(2, 3)).headers[TAG] == "b"
        assert site.put(NEW).status == 201
        monkeypatch.setattr(WriteNotes, "__getitem__", lambda *_: 0)
        return head(*arguments, **options)

    monkeypatch.setattr(ErasureReader, "head", late)
    site.proxy.post(site.path, {TAG: "b"})
    found = site.get()
    assert (found.body == NEW, found.headers.get(TAG)) == (True, None)
