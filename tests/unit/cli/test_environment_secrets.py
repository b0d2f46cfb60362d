"""Secrets that come from a variable or from the file that it names."""

import pytest

from objstore.cli.environment import secret
from objstore.cli.terminal import CommandError


@pytest.mark.parametrize("content", [b"a b", b"a b\n", b"a b\r\n", b"\xef\xbb\xbfa b\r\n\r\n"])
def test_a_file_gives_the_same_secret_however_it_was_saved(tmp_path, content):
    (tmp_path / "key").write_bytes(content)
    assert secret({"KEY": "", "KEY_FILE": str(tmp_path / "key")}, "KEY") == "a b"


def test_a_variable_is_used_as_it_is_and_an_empty_one_is_unset():
    assert secret({"KEY": "a b", "KEY_FILE": ""}, "KEY") == "a b"
    assert secret({"KEY": ""}, "KEY") is None


@pytest.mark.parametrize(
    ("value", "content", "message"),
    [
        ("a", b"b", "KEY and KEY_FILE are both set"),
        ("", None, "cannot be read"),
        ("", b" \n", "is empty"),
        ("", "key".encode("utf-16"), "save it as UTF-8"),
        ("", b"k" * 70_000, "larger than 64 KiB"),
    ],
    ids=["both", "missing", "empty", "utf-16", "large"],
)
def test_an_unusable_file_is_refused_with_the_cause(tmp_path, value, content, message):
    if content is not None:
        (tmp_path / "key").write_bytes(content)
    with pytest.raises(CommandError, match=message):
        secret({"KEY": value, "KEY_FILE": str(tmp_path / "key")}, "KEY")
