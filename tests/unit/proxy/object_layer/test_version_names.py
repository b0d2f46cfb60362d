"""The names of core/version_names.py, and the rows of the links that kept keys have."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from objstore.core.errors import BadRequest
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import (
    legacy_prefix,
    parse_id,
    parse_version_name,
    version_name,
)
from objstore.proxy.object_layer.kept_keys import version_of_row

names = st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]), min_size=1, max_size=4)
stamps = st.builds(Timestamp, st.integers(1, 999_999_999_999_999))


def test_the_recorded_name_of_a_version():
    assert version_name("o", Timestamp.parse("1795232479.96376")) == "\0o\x008204767520.03623"


@given(names, stamps)
def test_a_version_name_can_be_read(obj, at):
    assert parse_version_name(version_name(obj, at)) == (obj, at.normal)
    assert parse_id(at.normal) == at


@given(names, stamps, stamps)
def test_the_newest_version_sorts_first(obj, one, other):
    if one > other:
        assert version_name(obj, one) < version_name(obj, other)


@given(names.filter(lambda name: "/" not in name), names, stamps, st.booleans())
def test_a_link_leads_to_its_own_version(container, obj, at, is_quoted_whole):
    path = f"/v1/AUTH_a/\0versions\0{container}/{version_name(obj, at)}"
    shown = quoted(path).replace(".", "%2E") if is_quoted_whole else quoted(path)
    assert version_of_row({"name": obj, "symlink_path": shown}, container) == at.normal
    assert version_of_row({"name": f"{obj}x", "symlink_path": shown}, container) is None
    assert version_of_row({"name": obj, "symlink_path": shown}, f"{container}x") is None
    assert version_of_row({"name": obj, "symlink_path": f"/v1/AUTH_a/c{shown}"}, container) is None
    assert version_of_row({"name": obj}, container) is None


@pytest.mark.parametrize("name", ["o", "\0o", "\0", "\0o\0", "\0o\0x", ""])
def test_other_names_are_no_versions(name):
    assert parse_version_name(name) is None


@pytest.mark.parametrize("text", ["", "x", "-1", "nan", "inf", "1e9999", "0x10", " 1", "\u0661", "1_"])
def test_texts_that_are_no_id(text):
    with pytest.raises(BadRequest):
        parse_id(text)


@pytest.mark.parametrize(
    ("name", "prefix"), [("o", "001o/"), ("☃/x", "005☃/x/"), ("a" * 4095, "fff" + "a" * 4095 + "/")]
)
def test_legacy_names_count_bytes(name, prefix):
    assert legacy_prefix(name) == prefix
