"""core/wire/expiry_queue.py."""

import pytest

from objstore.core.hashing import HashSecrets
from objstore.core.wire.expiry_queue import ExpiryQueue, ExpiryTask, task_of
from tests.support.objects import ts

QUEUE = ExpiryQueue(HashSecrets(b"wire-prefix", b"wire-suffix"))
TASK = ExpiryTask("1795318588-AUTH_a/c/o", ts(1795318588), "AUTH_a", "c", "o")
NAMES = ("AUTH_wire", "c1", "brief")


def test_an_entry_is_as_recorded():
    """vectors/wire/expirer.jsonl."""
    row = QUEUE.expiry(1795238402, NAMES, 5, ts(1795238400), ts(1795238300))
    assert (row.account, row.container, row.obj) == (
        ".expiring_objects", "1795219165", "1795238402-AUTH_wire/c1/brief"
    )  # fmt: skip
    assert (row.size, row.content_type) == (0, "text/plain;swift_expirer_bytes=5")
    assert (row.timestamp, row.content_type_timestamp) == (ts(1795238400), ts(1795238300))


@pytest.mark.parametrize(
    ("delete_at_s", "names", "expected"),
    [
        (1795438398, ("AUTH_wire", "c1", "later"), "1795391938"),
        (1795538398, ("AUTH_wire", "c1", "later"), "1795478338"),
        (1795328378, ("AUTH_wire", "c1", "copied"), "1795305597"),
    ],
)
def test_containers_are_those_of_the_recorded_cluster(delete_at_s, names, expected):
    """vectors/wire/object.jsonl, expirer.jsonl."""
    assert QUEUE.container(delete_at_s, *names) == expected


@pytest.mark.parametrize("delete_at_s", [1, 9_999_999_999, 10**12])
def test_names_have_ten_digits_at_both_ends_of_time(delete_at_s):
    row = QUEUE.expiry(delete_at_s, NAMES, 5, ts(5), ts(5))
    assert len(row.container) == 10 and row.container.isdigit()
    assert task_of(row.obj).at == ts(min(delete_at_s, 9_999_999_999))


def test_the_removal_is_of_the_same_row():
    added, removed = QUEUE.expiry(99, NAMES, 5, ts(5), ts(5)), QUEUE.removal(99, NAMES, ts(6))
    assert (removed.op, *removed[1:5]) == ("DELETE", *added[1:5])


def test_a_deletion_is_read_as_one():
    row = QUEUE.deletion(ts(1795238402.5), NAMES, ts(1795238500))
    assert task_of(row.obj, row.content_type) == ExpiryTask(row.obj, ts(1795238402.5), *NAMES, True)
    assert (row.container, row.timestamp) == (QUEUE.container(1795238402, *NAMES), ts(1795238500))


@pytest.mark.parametrize(
    "entry, content_type, task",
    [
        ("1795318588-AUTH_a/c/o", "text/plain;swift_expirer_bytes=10", TASK),
        ("0000000001-a/c/o-1/x-2/", "", ExpiryTask("0000000001-a/c/o-1/x-2/", ts(1), "a", "c", "o-1/x-2/")),
        (
            "1795238402.00001-a/c/o",
            "application/async-deleted",
            ExpiryTask("1795238402.00001-a/c/o", ts(1795238402.00001), "a", "c", "o", True),
        ),
        (
            "1795238402-a/c/o",
            "application/async-deleted;x=y",
            ExpiryTask("1795238402-a/c/o", ts(1795238402), "a", "c", "o", True),
        ),
        ("1795318588", "", None),
        ("-a/c/o", "", None),
        ("soon-a/c/o", "", None),
        ("17953185880-a/c/o", "", None),
        ("1795318588-a/c", "", None),
        ("1795318588-a//o", "", None),
        ("1795318588-/c/o", "", None),
        ("1795318588-a/c/", "", None),
        ("1795318588.-a/c/o", "", None),
        ("1795318588.1.2-a/c/o", "", None),
        ("１７９５３１８５８８-a/c/o", "", None),
        ("", "", None),
    ],
)  # fmt: skip
def test_an_entry_names_its_object_or_is_left_alone(entry, content_type, task):
    assert task_of(entry, content_type) == task
