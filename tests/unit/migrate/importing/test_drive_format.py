"""The pure parts of the import from MinIO's drives. tests/clients/test_import_drives.py has real drives."""

import io
import itertools
import random
from dataclasses import replace

import pytest

from objstore.client.copying.errors import NotCopyable
from objstore.migrate.importing.drives.quorum import UNKNOWN, agreed_versions
from objstore.migrate.importing.drives.reed_solomon import interpolated
from objstore.migrate.importing.drives.xl_meta import ShardLayout, XlVersion, read_xl_meta

OLD = XlVersion("null", 1, ShardLayout("folder", 2, 1 << 20, (0, 1, 2, 3), ((1, 5),)))
STATES = {
    "o": [OLD],
    "n": [replace(OLD, time_ns=2)],
    "t": [replace(OLD, headers=(("x-amz-tagging", "a=b"),))],
    "m": [XlVersion("marker", 3)],
    "-": [],
    "?": "unreadable",
}
"""A drive has the old or the new object, the old one with tags, a marker or nothing, or it cannot be read."""


@pytest.mark.parametrize(
    ("drives", "expected"),
    [
        ("oooo", "o"),
        ("onnn", "n"),
        ("nooo", "o"),
        ("oonn", "n"),
        ("ottt", "t"),
        ("o?tt", "t"),
        ("oo??", "o"),
        ("oo--", "o"),
        ("mm??", "m"),
        ("--??", "nothing"),
        ("o---", "remnant"),
        ("o--?", "remnant"),
        ("m--?", "remnant"),
        ("o-??", "reported"),
        ("m-??", "reported"),
        ("ot??", "reported"),
        ("ont-", "reported"),
        ("o???", "unknown"),
        ("-???", "unknown"),
    ],
)
def test_a_quorum_chooses_the_version_and_a_doubt_is_reported(drives, expected):
    positions, has_remnant = agreed_versions([STATES[each] for each in drives])
    assert has_remnant == (expected == "remnant")
    if expected in STATES:
        assert positions == {STATES[expected][0]: [at for at, each in enumerate(drives) if each == expected]}
    else:
        reported = [version.id == UNKNOWN for version in positions if version.refusal]
        assert len(positions) == len(reported)
        assert reported == {"reported": [False], "unknown": [True]}.get(expected, [])


def test_any_k_shards_give_all_others():
    data = {index: random.Random(index).randbytes(40) for index in range(4)}
    shards = [interpolated(data, index) for index in range(7)]
    for chosen in itertools.combinations(range(7), 4):
        assert [interpolated({each: shards[each] for each in chosen}, index) for index in range(7)] == shards


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (b"", "damaged"),
        (bytes(100), "damaged"),
        (b"XL2 \x01\x00\x03\x00\xc6\xff\xff\xff\xff", "damaged"),
        (b"XL2 \x01\x00\x03\x00\xc4\x01\x03\x00", "damaged"),
        (b"XL2 1   \x81", "before 2022"),
        (b"XL2 \x01\x00\x02\x00", "before 2022"),
        (b"XL2 \x01\x00\x04\x00", "does not know"),
    ],
)
def test_other_formats_and_damage_are_told_apart(content, reason):
    with pytest.raises(NotCopyable, match=reason):
        read_xl_meta(io.BytesIO(content))
