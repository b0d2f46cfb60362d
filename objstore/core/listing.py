"""Listings of accounts and containers: the selection and format of a page, and its text and XML forms.

An item is the mapping that appears in the JSON form:

    in an account     {name, count, bytes, last_modified[, storage_policy]}
    in a container    {bytes, hash, name, content_type, last_modified[, version_id, position or mark]}
    in either         {subdir}

The storage servers and the proxy's listing filter share these rules. A name may contain any character, so all values
are escaped for XML (CVE-2013-2161). Characters that XML 1.0 cannot represent become U+FFFD, so that a page always
parses.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from objstore.core.errors import BadRequest
from objstore.core.http.accept import best_match

TEXT = "text/plain"
JSON = "application/json"
XML = "application/xml"
TEXT_XML = "text/xml"

WRITE_TIMES = "write_times"
"""The query parameter that makes last_modified the time of each object's PUT, instead of its last PUT or POST."""
OF_VERSIONS = "of_versions"
"""The query parameter that hides the version id at the end of each name from the delimiter (core/version_names.py).

In a bucket with entries (core/entries.py), it also selects all live rows, under their stored names.
"""
VERSION_ID_KEY = "version_id"
"""The JSON key with the id of a current row that is a version."""
POSITION = "position"
"""The JSON key, in a listing with OF_VERSIONS, that has the position of a null entry in the form of an id."""
MARK = "mark"
"""The JSON key, in a listing with OF_VERSIONS, that has the mark of an entry if it has one (core/timestamp.py)."""

_OFFERED = (TEXT, JSON, XML, TEXT_XML)
_BY_FORMAT = {"plain": TEXT, "json": JSON, "xml": XML}
_XML_HEAD = '<?xml version="1.0" encoding="UTF-8"?>\n'
_NOT_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")

_CONTAINER_KEYS = ("name", "count", "bytes", "last_modified", "storage_policy")
_OBJECT_KEYS = ("name", "hash", "bytes", "content_type", "last_modified")


@dataclass(frozen=True, slots=True)
class Selection:
    """The requested part of a listing. An empty string means that the parameter is absent.

    limit: The number of items, including subdirectories.
    path: Lists the objects directly in that pseudo-directory, and overrides prefix and delimiter.
    reverse: The page still begins at marker, and has the names below it, down to end_marker.
    allow_reserved: Includes the names that begin with NUL.
    has_write_times: See WRITE_TIMES.
    is_of_versions: See OF_VERSIONS.
    imported_id: With is_of_versions, a server lists only the rows that have it (core/imported_ids.py).
    """

    limit: int
    marker: str = ""
    end_marker: str = ""
    prefix: str = ""
    delimiter: str = ""
    path: str | None = None
    reverse: bool = False
    allow_reserved: bool = False
    has_write_times: bool = False
    is_of_versions: bool = False
    imported_id: str = ""

    @property
    def scope(self) -> tuple[str, str]:
        """The prefix and the delimiter that take effect."""
        if self.path is None:
            return self.prefix, self.delimiter
        return self.path.rstrip("/") + "/" if self.path else "", "/"

    def subdir_of(self, name: str) -> str:
        """Returns the subdirectory that contains a name or equals it, or "" if there is none."""
        prefix, delimiter = self.scope
        if self.is_of_versions and (end := name.rfind("\0")) > 0:
            name = name[:end]
        at = name.find(delimiter, len(prefix)) if delimiter and name.startswith(prefix) else -1
        return name[: at + len(delimiter)] if at >= 0 else ""


class OverLimit(BadRequest):
    """The requested page is larger than the cluster's limit (412)."""


def listing_type(format_parameter: str | None, accept: str | None) -> str | None:
    """Returns the media type of a listing, or None if no supported type is acceptable (406).

    A known format parameter overrides Accept, and an unknown one is ignored. Text wins if several types are equally
    acceptable. Raises BadRequest for an invalid Accept header (RFC 9110, section 12.5.1).
    """
    if format_parameter:
        known = _BY_FORMAT.get(format_parameter.lower())
        if known is not None:
            return known
    if not accept or accept == "*/*":
        return TEXT
    return best_match(accept, _OFFERED)


def page_limit(parameter: str | None, most: int) -> int:
    """Returns the limit parameter if it consists of decimal digits, or else `most`. Raises OverLimit above `most`."""
    if not parameter or not (parameter.isascii() and parameter.isdigit()):
        return most
    limit = int(parameter[:20])
    if limit > most:
        raise OverLimit(f"Maximum limit is {most}")
    return limit


def to_text(items: Iterable[Mapping[str, Any]]) -> bytes:
    """Formats a page with one name or subdirectory per line. An empty page gives an empty body."""
    return "".join([f"{item['name'] if 'name' in item else item['subdir']}\n" for item in items]).encode(
        "utf-8", "surrogateescape"
    )


def to_xml_account(account: str, items: Iterable[Mapping[str, Any]]) -> bytes:
    lines = [f"{_XML_HEAD}<account name={_attribute(account)}>"]
    lines += [_element("container", item, _CONTAINER_KEYS) for item in items]
    lines.append("</account>")
    return "\n".join(lines).encode()


def to_xml_container(container: str, items: Iterable[Mapping[str, Any]]) -> bytes:
    elements = "".join([_element("object", item, _OBJECT_KEYS) for item in items])
    name = _attribute(container)
    if not elements:
        return f"{_XML_HEAD}<container name={name} />".encode()
    return f"{_XML_HEAD}<container name={name}>{elements}</container>".encode()


def after_prefix(prefix: str) -> str | None:
    """Returns the least string, in code point order, that is greater than all strings with this prefix, or None."""
    for end in range(len(prefix), 0, -1):
        point = ord(prefix[end - 1]) + 1
        if point <= 0x10FFFF:
            # Surrogates cannot be encoded as UTF-8, so the next storable code point is U+E000.
            return prefix[: end - 1] + chr(0xE000 if 0xD800 <= point <= 0xDFFF else point)
    return None


def _element(kind: str, item: Mapping[str, Any], keys: tuple[str, ...]) -> str:
    if "subdir" in item:
        name = _attribute(item["subdir"])
        # In an account listing, a subdirectory's name appears only as an attribute.
        if kind == "container":
            return f"<subdir name={name} />"
        return f"<subdir name={name}><name>{_escaped(item['subdir'])}</name></subdir>"
    fields = "".join([f"<{key}>{_escaped(str(item[key]))}</{key}>" for key in keys if key in item])
    return f"<{kind}>{fields}</{kind}>"


def _escaped(text: str) -> str:
    text = text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
    return text if text.isalnum() else _NOT_XML.sub("\ufffd", text)


def _attribute(text: str) -> str:
    text = _escaped(text).replace("\n", "&#10;").replace("\r", "&#13;").replace("\t", "&#9;")
    if '"' not in text:
        return f'"{text}"'
    if "'" not in text:
        return f"'{text}'"
    return '"{}"'.format(text.replace('"', "&quot;"))
