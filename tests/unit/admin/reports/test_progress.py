"""The progress of drives that receive data: its measurement, its report and its text."""

import pytest

from objstore.admin.reports.progress_monitor import DriveTransfer
from objstore.backend.daemon import recon
from objstore.cluster.health.backfill import PartitionStates
from objstore.cluster.health.rules import DriveSnapshot
from objstore.cluster.status.progress import FillProgress, drive_progress, progress_lines, progress_rows
from objstore.runtime.disk.partition_tree import bytes_of_partitions
from objstore.storage.inspection import OccupiedSpace

MIB = 1 << 20
TEN, NO = frozenset(map(str, range(10))), frozenset()
EMPTIED = PartitionStates("object", NO, TEN, NO)


def observed(*steps, sizes=None):
    """Returns the progress after observations of (seconds, state, MiB in files, MiB in the log)."""
    transfer = DriveTransfer()
    for now_s, state, files, log in steps:
        transfer.include([state])
        spaces = {"object": OccupiedSpace(int(files * MIB), log * MIB)}
        found = transfer.observe([state], spaces, {"object": 100 * MIB} if sizes is None else sizes, now_s)
    return found


def test_the_rate_leaves_out_the_wait_for_the_first_data():
    waiting = [(0, EMPTIED, 0, 0), (10, EMPTIED, 0.5, 0), (80, EMPTIED, 1, 0)]
    assert observed(*waiting) == FillProgress("rebuild", MIB, 1000 * MIB, None, None)
    assert observed(*waiting, (90, EMPTIED, 81, 20)) == FillProgress("rebuild", 101 * MIB, 1000 * MIB, 10 * MIB, 90)


def test_a_transfer_that_has_stalled_has_no_rate():
    steps = [(0, EMPTIED, 0, 0), *((seconds, EMPTIED, 100, 0) for seconds in range(10, 400, 10))]
    assert observed(*steps)[3:] == (None, None)


def test_a_move_counts_neither_the_earlier_log_nor_fewer_partitions_as_they_arrive():
    old = frozenset({"20", "21"})
    first, later = PartitionStates("object", old, NO, TEN), PartitionStates("object", old | {"0"}, NO, TEN - {"0"})
    assert observed((0, first, 0, 500), (10, later, 80, 520))[:3] == ("rebalance", 100 * MIB, 1000 * MIB)


def test_the_total_is_unknown_without_a_size_and_exact_once_everything_is_in_sync():
    assert observed((0, EMPTIED, 0, 0), (10, EMPTIED, 100, 0), sizes={})[1:] == (100 * MIB, None, 10 * MIB, None)
    assert observed((0, PartitionStates("object", TEN, NO, TEN), 900, 0))[1:3] == (900 * MIB, 900 * MIB)


@pytest.mark.parametrize(("entries_max", "error"), [(10_000, 0), (400, 0.1)], ids=["exact", "sampled"])
def test_partitions_are_measured_although_only_some_are_filled(tmp_path, entries_max, error):
    for partition, suffix in ((each, suffix) for each in (5, 6, 99) for suffix in range(0, 4096, 13)):
        (folder := tmp_path / str(partition) / f"{suffix:03x}").mkdir(parents=True)
        (file := folder / "data").write_bytes(bytes(4096))
    expected = 2 * len(range(0, 4096, 13)) * file.stat().st_blocks * 512
    assert bytes_of_partitions(tmp_path, TEN, entries_max) == pytest.approx(expected, rel=error)


@pytest.mark.parametrize(
    ("disk", "now_s", "is_shown"),
    [
        (DriveSnapshot("n1", "d1", stale_partitions=3), 50, True),
        (DriveSnapshot("n1", "d1", stale_partitions=3), 150, False),
        (DriveSnapshot("n1", "d1"), 50, False),
        (DriveSnapshot("n1", "d1", "missing", stale_partitions=3), 50, False),
    ],
    ids=["running", "outdated", "finished", "drive failed"],
)
def test_a_report_counts_only_while_it_agrees_with_the_drive(tmp_path, disk, now_s, is_shown):
    progress = FillProgress("rebuild", 1, 2, None, None)
    recon.merge(recon.recon_file(tmp_path, "progress"), {"drives": {"d1": progress._asdict()}, "expires": 100})
    assert drive_progress({"n1": tmp_path}, [disk], now_s) == ({("n1", "d1"): progress} if is_shown else {})


@pytest.mark.parametrize(
    ("figures", "text"),
    [
        ([(MIB, 4 * MIB, 1024, 3072)], "n1/d0: 1 MiB of about 4 MiB (25%), 1 KiB/s, about 51 min left"),
        ([(0, 4 * MIB, None, None)], "n1/d0: 0 B of about 4 MiB (0%), waiting for data"),
        ([(MIB, None, 1024, None)], "n1/d0: 1 MiB copied, 1 KiB/s"),
        ([(0, 0, None, 0)], "n1/d0: 0 B copied, checking for the rest"),
        (
            [(MIB, 2 * MIB, 1024, each) for each in (5, 9, 7, 1)],
            "4 drives: 4 MiB of about 8 MiB (50%), 4 KiB/s, about 9 s left",
        ),
    ],
)
def test_status_has_one_line_for_all_rebuilds(figures, text):
    rows = progress_rows({("n1", f"d{index}"): FillProgress("rebuild", *each) for index, each in enumerate(figures)})
    assert list(progress_lines({"progress": rows})) == [f"Rebuild:  {text}"]
