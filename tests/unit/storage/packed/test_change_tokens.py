"""A partition's change token and digest follow its records and files, whichever partitions are requested with it."""

import time

import pytest

from objstore.runtime.checksum import crc32c
from tests.support.objects import ts
from tests.support.packed import LARGE, NOW, address

POWER = 3
PARTITIONS = list(range(1 << POWER))


def summaries(engine, partitions):
    tokens = engine.change_tokens("sda", 0, partitions, time.time() + 60)
    return list(zip(tokens, engine.packed("sda", 0).digests(partitions), strict=True))


@pytest.mark.parametrize("body", [b"small", LARGE], ids=["record", "file"])
def test_a_write_changes_the_summary_of_its_partition_only(start, body):
    engine = start(power=POWER)
    targets = {int(each.hash_hex, 16) >> 128 - POWER: each for each in map(address, range(50))}
    engine.delete(targets[0]._replace(partition="0"), ts(NOW - 1))
    for partition, target in targets.items():
        before = summaries(engine, PARTITIONS)
        assert before == [summaries(engine, [each])[0] for each in PARTITIONS]
        engine.store(target._replace(partition=str(partition)), body, crc32c(body), ts(NOW), {"etag": "e"})
        summaries(engine, PARTITIONS)  # This writes the cached hashes of a new directory, which changes its token.
        after = summaries(engine, PARTITIONS)
        for field in (0, 1):
            assert [each for each in PARTITIONS if after[each][field] != before[each][field]] == [partition]
