"""A streaming parser for multipart/form-data (RFC 7578), for the form uploads of both APIs.

It buffers at most one piece of the body. The underlying parser's own limits apply to the headers of a part.
"""

from collections.abc import Iterator

from multipart import MultipartError, MultipartSegment, PushMultipartParser, parse_options_header

from objstore.http.body import RequestBody

_PIECE_BYTES = 64 << 10
_PREAMBLE_BYTES_MAX = 128 << 10
_FORM = "multipart/form-data"
_BOUNDARY_BYTES = 70


class FormError(Exception):
    """The body is not a valid form. The message gives the reason."""


class FormParts:
    """The parts of a form that is being received. Every method raises FormError if the form is malformed."""

    def __init__(self, body: RequestBody, content_type: str, parts_max: int) -> None:
        self._parser = PushMultipartParser(_boundary(content_type), max_segment_count=parts_max, header_charset="utf-8")
        self._events = self._parse(body)
        self._is_open = False

    def next_part(self) -> MultipartSegment | None:
        """Skips the rest of the current part and returns the headers of the next one, or None at the end."""
        for event in self._events:
            if isinstance(event, MultipartSegment):
                self._is_open = True
                return event
        self._is_open = False
        return None

    def content(self) -> Iterator[bytes]:
        """Yields the unread content of the current part, in pieces that are not empty."""
        while self._is_open:
            event = next(self._events, None)
            if not isinstance(event, (bytes, bytearray)):
                self._is_open = False
            elif event:
                yield bytes(event)

    def value(self, bytes_max: int) -> bytes | None:
        """Returns the content of the current part, or None if it is longer than bytes_max."""
        found = bytearray()
        for piece in self.content():
            found += piece
            if len(found) > bytes_max:
                return None
        return bytes(found)

    def _parse(self, body: RequestBody) -> Iterator[MultipartSegment | bytearray | None]:
        """Yields, for each part of the form, its headers, the pieces of its body, and then None."""
        parser, skipped_bytes = self._parser, 0
        try:
            while not parser.closed:
                if skipped_bytes > _PREAMBLE_BYTES_MAX:
                    raise FormError(f"no boundary was found in {_PREAMBLE_BYTES_MAX} bytes")
                data = body.read_some(_PIECE_BYTES)
                skipped_bytes += len(data)
                for event in parser.parse(data):
                    skipped_bytes = 0
                    yield event
        except (MultipartError, UnicodeDecodeError) as error:
            raise FormError(str(error) or "the form cannot be read") from None


def is_form(content_type: str) -> bool:
    return content_type.partition(";")[0].strip().lower() == _FORM


def _boundary(content_type: str) -> str:
    try:
        kind, options = parse_options_header(content_type)
    except ValueError, UnicodeError:
        kind, options = "", {}
    boundary = options.get("boundary", "")
    if kind.lower() != _FORM or not 0 < len(boundary) <= _BOUNDARY_BYTES or not boundary.isascii():
        raise FormError("expected multipart/form-data with a boundary")
    return str(boundary)
