"""Decodes text files that users write in an editor, such as configuration files and lists.

Windows editors and spreadsheets add a byte order mark, which is removed. They may also write UTF-16 or a legacy code
page. That is reported as an error, because a guess at the encoding could silently change the content.
"""

from __future__ import annotations

import codecs

_UTF16 = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)


class TextEncodingError(ValueError):
    """The bytes are not in the expected encoding. The message names their encoding or the first invalid byte.

    line: The line of the error, starting at 1.
    """

    def __init__(self, reason: str, line: int = 1) -> None:
        super().__init__(reason)
        self.line = line


def without_bom(data: bytes) -> bytes:
    """Removes the byte order mark from a text, or from its beginning. Raises TextEncodingError for UTF-16."""
    # The files that we read begin with an ASCII character, so UTF-16 without a mark has a zero in its first two bytes.
    if data.startswith(_UTF16) or b"\0" in data[:2]:
        raise TextEncodingError("it is UTF-16; save it as UTF-8")
    return data.removeprefix(codecs.BOM_UTF8)


def decoded(data: bytes, encoding: str = "utf-8") -> str:
    """Decodes a whole text, and converts all line endings to line feeds. Raises TextEncodingError."""
    plain = without_bom(data)
    try:
        text = plain.decode(encoding)
    except UnicodeDecodeError as error:
        before = _with_newlines(plain[: error.start].decode(encoding))
        raise TextEncodingError(
            f"byte 0x{plain[error.start]:02x} is not {encoding.upper()}; save it as {encoding.upper()}",
            before.count("\n") + 1,
        ) from None
    return _with_newlines(text)


def _with_newlines(text: str) -> str:
    return text.replace("\r\n", "\n").replace("\r", "\n")
