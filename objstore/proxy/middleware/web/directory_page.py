"""The HTML rendering of one page of a directory listing. This module does no I/O.

All text from names and metadata is escaped. Links to objects start with ./ so that a name cannot act as a URL scheme
(javascript:…). The stylesheet link gets the same prefix if its name could.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from html import escape
from typing import Any
from urllib.parse import quote

from objstore.core.http.headers import is_true

_STYLE = """\
   h1 {font-size: 1em; font-weight: bold;}
   th {text-align: left; padding: 0px 1em 0px 1em;}
   td {padding: 0px 1em 0px 1em;}
   a {text-decoration: none;}
   .size {text-align: right;}
"""
_UNITS = ("bytes", "KB", "MB", "GB", "TB", "PB", "EB")


_DIRECTORY_TYPE = "application/directory"


@dataclass(frozen=True, slots=True)
class SiteConfig:
    """The website configuration of a container (X-Container-Meta-Web-…), with values as text."""

    index: str = ""
    error: str = ""
    has_listings: bool = False
    refuses_listings: bool = False
    css: str = ""
    label: str = ""
    directory_type: str = _DIRECTORY_TYPE

    @classmethod
    def of(cls, metadata: Mapping[str, str]) -> SiteConfig | None:
        """Returns the configuration, or None if the container is not a site.

        metadata: The container's metadata, with lower-case names without their prefix, and values as text.
        """
        index, error = metadata.get("web-index", "").strip(), metadata.get("web-error", "").strip()
        listings = metadata.get("web-listings", "").strip()
        if not (index or error or listings):
            return None
        return cls(
            index,
            error,
            is_true(listings),
            bool(listings) and not is_true(listings),
            metadata.get("web-listings-css", "").strip(),
            metadata.get("web-listings-label", "").strip(),
            metadata.get("web-directory-type", "").strip() or _DIRECTORY_TYPE,
        )


@dataclass(frozen=True, slots=True)
class DirectoryPage:
    """The context of one page of a directory listing.

    title: The displayed path, as text.
    prefix: The common prefix of the names. It is '' or ends with a slash.
    query: The query string that every link carries, without a question mark, or ''.
    next_marker: The marker of the next page, or '' on the last page.
    """

    title: str
    prefix: str
    query: str = ""
    next_marker: str = ""
    has_parent: bool = True


def render(web: SiteConfig, directory: DirectoryPage, rows: Iterable[Mapping[str, Any]]) -> str:
    """Returns the HTML page for the rows of a JSON listing that was requested with the delimiter /."""
    shown = web.label.rstrip("/") + "/" + directory.prefix if web.label else directory.title
    title = escape(f"Listing of {shown}")
    tail = f"?{directory.query}" if directory.query else ""
    lines = [_row(f"../{tail}", "../", "", "")] if directory.prefix and directory.has_parent else []
    for row in rows:
        line = _row_of(row, directory.prefix, tail)
        if line:
            lines.append(line)
    if directory.next_marker:
        more = "&".join(part for part in (f"marker={quote(directory.next_marker, safe='')}", directory.query) if part)
        lines.append(_row(f"?{more}", "more …", "", ""))
    return (
        "<!DOCTYPE HTML>\n<html>\n <head>\n"
        f'  <meta charset="utf-8">\n  <title>{title}</title>\n{_style(web, directory)} </head>\n <body>\n'
        f'  <h1 id="title">{title}</h1>\n  <table id="listing">\n'
        '   <tr id="heading"><th class="name">Name</th><th class="size">Size</th><th class="date">Date</th></tr>\n'
        + "".join(lines)
        + "  </table>\n </body>\n</html>\n"
    )


def _style(web: SiteConfig, directory: DirectoryPage) -> str:
    if not web.css:
        return f"  <style>\n{_STYLE}  </style>\n"
    link = quote(web.css, safe=_URL)
    if not _IS_ABSOLUTE(link):
        # The name is relative to the container's root. It can only act as a scheme if a colon precedes all slashes.
        up = "../" * directory.prefix.count("/")
        link = (up or ("./" if ":" in link.partition("/")[0] else "")) + link
    return f'  <link rel="stylesheet" type="text/css" href="{escape(link)}">\n'


_URL = ";/?:@&=+$,#%"
_IS_ABSOLUTE = re.compile(r"(?:https?:/)?/", re.IGNORECASE).match


def _row_of(row: Mapping[str, Any], prefix: str, tail: str) -> str:
    if "subdir" in row:
        name = str(row["subdir"])[len(prefix) :]
        return _row(f"./{quote(name)}{tail}", name, "", "") if name else ""
    name = str(row.get("name", ""))[len(prefix) :]
    if not name:
        return ""
    return _row(f"./{quote(name)}{tail}", name, human_size(int(row.get("bytes", 0))), _date(row))


def _row(link: str, name: str, size: str, date: str) -> str:
    kind = "subdir" if not size else "item"
    return (
        f'   <tr class="{kind}"><td class="name"><a href="{escape(link)}">{escape(name)}</a></td>'
        f'<td class="size">{size}</td><td class="date">{escape(date)}</td></tr>\n'
    )


def _date(row: Mapping[str, Any]) -> str:
    return str(row.get("last_modified", "")).partition(".")[0].replace("T", " ")


def human_size(size_bytes: int) -> str:
    """Formats a size: 1 bytes, 1023 bytes, 1.0 KB, …"""
    size = float(size_bytes)
    for unit in _UNITS:
        if size < 1024 or unit == _UNITS[-1]:
            return f"{size_bytes} bytes" if unit == "bytes" else f"{size:.1f} {unit}"
        size /= 1024
    raise AssertionError("the last unit takes everything")
