"""core/uploads: names of uploads and parts, and the order in which they are listed."""

import pytest

from objstore.core import uploads
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import UploadState, parse_upload, part_name, upload_name

ID = uploads.new_id(Timestamp.from_seconds(1_800_000_000), b"\x01" * 8)


def test_an_id_says_when_its_upload_began():
    assert uploads.is_id(ID) and uploads.start_time_of(ID) == Timestamp.from_seconds(1_800_000_000)


def test_the_end_of_an_id_shows_its_origin():
    adopted = uploads.adopted_id("of Swift", uploads.start_time_of(ID))
    ids = [ID, adopted, ID[:-8] + "12345678", "of Swift"]
    assert [each[16:] for each in ids[:2]] == ["0101010100000005", "8d9c014600000006"]
    assert [uploads.is_old_id(each) for each in ids] == [False, False, True, False]


@pytest.mark.parametrize("text", ["", "x" * 32, ID.upper(), ID[:-1], ID + "0"])
def test_other_ids_are_none_of_ours(text):
    assert not uploads.is_id(text)


@pytest.mark.parametrize("key", ["a", "a/b", "ä b", "open"])
@pytest.mark.parametrize("state", UploadState)
def test_an_upload_is_known_by_its_name(state, key):
    assert parse_upload(upload_name(state, key, ID)) == (state, key, ID)


@pytest.mark.parametrize("name", ["a", "\0open\0a", f"\0open\0a\0{ID}x", part_name(ID, 1)])
def test_other_names_are_no_uploads(name):
    assert parse_upload(name) is None


def test_what_belongs_to_an_upload_says_which():
    names = [part_name(ID, 7), uploads.manifest_name(ID, 7, "d"), upload_name(UploadState.OPEN, "k", ID)]
    assert [uploads.upload_of_part(name) for name in names] == [ID, ID, None]


def test_parts_are_listed_by_number_and_manifests_behind_them():
    names = [part_name(ID, number) for number in (1, 2, 10, 9999, 10000)] + [uploads.manifest_name(ID, 1, "d")]
    assert sorted(names) == names


def test_uploads_are_listed_by_key_then_by_age():
    older, newer = (uploads.new_id(Timestamp.from_seconds(at), b"\xff" * 8) for at in (1_700_000_000, 1_700_000_001))
    order = [(key, upload) for key in ("a", "a-b", "a/b", "b") for upload in (older, newer)]
    assert sorted(upload_name(UploadState.OPEN, *each) for each in order) == [
        upload_name(UploadState.OPEN, *each) for each in order
    ]
    assert upload_name(UploadState.OPEN, "a", newer) < upload_name(UploadState.OPEN, "a", uploads.AFTER_IDS)


def test_what_lies_behind_a_bucket_is_known_by_its_path():
    hidden = uploads.hidden_container("photos")
    assert uploads.bucket_of(hidden) == "photos" and uploads.bucket_of("photos") is None
    assert uploads.is_upload_path(f"/v1/AUTH_a/{hidden}/x") and not uploads.is_upload_path("/v1/AUTH_a/photos/x")
