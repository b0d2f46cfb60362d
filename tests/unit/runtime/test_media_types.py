"""runtime/media_types.py gives the same results on every Python."""

import pytest

from objstore.runtime.media_types import guess_media_type, known_types, media_type_from


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("a/notes.txt", "text/plain"),
        ("UPPER.HTML", "text/html"),
        ("app.js", "text/javascript"),
        ("readme.md", "text/markdown"),
        ("photo.webp", "image/webp"),
        ("font.woff2", "font/woff2"),
        ("a.tar.gz", "application/x-tar"),
        ("a.tgz", "application/x-tar"),
        ("a.gz", None),
        ("a.unknown", None),
        ("dir.txt/none", None),
        (".txt", None),
        ("", None),
    ],
)
def test_the_ending_of_a_name_tells_its_type(name, expected):
    assert media_type_from(known_types([]), name) == expected


@pytest.mark.parametrize("name", ["http://[a.txt", "//[a.txt", "data:a.txt", "at 12:30?.txt", "x://y/a.html;b.txt"])
def test_a_name_is_no_url(name):
    assert guess_media_type(name) == "text/plain"


def test_a_file_of_the_system_replaces_and_adds_types(tmp_path):
    file = tmp_path / "mime.types"
    file.write_text("\ufefftext/x-log  log out # both\n\napplication/x-none\ntext/x-plain txt\n")
    types = known_types([str(tmp_path / "missing"), str(file)])
    assert [media_type_from(types, name) for name in ("a.out", "a.txt", "a.html")] == [
        "text/x-log",
        "text/x-plain",
        "text/html",
    ]
