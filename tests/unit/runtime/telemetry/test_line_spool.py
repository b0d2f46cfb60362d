import random
import shutil

import pytest

from objstore.runtime.telemetry.line_spool import LineSpool, SpoolCursor


@pytest.mark.parametrize("seed", range(10))
def test_a_reader_gets_each_line_once_or_learns_that_it_has_missed_it(tmp_path, seed):
    chance, spool = random.Random(seed), LineSpool(tmp_path / "spool", segment_bytes=50, segments_kept=3)
    cursor, written, expected = spool.end(), 0, 0
    for _ in range(200):
        if chance.random() < 0.5:
            count = chance.randrange(1, 12)
            spool.append(b"".join(b"%d\n" % number for number in range(written, written + count)))
            written += count
            continue
        page = spool.read(SpoolCursor.parse(str(cursor)), chance.choice([8, 1000]))
        numbers, first = list(map(int, page.data.split())), expected + page.missed_count
        assert numbers == list(range(first, first + len(numbers)))
        cursor, expected = page.cursor, first + len(numbers)
        assert numbers or expected == written
    assert len(list(spool.directory.iterdir())) <= 3 and spool.end().number == written
    kept = list(map(int, spool.backwards(spool.end())))
    assert kept and kept == list(range(written - 1, written - 1 - len(kept), -1))


def test_a_reader_continues_after_the_directory_was_deleted(tmp_path):
    spool = LineSpool(tmp_path / "spool")
    spool.append(b"a long old line\n")
    cursor = spool.end()
    shutil.rmtree(spool.directory)
    spool.append(b"new\n")
    assert spool.read(cursor, 100).data == b"new\n"
