"""The objects of a listing, processed column by column. The module is pure.

A page has a thousand rows or more, and Python code that runs for each row costs more than the rest of the request.
Wherever possible, one call therefore reads or writes a whole column.
"""

from collections.abc import Mapping, Sequence
from string import ascii_letters, digits, punctuation
from typing import Any, NamedTuple

from objstore.core.row_etag import etag_of_row
from objstore.http.s3_documents import escaped

_KEYS = ("bytes", "hash", "name", "content_type", "last_modified")
"""The keys of a container server's row, in its order. The first has a number as its value, and the others strings."""
_QUOTES = 18
"""The number of quotation marks in such a row."""
_UNQUOTED = (ascii_letters + digits + "-._~/\n").encode()
_UNESCAPED = (ascii_letters + digits + punctuation + " \n").translate(str.maketrans("", "", '&<>"')).encode()
_PERCENT = ord("%")


class ObjectColumns(NamedTuple):
    """The columns of a page. sizes and modified are in the Swift API's format, and etags in S3's, without quotes."""

    sizes: Sequence[str]
    etags: Sequence[str]
    names: Sequence[str]
    modified: Sequence[str]


def objects_of(rows: Sequence[Mapping[str, Any]]) -> ObjectColumns:
    return ObjectColumns(
        [str(row["bytes"]) for row in rows],
        [etag_of_row(row) for row in rows],
        [row["name"] for row in rows],
        [row["last_modified"] for row in rows],
    )


def plain_objects(text: str) -> ObjectColumns | None:
    """Extracts the objects from a JSON listing without parsing it, or returns None if that is not possible.

    It is possible if every row is in the container server's plain format. Most pages are, and parsing their JSON would
    take three times as long.
    """
    if "\\" in text:
        return None
    # Without a backslash every quotation mark begins or ends a string.
    pieces = text.split('"')
    count = len(pieces) // _QUOTES
    if count == 0 or len(pieces) != count * _QUOTES + 1:
        return None
    places = (1, 3, 7, 11, 15)
    if any(pieces[place::_QUOTES].count(key) != count for place, key in zip(places, _KEYS, strict=True)):
        return None
    etags = pieces[5::_QUOTES]
    if ";" in "".join(etags):
        return None
    return ObjectColumns(
        [piece.strip(": ,") for piece in pieces[2::_QUOTES]], etags, pieces[9::_QUOTES], pieces[17::_QUOTES]
    )


def escaped_names(names: Sequence[str], *, is_encoded: bool) -> Sequence[str]:
    """Returns the names escaped for XML. If is_encoded is true, they are percent-encoded except for slashes."""
    together = "\n".join(names)
    if together.count("\n") >= len(names):
        return [_quoted(name).replace("\n", "%0A") if is_encoded else escaped(name) for name in names]
    # Names rarely need escaping, and one pass over all their bytes detects whether any does.
    if not together.encode("utf-8", "surrogateescape").translate(None, _UNQUOTED if is_encoded else _UNESCAPED):
        return names
    return (_quoted(together) if is_encoded else escaped(together)).split("\n")


def _quoted(text: str) -> str:
    """Percent-encodes a text except for its newlines.

    It makes one pass for each distinct unsafe byte value, of which names have few, instead of a step for each byte.
    """
    data = text.encode("utf-8", "surrogateescape")
    unsafe = set(data.translate(None, _UNQUOTED)) - {_PERCENT}
    data = data.replace(b"%", b"%25")  # This comes first, because the other replacements introduce percent signs.
    for value in unsafe:
        data = data.replace(bytes((value,)), b"%%%02X" % value)
    return data.decode("ascii")
