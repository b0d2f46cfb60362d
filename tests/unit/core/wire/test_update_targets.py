"""core/wire/update_targets.py."""

import pytest

from objstore.core.errors import BadRequest
from objstore.core.wire.update_targets import CONTAINER, QUEUE, UpdateTarget, decode, encode, shard_path, targets_of
from tests.support.rings import make_ring

TARGETS = (UpdateTarget("10.0.0.1", 6201, "sda", "87"), UpdateTarget("fd00::2", 6202, "sdb", "87"))


def lookup(lines):
    return {name.lower(): value for name, value in lines}.get


@pytest.mark.parametrize("kind", [CONTAINER, QUEUE])
@pytest.mark.parametrize("targets", [(), TARGETS[:1], TARGETS], ids=["none", "one", "two"])
def test_targets_are_read_as_they_were_sent(kind, targets):
    assert decode(kind, lookup(encode(kind, targets))) == targets


def test_several_targets_are_joined_by_commas():
    assert encode(CONTAINER, targets_of(make_ring().primaries(0)[:2], 87)) == [
        ("X-Container-Partition", "87"),
        ("X-Container-Host", "127.0.0.1:6200,127.0.0.1:6201"),
        ("X-Container-Device", "sd0,sd1"),
    ]


def test_an_address_may_stand_in_brackets():
    header = {"x-container-host": "[fd00::2]:6202", "x-container-device": "sdb", "x-container-partition": "87"}.get
    assert decode(CONTAINER, header) == TARGETS[1:]


@pytest.mark.parametrize(
    ("hosts", "devices", "partition"),
    [
        ("h:1,h:2", "sda", "7"), ("h:1", None, "7"), (None, "sda", "7"), ("h:1", "sda", None), ("h", "sda", "7"),
        (":1", "sda", "7"), ("h:x", "sda", "7"), (",".join(["h:1"] * 33), ",".join(["sda"] * 33), "7"),
    ],
    ids=["fewer devices", "no device", "no host", "no partition", "no port", "no name", "a strange port", "too many"],
)  # fmt: skip
def test_lists_that_make_no_sense_are_refused(hosts, devices, partition):
    values = {"x-container-host": hosts, "x-container-device": devices, "x-container-partition": partition}
    with pytest.raises(BadRequest, match="(?i)x-container-"):
        decode(CONTAINER, values.get)


@pytest.mark.parametrize(
    ("headers", "path"),
    [
        ({}, None),
        ({"x-backend-quoted-container-path": ".shards_a/c%20x-1"}, ".shards_a/c x-1"),
        ({"x-backend-quoted-container-path": "c"}, None),
        ({"x-backend-quoted-container-path": "/c"}, None),
    ],
)
def test_a_shard_may_get_the_row(headers, path):
    assert shard_path(headers.get) == path
