"""core/wire/account_update.py: an account server parses what a container server reports."""

import pytest

from objstore.core.errors import BadRequest
from objstore.core.wire.account_update import OVERRIDE_DELETED, AccountUpdate, decode, overrides_deleted
from tests.support.objects import ts

UPDATE = AccountUpdate(ts(5).internal, "0", 3, 40, 2)


@pytest.mark.parametrize("update", [UPDATE, UPDATE._replace(delete_timestamp=ts(9).internal, object_count=0)])
def test_an_update_is_read_as_it_was_sent(update):
    assert decode(update.headers().get) == update


def test_without_a_policy_it_is_that_of_old_containers():
    headers = UPDATE.headers()
    del headers["x-backend-storage-policy-index"]
    assert decode(headers.get).policy_index == 0


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("x-put-timestamp", None), ("x-put-timestamp", "soon"), ("x-delete-timestamp", None), ("x-object-count", None),
        ("x-object-count", ""), ("x-object-count", "3.5"), ("x-bytes-used", str(1 << 63)), ("x-bytes-used", "9" * 5000),
        ("x-backend-storage-policy-index", "gold"),
    ],
)  # fmt: skip
def test_what_is_no_update_is_refused(name, value):
    with pytest.raises(BadRequest, match=name):
        decode({**UPDATE.headers(), name: value}.get)


def test_a_deleted_account_takes_rows_only_where_that_is_said():
    assert overrides_deleted({OVERRIDE_DELETED: "yes"}.get)
    assert not overrides_deleted(UPDATE.headers().get)
