"""The patterns for MinIO's hidden keys match everything below a listed key, and no listed key."""

import random
from pathlib import PurePosixPath

import pytest

from objstore.migrate.importing.s3 import minio_search
from objstore.migrate.importing.s3.minio_search import search_patterns


@pytest.mark.parametrize(
    ("keys", "folders"),
    [
        ("", ""),
        ("2026/01/a 2026/02/b folder/", "*/*/*"),
        ("a.txt b/c photo photos/d", "a* b*/* photo photos*/*"),
        ("[.]* [.]*x/y", "[[][.]][*] [[][.]][*]x*/*"),
    ],
)
def test_neighbours_of_one_depth_share_a_pattern(keys, folders):
    assert list(search_patterns(keys.split())) == [f"{each}/*/**/xl.meta" for each in folders.split()]


@pytest.mark.parametrize("seed", range(10))
def test_the_patterns_match_exactly_what_lies_below_the_keys(seed, monkeypatch):
    monkeypatch.setattr(minio_search, "_KEYS_MAX", 3)
    rng, names = random.Random(seed), ["a", "ab", "a-", "b", "*", "[", "c.d"]
    keys = {"/".join(rng.choices(names, k=rng.randint(1, 4))) for _ in range(60)}
    hidden = {key for key in keys if any(key.startswith(f"{other}/") for other in keys)}
    patterns = list(search_patterns(sorted(keys - hidden)))
    assert {key for key in keys if any(map(PurePosixPath(key, "xl.meta").full_match, patterns))} == hidden
