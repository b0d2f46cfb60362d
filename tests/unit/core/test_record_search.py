"""The search of records by a text."""

import json

import pytest

from objstore.core.activity.json_lines import json_lines
from objstore.core.activity.record import RequestItem, RequestRecord
from objstore.core.activity.selection import RecordFilter


@pytest.mark.parametrize("text", ["photos/a größe", "PHOTOS/A GRÖ", "photos/a gro\u0308"])
def test_bucket_and_key_are_found_although_the_path_lacks_them(text):
    item = RequestItem("DeleteObject", "AUTH_a", "photos", "a größe", "", 204, "", "")
    record = RequestRecord(0, "tx1", "s3", "DeleteObjects", "AUTH_a", "photos", path="/photos?delete", items=(item,))
    lines = json_lines([record], "n1").splitlines()
    assert [RecordFilter(text=text).admits(json.loads(each)) for each in lines] == [False, True]
