"""Parsing, validation and encoding of the tags of objects and buckets. The module is pure.

A tag set is encoded as in the header x-amz-tagging, `project=moon&owner=Jos%C3%A9`, sorted by key. It is stored in:

    X-Object-Transient-Sysmeta-S3-Tags    for an object, in the format of core/object_tags.py
    X-Container-Sysmeta-S3-Tags           for a bucket, in the format of core/long_values.py

The limits are those of docs.aws.amazon.com/AmazonS3/latest/userguide/object-tagging.html and API_control_S3Tag.html.
"""

import unicodedata
from collections.abc import Iterable, Mapping
from urllib.parse import parse_qsl, quote
from xml.etree.ElementTree import Element

from objstore.core.http.headers import environ_key
from objstore.core.object_tags import TAGS_HEADER, decode_tags, encoded_tags, stored_tags, tags_header
from objstore.http.s3_documents import Content, document
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument

Tags = Mapping[str, str]
OF_BUCKET = "s3-tags"
"""The name of a bucket's tags in its container's system metadata."""
OBJECT_TAGS_MAX, BUCKET_TAGS_MAX = 10, 50
_KEY_MAX, _VALUE_MAX = 128, 256
_PIECE = 4096
"""The most characters in one header. Other servers accept lines of 8 KiB."""
_CATEGORIES = "LNZ"
_SIGNS = "_.:/=+-@"
_RESERVED = "aws:"


def of_document(body: bytes, most: int) -> Tags:
    """Parses the tags in a request's Tagging document. Raises S3Error."""
    sets = parsed(body, "Tagging").findall("TagSet")
    if len(sets) != 1:
        raise S3Error("MalformedXML", "Tagging must have exactly one TagSet.")
    return of_element(sets[0], most)


def of_element(element: Element, most: int) -> Tags:
    """Parses the tags in a TagSet element, or in the Tags element of a new bucket. Raises S3Error."""
    pairs = []
    for tag in element:
        key, value = tag.findtext("Key"), tag.findtext("Value")
        if key is None or value is None:
            raise S3Error("MalformedXML", f"{element.tag} must contain Tag elements, each with one Key and one Value.")
        pairs.append((key, value))
    return checked(pairs, most)


def of_header(text: str) -> Tags:
    """Parses the tags in the header x-amz-tagging. Raises S3Error."""
    try:
        pairs = parse_qsl(text, keep_blank_values=True, errors="strict", max_num_fields=1000)
    except ValueError:
        raise invalid_argument(
            "x-amz-tagging", text, "x-amz-tagging must be encoded as a URL query in UTF-8."
        ) from None
    return checked(pairs, OBJECT_TAGS_MAX)


def checked(pairs: Iterable[tuple[str, str]], most: int) -> Tags:
    """Validates (key, value) pairs and returns them as a tag set, sorted by key. Raises S3Error."""
    found: dict[str, str] = {}
    for key, value in pairs:
        if not 1 <= len(key) <= _KEY_MAX:
            raise S3Error("InvalidTag", f"A tag key must have 1 to {_KEY_MAX} characters.", {"TagKey": key})
        if len(value) > _VALUE_MAX:
            raise S3Error(
                "InvalidTag",
                f"A tag value can have at most {_VALUE_MAX} characters.",
                {"TagKey": key, "TagValue": value},
            )
        if not _is_allowed(key + value):
            allowed = f"letters, digits, spaces and {' '.join(_SIGNS)}"
            raise S3Error("InvalidTag", f"A tag can contain only {allowed}.", {"TagKey": key})
        if key.lower().startswith(_RESERVED):
            raise S3Error("InvalidTag", f"Tag keys that begin with {_RESERVED} are reserved.", {"TagKey": key})
        if key in found:
            raise S3Error("InvalidTag", "Two tags have the same key.", {"TagKey": key})
        found[key] = value
        if len(found) > most:
            raise S3Error("InvalidTag", f"At most {most} tags are allowed.")
    return dict(sorted(found.items()))


def _is_allowed(text: str) -> bool:
    return all(character in _SIGNS or unicodedata.category(character)[0] in _CATEGORIES for character in text)


def render_tags(tags: Tags) -> bytes:
    content: Content = [("Tag", [("Key", key), ("Value", value)]) for key, value in tags.items()]
    return document("Tagging", [("TagSet", content)])


# The stored form


def text(tags: Tags) -> str:
    """Encodes tags as in x-amz-tagging."""
    return "&".join([f"{quote(key, safe='')}={quote(value, safe='')}" for key, value in tags.items()])


def of_text(text: str) -> Tags:
    """Decodes the result of text()."""
    return dict(decode_tags(text))


def stored(tags: Tags, replaced: Iterable[str] = ()) -> dict[str, str]:
    """Returns the headers that store an object's tags. An empty set needs none.

    replaced: The names of the existing headers. Tag headers that the new set does not need are set to ''.
    """
    whole = text(tags)
    pieces = [whole[start : start + _PIECE] for start in range(0, len(whole), _PIECE)]
    emptied = {each: "" for each in replaced if each == TAGS_HEADER or each.startswith(f"{TAGS_HEADER}-")}
    return emptied | {tags_header(index): piece for index, piece in enumerate(pieces)}


def load(headers: Mapping[str, str]) -> Tags:
    """Returns an object's tags, given its response headers with lower-case names."""
    return dict(stored_tags(headers.get))


def number(headers: Mapping[str, str]) -> int:
    """Returns the number of tags that load() would find."""
    whole = encoded_tags(headers.get)
    return whole.count("&") + 1 if whole else 0


def of_upload(environ: Mapping[str, str]) -> dict[str, str]:
    """Returns the headers that store the x-amz-tagging of a PUT, as environ keys. Raises S3Error."""
    header = environ.get("HTTP_X_AMZ_TAGGING")
    if not header:
        return {}
    return {environ_key(name): value for name, value in stored(of_header(header)).items()}


def of_copy(environ: Mapping[str, str], source: Mapping[str, str]) -> dict[str, str]:
    """Returns the headers that store the tags of a copy, as environ keys. Raises S3Error.

    x-amz-tagging-directive selects the source's tags or the request's.
    source: The source's response headers, with lower-case names.
    """
    directive = environ.get("HTTP_X_AMZ_TAGGING_DIRECTIVE", "COPY")
    if directive not in ("COPY", "REPLACE"):
        raise invalid_argument("x-amz-tagging-directive", directive, "x-amz-tagging-directive must be COPY or REPLACE.")
    tags = load(source) if directive == "COPY" else of_header(environ.get("HTTP_X_AMZ_TAGGING", ""))
    return {environ_key(name): value for name, value in stored(tags, source).items()}
