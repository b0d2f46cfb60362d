"""The list of the items that a partial import lacks."""

import pytest

from objstore.cli.objects.remote import printable
from objstore.migrate.importing.drives.listed_items import ListedItems
from objstore.migrate.importing.drives.volume import UNLISTABLE


@pytest.mark.parametrize(
    ("line", "key", "is_listed"),
    [
        ("b/a: damaged", "a", True),
        ("b/a: damaged", "a/b", False),
        ("b/a (version 1-2): damaged", "a", True),
        ("b/a: b: damaged", "a: b", True),
        ("b/line\\nbreak: damaged", "line\nbreak", True),
        ("b/folder/: it is encrypted", "folder/a", False),
        (f"b/folder/: {UNLISTABLE} (why)", "folder/a/b", True),
        (f"b/folder/: {UNLISTABLE} (why)", "folders", False),
        (f"b//: {UNLISTABLE} (why)", "a", True),
        ("b: setting policy: refused", "a", False),
    ],
)
def test_a_line_lists_its_key_or_the_keys_of_its_folder(line, key, is_listed):
    assert ListedItems([line], printable).has_key("b", key) == is_listed


def test_only_the_lines_of_what_was_tried_leave_the_list():
    kept = ["b: setting policy: a: b", "b/a (version 1): copied without its class", "user bob: refused"]
    listed = ListedItems([*kept, "b/a (version 2): damaged", "c: unreadable", "user ann: refused"], printable)
    listed.take_versions("b", "a", ["2"])
    assert [listed.take_bucket(name) for name in "bcc"] == [False, True, True]
    assert listed.take_identity("user", "ann") and not listed.take_identity("group", "ann")
    assert list(listed.lines) == kept
