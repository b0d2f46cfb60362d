"""A streaming parser for multipart/form-data (RFC 7578). It sends no requests and stores nothing.

The formpost protocol requires the fields to precede the first file, and ignores later fields. A form may have FIELDS
parts, and a field may have FIELD_BYTES bytes. The underlying parser's own limits apply to headers.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from multipart import MultipartError, MultipartSegment, PushMultipartParser, parse_options_header

from objstore.core.names import wsgi_of
from objstore.http.body import RequestBody

FIELD_BYTES = 8 << 10
FIELDS = 100
_PIECE_BYTES = 64 << 10
_FORM = "multipart/form-data"
_BOUNDARY_BYTES = 70


SIGNED = ("redirect", "max_file_size", "max_file_count", "expires")
"""The signed fields, in the order in which they follow the path in the signed message."""


class FormError(Exception):
    """The body is not a valid form. The message gives the reason."""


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
        self._parser = PushMultipartParser(_boundary(content_type), max_segment_count=FIELDS, header_charset="utf-8")
        self._events = self._parse(body)
        self._file: FormFile | None = None
        self._is_open = False

    def next_file(self) -> FormFile | None:
        """Skips the rest of the current file and returns the next one, or None at the end. Raises FormError."""
        while self._is_open:
            self._data()
        for event in self._events:
            if isinstance(event, MultipartSegment):
                if event.filename is not None:
                    self._is_open = True
                    return FormFile(event.filename, event.content_type or "", event.header("Content-Encoding") or "")
                self._read_field(event)
        return None

    def pieces(self, most: int) -> Iterator[bytes]:
        """Yields the content of the current file. Raises FormError, or FileTooLarge after more than `most` bytes."""
        size = 0
        while self._is_open:
            piece = self._data()
            size += len(piece)
            if size > most:
                raise FileTooLarge
            if piece:
                yield piece

    def _data(self) -> bytes:
        event = next(self._events, None)
        if isinstance(event, (bytes, bytearray)):
            return bytes(event)
        self._is_open = False
        return b""

    def _read_field(self, segment: MultipartSegment) -> None:
        value = b""
        for event in self._events:
            if not isinstance(event, (bytes, bytearray)):
                break
            value += event
            if len(value) > FIELD_BYTES:
                raise FormError(f"the field {segment.name!r} is longer than {FIELD_BYTES} bytes")
        try:
            self.fields.setdefault(segment.name, value.decode("utf-8"))
        except UnicodeDecodeError:
            raise FormError(f"the field {segment.name!r} is not UTF-8") from None

    def _parse(self, body: RequestBody) -> Iterator[MultipartSegment | bytearray | None]:
        """Yields, for each part of the form, its headers, the pieces of its body, and then None."""
        parser = self._parser
        try:
            while not parser.closed:
                yield from parser.parse(body.read_some(_PIECE_BYTES))
        except (MultipartError, UnicodeDecodeError) as error:
            raise FormError(str(error) or "the form cannot be read") from None


def _boundary(content_type: str) -> str:
    try:
        kind, options = parse_options_header(content_type)
    except (ValueError, UnicodeError):
        kind, options = "", {}
    boundary = options.get("boundary", "")
    if kind.lower() != _FORM or not 0 < len(boundary) <= _BOUNDARY_BYTES or not boundary.isascii():
        raise FormError("expected multipart/form-data with a boundary")
    return str(boundary)


def is_form(content_type: str) -> bool:
    return content_type.partition(";")[0].strip().lower() == _FORM
