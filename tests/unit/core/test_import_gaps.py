"""Which listings a gap makes incomplete."""

import pytest

from objstore.core.import_gaps import ImportGap


@pytest.mark.parametrize(
    ("prefix", "after", "before", "is_incomplete"),
    [
        ("", "", "", True),
        ("m", "", "", True),
        ("m/x", "", "", True),
        ("", "m/x", "", True),
        ("", "", "m/x", True),
        ("a", "", "", False),
        ("m0", "", "", False),
        ("", "m0", "", False),
        ("", "", "m/", False),
        ("m", "", "m\0:", False),
    ],
)
def test_a_listing_is_incomplete_if_its_range_reaches_into_a_folder(prefix, after, before, is_incomplete):
    assert ImportGap(("m/",)).overlaps(prefix, after, before) == is_incomplete
    assert ImportGap(("",)).overlaps(prefix, after, before) and not ImportGap().overlaps(prefix, after, before)
