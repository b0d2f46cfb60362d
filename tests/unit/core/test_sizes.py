"""Parsing and formatting of sizes."""

import pytest

from objstore.core.sizes import describe_size, parse_size


@pytest.mark.parametrize(
    ("text", "size_bytes"),
    [
        ("1000", 1000),
        ("12 bytes", 12),
        ("10G", 10 << 30),
        (" 10g\r\n", 10 << 30),
        ("10Gi", 10 << 30),
        ("1.5 TiB", 3 << 39),
        (".5k", 512),
        ("10 GB", 10**10),
        ("1.1kb", 1100),
    ],
)
def test_sizes_are_parsed(text, size_bytes):
    assert parse_size(text) == size_bytes


@pytest.mark.parametrize("text", ["", "G", "-1G", "1,5G", "1.5", "1e9", "10 gigs", "١٠G", "1000P", "9" * 5000])
def test_invalid_sizes_are_refused(text):
    with pytest.raises(ValueError, match="is not a size|is too large"):
        parse_size(text)


@pytest.mark.parametrize(
    ("size_bytes", "text"), [(0, "0 B"), (1023, "1023 B"), ((1 << 20) - 1, "1 MiB"), (3 << 39, "1.5 TiB")]
)
def test_sizes_are_described(size_bytes, text):
    assert describe_size(size_bytes) == text
