import pytest

from objstore.admin.configuration.ini_edits import IniDraft, IniPlace


def edited(path, section, key, value):
    draft, place = IniDraft(), IniPlace(path, section, key)
    draft.put({place: draft.line_for(place, value)})
    draft.write()


@pytest.mark.parametrize(
    ("before", "value", "after"),
    [
        ("[a:b]\n# note\nk = 1\nx = 2\n", "3", "[a:b]\n# note\nk = 3\nx = 2\n"),
        ("[a:b]\nk = 1\n# note\n  more\n# x\nx = 2\n", None, "[a:b]\n# note\n# x\nx = 2\n"),
        ("[a:b]\nx = 1\n  more\n\n# next\n[c]\n", "3", "[a:b]\nx = 1\n  more\nk = 3\n\n# next\n[c]\n"),
        ("[a:b]\n  [c]\n", "3", "[a:b]\nk = 3\n\n  [c]\n"),
        ("[c]\nk = 1", "3", "[c]\nk = 1\n\n[a:b]\nk = 3\n"),
        ("[DEFAULT]\nk = 1\n[a:b]\nk = 2\n", "3", "[DEFAULT]\nk = 1\n[a:b]\nset k = 3\n"),
        ("[a:b]\r\nk = 1\r\n", "", "[a:b]\r\nk =\r\n"),
        ("[a:b]\n", "1\n2", "[a:b]\nk = 1\n    2\n"),
    ],
)
def test_an_edit_changes_only_its_key(tmp_path, before, value, after):
    path = tmp_path / "a.conf"
    path.write_bytes(before.encode())
    edited(path, "a:b", "k", value)
    assert path.read_bytes().decode() == after


def test_in_a_directory_a_key_is_removed_from_every_file_and_added_beside_its_filter(tmp_path):
    files = {"1.conf": "[a:b]\nuse = x\nk = 1\n", "2.conf": "[a:b]\nk = 2\n"}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    edited(tmp_path, "a:b", "k", None)
    edited(tmp_path, "a:b", "new", "3")
    assert [(tmp_path / name).read_text() for name in files] == ["[a:b]\nuse = x\nnew = 3\n", "[a:b]\n"]
