"""Describes the differences between a recorded and an actual S3 response.

A response may have additional headers and additional plain XML elements. Repeatable elements must be exactly the listed
ones, in order. The results of a multi-object delete may be in any order.
"""

from collections.abc import Iterator, Mapping
from typing import Any
from urllib.parse import unquote_plus
from xml.etree import ElementTree

from tests.replay.client import Answer
from tests.replay.placeholders import to_text
from tests.s3_replay.cases import Expected
from tests.s3_replay.values import Values, body_bytes

_REPEATED = frozenset(
    {
        "Bucket", "CommonPrefixes", "Contents", "DeleteMarker", "Deleted", "Error", "Grant", "Part", "Rule", "Tag",
        "Upload", "Version",
    }
)  # fmt: skip
_UNORDERED = frozenset({"Deleted", "Error"})
_NAMES = frozenset({"Delimiter", "Key", "KeyMarker", "Marker", "NextKeyMarker", "NextMarker", "Prefix", "StartAfter"})
"""Encoded where the client asks for encoding-type=url."""
_TYPE = "{http://www.w3.org/2001/XMLSchema-instance}type"


def differences(expected: Expected, answer: Answer, values: Values, target: str) -> list[str]:
    """Sentences, empty when the answer is the expected one. target: of the request."""
    if answer.status != expected.status:
        excerpt = to_text(answer.body[:400]).replace("\n", " ")
        return [f"status: expected {expected.status}, got {answer.status} {answer.problem} {excerpt}"]
    found = ["the body was cut short"] if answer.is_truncated else []
    for name, value in expected.headers.items():
        got = answer.values(name)
        if len(got) != 1 or not values.matches(value, got[0]):
            found.append(f"header {name}: expected {value!r}, got {got}")
    if expected.body is not None:
        wanted = body_bytes(expected.body, values.expand)
        if wanted != answer.body:
            found.append(f"body: expected {wanted[:80]!r} ({len(wanted)} bytes), got {answer.body[:80]!r}")
    if expected.code or expected.xml is not None:
        found += _document_differences(expected, answer, values, is_encoded="encoding-type=url" in target)
    return found


def _document_differences(expected: Expected, answer: Answer, values: Values, *, is_encoded: bool) -> Iterator[str]:
    try:
        got = parsed(answer.body)
    except ElementTree.ParseError as error:
        yield f"body: no XML ({error}): {answer.body[:200]!r}"
        return
    wanted: Mapping[str, Any] = {"Error": {"Code": expected.code}} if expected.code else expected.xml or {}
    (root, content), (got_root, got_content) = next(iter(wanted.items())), next(iter(got.items()))
    if root != got_root:
        yield f"body: expected a document {root}, got {got_root}"
    else:
        yield from _Comparison(values, is_encoded).differences(root, content, got_content)


def parsed(document: bytes) -> dict[str, Any]:
    """{root: content}; content: a text, or lists of what is below each name. Raises ElementTree.ParseError."""
    root = ElementTree.fromstring(document)
    return {_name(root): _content(root)}


def _name(element: ElementTree.Element) -> str:
    return element.tag.rpartition("}")[2]


def _content(element: ElementTree.Element) -> Any:
    if not len(element) and _TYPE not in element.attrib:
        return element.text or ""
    found: dict[str, list[Any]] = {"@type": [element.attrib[_TYPE]]} if _TYPE in element.attrib else {}
    for child in element:
        found.setdefault(_name(child), []).append(_content(child))
    return found


class _Comparison:
    def __init__(self, values: Values, is_encoded: bool) -> None:
        self._values = values
        self._is_encoded = is_encoded

    def differences(self, where: str, expected: Any, got: Any) -> Iterator[str]:
        """expected: as recorded; got: of parsed()."""
        if isinstance(expected, Mapping):
            got = got if isinstance(got, Mapping) else {}
            names = [*expected, *(name for name in got if name in _REPEATED and name not in expected)]
            for name in names:
                items = expected.get(name, [])
                items = items if isinstance(items, list) else [items]
                yield from self._of_items(f"{where}.{name}", name, items, got.get(name, []))
        elif isinstance(got, Mapping):
            yield f"{where}: expected {expected!r}, got {got}"
        elif not self._is_same_text(where.rpartition(".")[2], expected or "", got):
            yield f"{where}: expected {expected!r}, got {got!r}"

    def _of_items(self, where: str, name: str, expected: list[Any], got: list[Any]) -> Iterator[str]:
        if not got and expected in ([""], [None], [{}]):
            return
        if len(expected) != len(got):
            yield f"{where}: expected {len(expected)}, got {len(got)}: {str(got)[:300]}"
            return
        left = list(got)
        for number, item in enumerate(expected):
            found = [list(self.differences(where, item, other)) for other in (left if name in _UNORDERED else left[:1])]
            best = min(range(len(found)), key=lambda index: len(found[index]))
            yield from (text.replace(where, f"{where}[{number}]", 1) for text in found[best])
            left.pop(best)

    def _is_same_text(self, name: str, expected: str, got: str) -> bool:
        if self._is_encoded and name in _NAMES:
            expected, got = unquote_plus(expected), unquote_plus(got)
        if expected.lower() in ("true", "false"):
            return expected.lower() == got.lower()
        return self._values.matches(expected, got)
