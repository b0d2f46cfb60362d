import pytest

from objstore.core.text_files import TextEncodingError, decoded

PLAIN = "[a]\nname = Zoë\n"
SAME = {
    "as it is": PLAIN.encode(),
    "with a byte-order mark": PLAIN.encode("utf-8-sig"),
    "Windows line ends": PLAIN.replace("\n", "\r\n").encode(),
    "old Mac line ends": PLAIN.replace("\n", "\r").encode(),
}


@pytest.mark.parametrize("data", SAME.values(), ids=SAME)
def test_what_an_editor_adds_means_nothing(data):
    assert decoded(data) == PLAIN


OTHERS = {
    "UTF-16 with a mark": (PLAIN.encode("utf-16"), 1, "byte 0xff is not UTF-8; save it as UTF-8"),
    "UTF-16 without": ("key\n".encode("utf-16-le"), 1, "it contains a NUL byte; save it as UTF-8"),
    "a code page": (PLAIN.encode("cp1252"), 2, "byte 0xeb is not UTF-8; save it as UTF-8"),
    "a code page, old Mac line ends": (b"a\rb\rc\xeb\r", 3, "byte 0xeb is not UTF-8; save it as UTF-8"),
}


@pytest.mark.parametrize("data, line, reason", OTHERS.values(), ids=OTHERS)
def test_another_encoding_is_named(data, line, reason):
    with pytest.raises(TextEncodingError) as raised:
        decoded(data)
    assert (raised.value.line, str(raised.value)) == (line, reason)


def test_latin_1_has_every_byte_and_yet_no_mark():
    assert decoded(b"\xef\xbb\xbfkey = \xeb\xff", "latin-1") == "key = \xeb\xff"
