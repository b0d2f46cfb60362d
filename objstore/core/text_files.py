"""Decodes text files that users write in an editor, such as configuration files and lists.

Windows editors and spreadsheets add a byte order mark, which is removed. They may also write UTF-16 or a legacy code
page. That is reported as an error, because a guess at the encoding could silently change the content.
"""

import codecs


class TextEncodingError(ValueError):
    """The bytes are not in the expected encoding. The message names the first invalid byte.

    line: The line of the error, starting at 1.
    """

    def __init__(self, reason: str, line: int = 1) -> None:
        super().__init__(reason)
        self.line = line


def decoded(data: bytes, encoding: str = "utf-8") -> str:
    """Decodes a whole text, and converts all line endings to line feeds. Raises TextEncodingError."""
    plain = data.removeprefix(codecs.BOM_UTF8)
    try:
        text = plain.decode(encoding)
    except UnicodeDecodeError as error:
        before = _with_newlines(plain[: error.start].decode(encoding))
        raise TextEncodingError(
            f"byte 0x{plain[error.start]:02x} is not {encoding.upper()}; save it as {encoding.upper()}",
            before.count("\n") + 1,
        ) from None
    if "\0" in text:
        line = _with_newlines(text.partition("\0")[0]).count("\n") + 1
        raise TextEncodingError("it contains a NUL byte; save it as UTF-8", line)
    return _with_newlines(text)


def _with_newlines(text: str) -> str:
    return text.replace("\r\n", "\n").replace("\r", "\n")
