"""runtime/disk/change_tokens.py on a real directory."""

import os
import time

import pytest

from objstore.core.change_tokens import UNSETTLED, is_same
from objstore.runtime.disk.change_tokens import SETTLED_S, stamp_of

LATER_S = time.time() + 1000.0


def test_a_stamp_stays_until_a_name_changes(tmp_path):
    before = stamp_of(str(tmp_path), LATER_S)
    assert is_same(stamp_of(str(tmp_path), LATER_S), before)
    (tmp_path / "a").touch()
    assert not is_same(stamp_of(str(tmp_path), LATER_S), before)


def test_no_program_can_set_a_stamp_back(tmp_path):
    status, before = os.stat(tmp_path), stamp_of(str(tmp_path), LATER_S)
    (tmp_path / "a").mkdir()
    os.utime(tmp_path, ns=(status.st_atime_ns, status.st_mtime_ns))
    assert not is_same(stamp_of(str(tmp_path), LATER_S), before)


@pytest.mark.parametrize("ahead_s, is_settled", [(0.0, False), (SETTLED_S / 2, False), (2.0, True), (-2.0, True)])
def test_what_has_just_changed_has_no_stamp(tmp_path, ahead_s, is_settled):
    now_s = os.stat(tmp_path).st_ctime + ahead_s
    stamp = stamp_of(str(tmp_path), now_s)
    assert (stamp != UNSETTLED) == is_same(stamp, stamp) == is_settled


def test_something_else_that_counts_changes_the_stamp(tmp_path):
    assert stamp_of(str(tmp_path), LATER_S, 1) != stamp_of(str(tmp_path), LATER_S, 2)


def test_a_directory_that_is_not_there_has_a_stamp_of_its_own(tmp_path):
    gone = stamp_of(str(tmp_path / "gone"), LATER_S)
    assert is_same(gone, stamp_of(str(tmp_path / "gone"), LATER_S)) and gone != stamp_of(str(tmp_path), LATER_S)
