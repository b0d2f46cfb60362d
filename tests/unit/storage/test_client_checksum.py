"""storage/client_checksum.py: the client checksums against which a stored body is verified."""

import pytest

from objstore.storage.client_checksum import ClientChecksum, client_checksum

STORED = "x-object-sysmeta-objstore-checksum"
SHA1 = {STORED: "sha1=qvTGHdzF6KLavt4PO0gs2a6pQ00=; type=FULL_OBJECT"}


@pytest.mark.parametrize("others", [{}, {"etag": ""}])
def test_a_hash_is_asked_where_there_is_nothing_else(others):
    found = client_checksum({**SHA1, **others})
    assert found == ClientChecksum("sha1", bytes.fromhex("aaf4c61ddcc5e8a2dabede0f3b482cd9aea9434d"))


@pytest.mark.parametrize("others", [{"etag": "5d41"}, {"x-object-sysmeta-objstore-crc32c": "9a71bb4c"}])
def test_a_hash_is_not_worth_its_time_beside_others(others):
    assert client_checksum({**SHA1, **others}) is None


def test_the_mark_of_a_checksum_that_no_client_asked_for_changes_nothing():
    assert client_checksum({STORED: "crc32=NhCmhg==; type=FULL_OBJECT; by=store", "etag": "5d41"}) == (
        "crc32",
        bytes.fromhex("3610a686"),
    )


def test_an_empty_object_may_have_that_of_something_else():
    assert client_checksum({STORED: "crc32=NhCmhg==; type=FULL_OBJECT", "content-length": "0"}) is None
