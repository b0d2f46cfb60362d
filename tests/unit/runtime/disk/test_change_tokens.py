"""runtime/disk/change_tokens.py on a real directory."""

import os
import time

import pytest

from objstore.core.change_tokens import UNSTABLE, is_same
from objstore.runtime.disk.change_tokens import STABLE_AFTER_S, change_token_of

LATER_S = time.time() + 1000.0


def test_a_stamp_stays_until_a_name_changes(tmp_path):
    before = change_token_of(str(tmp_path), LATER_S)
    assert is_same(change_token_of(str(tmp_path), LATER_S), before)
    (tmp_path / "a").touch()
    assert not is_same(change_token_of(str(tmp_path), LATER_S), before)


def test_no_program_can_set_a_stamp_back(tmp_path):
    status, before = os.stat(tmp_path), change_token_of(str(tmp_path), LATER_S)
    (tmp_path / "a").mkdir()
    os.utime(tmp_path, ns=(status.st_atime_ns, status.st_mtime_ns))
    assert not is_same(change_token_of(str(tmp_path), LATER_S), before)


@pytest.mark.parametrize("ahead_s, is_settled", [(0.0, False), (STABLE_AFTER_S / 2, False), (2.0, True), (-2.0, True)])
def test_what_has_just_changed_has_no_stamp(tmp_path, ahead_s, is_settled):
    now_s = os.stat(tmp_path).st_ctime + ahead_s
    stamp = change_token_of(str(tmp_path), now_s)
    assert (stamp != UNSTABLE) == is_same(stamp, stamp) == is_settled


def test_something_else_that_counts_changes_the_stamp(tmp_path):
    assert change_token_of(str(tmp_path), LATER_S, 1) != change_token_of(str(tmp_path), LATER_S, 2)


def test_a_directory_that_is_not_there_has_a_stamp_of_its_own(tmp_path):
    gone = change_token_of(str(tmp_path / "gone"), LATER_S)
    assert is_same(gone, change_token_of(str(tmp_path / "gone"), LATER_S)) and gone != change_token_of(
        str(tmp_path), LATER_S
    )
