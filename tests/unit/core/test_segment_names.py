"""The keys that the name of a segment reveals."""

import hashlib

import pytest

from objstore.core.segment_names import bucket_of, is_named_after, possible_keys, stated_key


@pytest.mark.parametrize(
    ("segment", "stated", "possible"),
    [
        ("a/2026/objstore/17-4-2/00000001", "a/2026", ["a/2026"]),
        ("a/objstore/b/objstore/copy-9f/00000000", "a/objstore/b", ["a/objstore/b"]),
        ("a/b/slo/17.5/4/2/00000001", "a/b", ["a/b"]),
        ("a/b/17.5/4/2/00000001", "a/b", ["a/b"]),
        ("a/b/7/001", None, ["a/b/7/001", "a/b/7", "a/b"]),
        (f"{'a' * 64}/objstore/17-4-2/00000001", None, ["a" * 64]),
        ("001", None, ["001"]),
        ("/1", None, ["/1"]),
    ],
)
def test_keys(segment, stated, possible):
    assert (stated_key(segment), possible_keys(segment)) == (stated, possible)


def test_the_digest_of_a_long_key_stands_for_it():
    segment = f"{hashlib.sha256(b'long').hexdigest()}/objstore/17-4-2/00000001"
    assert stated_key(segment) is None and is_named_after(segment, "long") and not is_named_after(segment, "other")


def test_buckets():
    assert [bucket_of(name) for name in ("a_segments", "_segments", "a")] == ["a", None, None]
