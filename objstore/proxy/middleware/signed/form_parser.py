"""The fields and files of a formpost form. This module sends no requests and stores nothing.

The formpost protocol requires the fields to precede the first file, and ignores later fields. A form may have FIELDS
parts, and a field may have FIELD_BYTES bytes.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from objstore.core.names import wsgi_of
from objstore.http.body import RequestBody
from objstore.http.wsgi.form_data import FormError, FormParts

FIELD_BYTES = 8 << 10
FIELDS = 100
SIGNED = ("redirect", "max_file_size", "max_file_count", "expires")
"""The signed fields, in the order in which they follow the path in the signed message."""


class FileTooLarge(Exception):
    """A file is larger than the form allows."""


@dataclass(frozen=True, slots=True)
class FormFile:
    """A file in a form. `name` is the file name that the browser sent, or '' if the user chose no file."""

    name: str
    content_type: str
    content_encoding: str


def signed_message(wsgi_path: str, fields: Mapping[str, str]) -> bytes:
    """Returns the message that a form's signature covers.

    wsgi_path: /v1/account/container[/prefix], as a WSGI string.
    fields: The form's fields, as text.
    """
    signed = "\n".join([wsgi_path, *(wsgi_of(fields.get(name, "")) for name in SIGNED)])
    return signed.encode("latin-1", "replace")


class Form:
    """A form that is being received. `fields` is complete once next_file() has returned for the first time."""

    def __init__(self, body: RequestBody, content_type: str) -> None:
        """Raises FormError if the content type is not multipart/form-data with a boundary."""
        self.fields: dict[str, str] = {}
        self._parts = FormParts(body, content_type, FIELDS)

    def next_file(self) -> FormFile | None:
        """Skips the rest of the current file and returns the next one, or None at the end. Raises FormError."""
        while (part := self._parts.next_part()) is not None:
            if part.filename is not None:
                return FormFile(part.filename, part.content_type or "", part.header("Content-Encoding") or "")
            self._read_field(part.name)
        return None

    def pieces(self, most: int) -> Iterator[bytes]:
        """Yields the content of the current file. Raises FormError, or FileTooLarge after more than `most` bytes."""
        size = 0
        for piece in self._parts.content():
            size += len(piece)
            if size > most:
                raise FileTooLarge
            yield piece

    def _read_field(self, name: str) -> None:
        value = self._parts.value(FIELD_BYTES)
        if value is None:
            raise FormError(f"the field {name!r} is longer than {FIELD_BYTES} bytes")
        try:
            self.fields.setdefault(name, value.decode("utf-8"))
        except UnicodeDecodeError:
            raise FormError(f"the field {name!r} is not UTF-8") from None
