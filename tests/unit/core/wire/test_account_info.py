"""core/wire/account_info.py."""

import pytest

from objstore.core.info import AccountInfo
from objstore.core.wire import account_info


def test_what_is_in_an_account_is_written_and_read_alike():
    headers = account_info.usage(2, 3, 4) | account_info.usage(1, 3, 4, "Gold")
    headers |= {"x-account-meta-color": "red", "x-account-sysmeta-core-access-control": "{}"}
    assert account_info.decode(204, headers) == AccountInfo(
        204, 2, 3, 4, {"color": "red"}, {"core-access-control": "{}"},
        policy_usage={"gold-container-count": 1, "gold-object-count": 3, "gold-bytes-used": 4},
    )  # fmt: skip


@pytest.mark.parametrize("text", ["", "-1", "many", "٣", "9" * 5000])
def test_a_count_that_makes_no_sense_is_none(text):
    assert account_info.decode(204, {"x-account-object-count": text}).object_count == 0


def test_a_deleted_account_is_told_from_one_that_is_not_known():
    assert account_info.is_deleted(account_info.DELETED)
    assert not account_info.is_deleted({})
