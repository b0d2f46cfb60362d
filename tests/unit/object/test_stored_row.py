"""A row that is derived from a stored object equals the one that its write has sent."""

import pytest

from objstore.core.uploads import UPLOAD_ID, hidden_container
from objstore.object.updates.stored_row import stored_values

MANIFEST, UPLOAD = {"x-static-large-object": "True"}, {UPLOAD_ID: "0" * 32}


@pytest.mark.parametrize(("headers", "size"), [({}, 250), (MANIFEST, 250), (UPLOAD, 250), (MANIFEST | UPLOAD, 0)])
def test_the_manifest_of_an_upload_adds_nothing_to_the_usage(headers, size):
    assert stored_values("bucket", 250, headers)[0] == size


@pytest.mark.parametrize(("headers", "size"), [({}, 250), (MANIFEST, 0)], ids=["part", "nested manifest"])
def test_only_the_parts_count_among_the_pieces_of_an_upload(headers, size):
    assert stored_values(hidden_container("bucket"), 250, headers)[0] == size
