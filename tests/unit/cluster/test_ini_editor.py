"""Edits of ini files, which must keep everything that they do not name."""

import codecs
from pathlib import Path

import pytest
from hypothesis import given, reject
from hypothesis import strategies as st

from objstore.cluster.ini_editor import IniEditor, read_text, write_text
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.disk.fs import Fs

PATH = Path("missing/a.conf")
PIECES = ["", "# note", "  ; note", "  more", "\tj = 2", "k = 1", "  k: 1 # why", "x = 2", "[a]", "[b]", "  [b]"]


def values(text):
    ini = read_ini(PATH, drafts={PATH: text})
    return {(name, key): entry.value for name, entries in ini.sections.items() for key, entry in entries.items()}


@pytest.mark.parametrize(
    ("before", "key", "after"),
    [
        ("k = 1\n# note\n  more\n  # end\n", "k", "k = 3\n# note\n  # end\n"),
        ("k = 1\n\n  j = 2\n", "k", "k = 3\n\n  j = 2\n"),
        ("k = 1   # why\n", "k", "k = 3   # why\n"),
        ("k = ; why\n", "k", "k = 3 ; why\n"),
        ("secret = # none yet\n", "secret", "secret = 3\n"),
        ("set k: 1\n", "k", "set k = 3\n"),
        ("K = 1", "k", "K = 1\nk = 3\n"),
        ("[b]\nk = 1\n[a]\nk = 1\n", "k", "[b]\nk = 1\n[a]\nk = 3\n"),
        ("# note\n  [b]\n", "k", "k = 3\n# note\n\n  [b]\n"),
    ],
)
def test_setting_a_key_keeps_comments_and_layout(before, key, after):
    editor = IniEditor(f"[a]\n{before}")
    editor.set("a", key, "3")
    assert str(editor) == f"[a]\n{after}"


@given(st.lists(st.sampled_from(PIECES), max_size=8), st.sampled_from(["3", "", "3\n4", None]))
def test_an_edit_keeps_all_other_values_and_comments(lines, value):
    text = "\n".join(["[a]", *lines])
    try:
        expected = values(text)
    except ConfigError:
        reject()
    editor = IniEditor(text)
    if value is None:
        editor.remove("a", "k")
        expected.pop(("a", "k"), None)
    else:
        editor.set("a", "k", value)
        expected["a", "k"] = value
    assert values(str(editor)) == expected and str(editor).count("note") == text.count("note")


@pytest.mark.parametrize("line_end", ["\n", "\r", "\r\n", "\n\n", "\n \n"])
def test_a_value_never_becomes_a_key_or_a_section(line_end):
    editor = IniEditor("[a]\nk = 1\n")
    editor.set("a", "k", line_end.join([r"100% \1", "[b]", "j = 2"]))
    assert values(str(editor)) == {("a", "k"): "100% \\1\n[b]\nj = 2"} and "\r" not in str(editor)


@pytest.mark.parametrize(("name", "encoding"), [("a.conf", "utf-8"), ("swift.conf", "latin-1")])
@pytest.mark.parametrize("mark", [b"", codecs.BOM_UTF8])
@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
def test_a_file_keeps_its_encoding_its_mark_and_its_line_endings(tmp_path, name, encoding, mark, line_end):
    def content(*lines):
        return mark + "".join(line + line_end for line in lines).encode(encoding)

    path = tmp_path / name
    path.write_bytes(content("[a]", "x = größe"))
    editor = IniEditor(read_text(path))
    editor.set("a", "k", "1\n2")
    write_text(path, str(editor), Fs())
    assert path.read_bytes() == content("[a]", "x = größe", "k = 1", "    2")
