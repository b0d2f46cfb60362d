"""The wait of a resumed takeover for the rows that the object updater has yet to send."""

import shutil
from types import SimpleNamespace

import pytest

from objstore.cli.minio import late_rows
from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories
from objstore.storage.outbox.intent_markers import boot_id, create_marker

STEP_S = 40


def marker(drive, boot=None, is_idle=False):
    made = create_marker(Fs(), DriveDirectories(str(drive)), 10**18, boot or boot_id())
    made.set(10**18, is_idle)
    return made


def pending_row(drive, number):
    path = drive / "async_pending" / "abc" / f"{number:032x}-1700000000.00000"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch()
    return path


@pytest.fixture
def wait(monkeypatch):
    """Returns a function that waits, runs one step in each pause, and returns the numbers of pauses and notices."""

    def run(drives, *steps):
        pauses, notices = [], []

        def pause(seconds):
            if len(pauses) < len(steps):
                steps[len(pauses)]()
            pauses.append(seconds)

        monkeypatch.setattr(late_rows, "time", SimpleNamespace(sleep=pause, monotonic=lambda: STEP_S * len(pauses)))
        late_rows.await_late_rows(drives, notices.append)
        return len(pauses), len(notices)

    return run


def test_running_and_cleanly_stopped_servers_and_a_missing_drive_cause_no_wait(tmp_path, wait):
    running = marker(tmp_path)
    marker(tmp_path, is_idle=True).abandon()
    assert wait([tmp_path, tmp_path / "missing"]) == (0, 0)
    running.abandon()


@pytest.mark.parametrize("state", [{}, {"boot": "earlier", "is_idle": True}], ids=["kill", "power cut"])
def test_the_wait_lasts_while_rows_are_recovered_and_sent(tmp_path, wait, state):
    marker(tmp_path, **state).abandon()
    rows = []
    steps = [
        *[lambda: rows.append(pending_row(tmp_path, len(rows)))] * 2,
        lambda: shutil.rmtree(DriveDirectories(str(tmp_path)).unreported()),
        *[lambda: rows.pop().unlink()] * 2,
    ]
    assert wait([tmp_path], *steps) == (len(steps), 1)


def test_rows_that_cannot_be_delivered_do_not_block_the_import(tmp_path, wait):
    pending_row(tmp_path, 0)
    assert wait([tmp_path]) == (2, 1)
