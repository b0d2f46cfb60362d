"""storage/lost_attributes.py: what proves that a whole drive has lost its attributes."""

import os

import pytest

from objstore.storage.lost_attributes import stripped_file

DATABASE = "containers/1/abc/hash/hash.db"
A, B, C = "objects/1/abc/one/1.data", "objects/2/abc/two/1#0#d.data", "objects-1/1/abc/three/1.ts"
CASES = {
    "an empty drive": ([], [], False),
    "only packed objects": (["objects/packed/head", "objects/1/hashes.pkl", DATABASE], [], False),
    "every file": ([A, B, C, DATABASE], [], True),
    "only tombstones of another policy": ([C], [], True),
    "all files but one": ([A, B], [C], False),
    "a lone file, and the databases": ([A, DATABASE], [], True),
    "a lone file, but not the databases": ([A], [DATABASE], False),
    "several files, after databases were used again": ([A, B], [DATABASE], True),
}


@pytest.mark.parametrize(("without", "intact", "is_proven"), CASES.values(), ids=CASES)
def test_only_a_drive_without_any_metadata_has_lost_its_attributes(tmp_path, without, intact, is_proven):
    for name in (*without, *intact):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    for name in intact:
        os.setxattr(tmp_path / name, "user.swift.metadata", b"x")
    assert (stripped_file(tmp_path) is not None) == is_proven
