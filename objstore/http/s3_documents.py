"""S3's XML documents: written from plain values, and parsed into elements without namespaces.

    document("LocationConstraint", "eu-west-1")
    document("ListAllMyBucketsResult", [("Owner", [("ID", "test")]), ("Buckets", [("Bucket", [...])])])

Text is escaped here. A key may contain characters that XML 1.0 cannot represent. These become U+FFFD, so that every
document parses. Clients that need such keys request encoding-type=url.

Anonymous clients can send documents, so parsing takes time and memory in proportion to the size, within the limits
below. The parser yields to other requests between slices.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Protocol
from xml.etree.ElementTree import Element, TreeBuilder
from xml.parsers import expat

lazy from objstore.runtime.concurrency.time_slice import TimeSlice

NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"
HEAD = '<?xml version="1.0" encoding="UTF-8"?>\n'
NODES_MAX = 125_000
"""The limit for elements and attributes in a request. 10,000 parts with five checksums each have 80,000."""
DEPTH_MAX = 32
"""The deepest document of S3 has fewer than ten levels."""
TEXT_CHARACTERS_MAX = 4096
"""The limit for a name or for the text between two tags. The longest values are keys, which have 1,024 bytes."""
_SLICE_BYTES = 16 << 10
_MARKUP_BYTES_MAX = 64 << 10
"""The limit for a tag or comment. Expat rescans an unfinished token with every slice, and reads a tag in one step."""
type Content = str | int | bool | Sequence[tuple[str, Content]]

_NEEDS_ESCAPE = re.compile('[&<>"\r\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff\ud800-\udfff]')
_NOT_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff\ud800-\udfff]")
_ESCAPES = {"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;", "\r": "&#13;"}


class MalformedDocument(Exception):
    """A document is not well-formed or exceeds a limit. The message is empty, or names the limit."""


class DocumentCheck(Protocol):
    """Receives the elements of a document while it is parsed. Its exceptions end the parsing."""

    def start(self, name: str, /) -> None: ...

    def text(self, text: str, /) -> None: ...

    def end(self, text: str, /) -> None: ...


def escaped(text: str) -> str:
    """Returns the text, escaped for use between tags."""
    if _NEEDS_ESCAPE.search(text) is None:
        return text
    for character, escape in _ESCAPES.items():
        text = text.replace(character, escape)
    return _NOT_XML.sub("\ufffd", text)


def document(root: str, content: Content = "", *, namespace: str = NAMESPACE) -> bytes:
    start = f'{root} xmlns="{namespace}"' if namespace else root
    return f"{HEAD}<{start}>{_inner(content)}</{root}>".encode()


def element(name: str, content: Content) -> str:
    """Renders one element. The name may include attributes, as in `Grantee xsi:type="Group"`."""
    return f"<{name}>{_inner(content)}</{name.partition(' ')[0]}>"


def _inner(content: Content) -> str:
    if isinstance(content, str):
        return escaped(content)
    if isinstance(content, bool):
        return "true" if content else "false"
    if isinstance(content, int):
        return str(content)
    return "".join([element(name, value) for name, value in content])


def read_document(body: bytes, root: str, check: DocumentCheck | None = None) -> Element:
    """Returns the root element, with namespaces removed from the names.

    Raises MalformedDocument if the document is malformed, has a DTD or entities, exceeds a limit or has another root.
    """
    try:
        found = _Reader(check).read(body)
    except expat.ExpatError, ValueError, LookupError:
        raise MalformedDocument from None
    if found.tag != root:
        raise MalformedDocument(f"The root element must be {root}, not {found.tag}.")
    return found


def text_in(parent: Element, name: str) -> str | None:
    """Returns the text of a child element without surrounding white space, or None if there is no such child."""
    child = parent.find(name)
    return None if child is None else (child.text or "").strip()


def _slices(body: bytes) -> Iterator[bytes]:
    """Yields a document in slices, and lets other requests run between them."""
    if len(body) <= _SLICE_BYTES:
        yield body
        return
    turns = TimeSlice()
    for start in range(0, len(body), _SLICE_BYTES):
        yield body[start : start + _SLICE_BYTES]
        turns.give()


class _Reader:
    """Builds the tree of one document and enforces the limits while it does so.

    Expat's namespace processing is off: it would copy the namespace, which the client chooses, into every name.
    """

    def __init__(self, check: DocumentCheck | None) -> None:
        self._check = check
        self._builder = TreeBuilder()
        self._node_count = 0
        self._depth = 0
        self._text_characters = 0
        self._unreported_bytes = 0

    def read(self, body: bytes) -> Element:
        """Raises MalformedDocument, and what Expat raises for a document that is not well-formed."""
        parser = expat.ParserCreate()
        parser.buffer_text = True
        parser.StartDoctypeDeclHandler = self._refuse_doctype
        parser.StartElementHandler = self._start
        parser.EndElementHandler = self._end
        parser.CharacterDataHandler = self._text
        for piece in _slices(body):
            if self._unreported_bytes > _MARKUP_BYTES_MAX:
                raise MalformedDocument(f"A tag or comment is longer than {_MARKUP_BYTES_MAX} bytes.")
            self._unreported_bytes += _SLICE_BYTES
            parser.Parse(piece, False)
        parser.Parse(b"", True)
        return self._builder.close()

    def _refuse_doctype(self, *_: object) -> None:
        """Entities can only be declared in a DTD, so none is ever expanded or fetched."""
        raise MalformedDocument

    def _start(self, name: str, attributes: dict[str, str]) -> None:
        self._text_characters = self._unreported_bytes = 0
        self._node_count += 1 + len(attributes)
        self._depth += 1
        if self._node_count > NODES_MAX:
            raise MalformedDocument(f"The document has more than {NODES_MAX} elements and attributes.")
        if self._depth > DEPTH_MAX:
            raise MalformedDocument(f"The document is nested more than {DEPTH_MAX} levels deep.")
        if len(name) > TEXT_CHARACTERS_MAX:
            raise MalformedDocument(f"The name of an element is longer than {TEXT_CHARACTERS_MAX} characters.")
        name = name.rpartition(":")[2]
        if self._check is not None:
            self._check.start(name)
        self._builder.start(name, attributes)

    def _end(self, name: str) -> None:
        self._text_characters = self._unreported_bytes = 0
        self._depth -= 1
        ended = self._builder.end(name.rpartition(":")[2])
        if self._check is not None:
            self._check.end(ended.text or "")

    def _text(self, text: str) -> None:
        self._unreported_bytes = 0
        self._text_characters += len(text)
        if self._text_characters > TEXT_CHARACTERS_MAX:
            raise MalformedDocument(f"The text of an element is longer than {TEXT_CHARACTERS_MAX} characters.")
        if self._check is not None:
            self._check.text(text)
        self._builder.data(text)
