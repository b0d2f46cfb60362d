"""The report of a bulk operation, as text, JSON or XML: counts, the actual status, and the names that failed.

    {"Number Deleted": 2, "Number Not Found": 0, "Response Status": "400 Bad Request", "Response Body": "",
     "Errors": [["c/o", "403 Forbidden"]]}

This module does no I/O. Source: Swift API guide, "Bulk operations".
"""

import json
from collections.abc import Callable
from xml.sax.saxutils import escape

from objstore.core.errors import BadRequest
from objstore.core.http.accept import best_match
from objstore.http.status import HTTPStatus, status_line
from objstore.http.wsgi.environ import Environ

TEXT, JSON, XML = "text/plain", "application/json", "application/xml"
_OFFERED = (TEXT, JSON, XML, "text/xml")


class BulkReport:
    """The result of a bulk operation. `root` is the XML root element, and `counts` are the names of the counters."""

    def __init__(self, root: str, *counts: str) -> None:
        self._root = root
        self.counts = dict.fromkeys(counts, 0)
        self.facts: dict[str, str] = {}
        """Additional fields of the report, by name."""
        self.errors: list[tuple[str, str]] = []
        self.status = status_line(HTTPStatus.OK)
        self.body = ""

    def fail(self, status: int, why: str) -> None:
        """Marks the whole operation as failed."""
        self.status, self.body = status_line(status), why

    def fail_if_errors(self) -> bool:
        """Returns whether there are errors, and if so sets the status: 502 if all are server errors, or else 400."""
        if self.errors:
            are_servers = all(int(status[:3]) >= HTTPStatus.INTERNAL_SERVER_ERROR for _, status in self.errors)
            self.fail(HTTPStatus.BAD_GATEWAY if are_servers else HTTPStatus.BAD_REQUEST, "")
        return bool(self.errors)

    def render(self, type_: str) -> bytes:
        fields: dict[str, object] = {
            **self.counts,
            **self.facts,
            "Response Status": self.status,
            "Response Body": self.body,
        }
        return _RENDER[type_](self._root, fields, self.errors).encode("utf-8", "replace")

    def render_errors(self, type_: str) -> bytes:
        """Renders only the errors, for a response whose own status reports the result."""
        return _RENDER[type_](self._root, {}, self.errors).encode("utf-8", "replace")


def report_type(environ: Environ) -> str | None:
    """Returns the report format that the client prefers, or None if it accepts none."""
    try:
        return best_match(environ.get("HTTP_ACCEPT", ""), _OFFERED)
    except BadRequest:
        return None


def _text(root: str, fields: dict[str, object], errors: list[tuple[str, str]]) -> str:
    lines = [f"{name}: {fields[name]}\n" for name in sorted(fields)]
    return "".join([*lines, "Errors:\n", *(f"{name}, {status}\n" for name, status in errors)])


def _json(root: str, fields: dict[str, object], errors: list[tuple[str, str]]) -> str:
    return json.dumps({**fields, "Errors": errors})


def _xml(root: str, fields: dict[str, object], errors: list[tuple[str, str]]) -> str:
    rows = [f"<{_tag(name)}>{escape(str(fields[name]))}</{_tag(name)}>\n" for name in sorted(fields)]
    failed = [
        f"<object><name>{escape(name)}</name><status>{escape(status)}</status></object>\n" for name, status in errors
    ]
    inside = "".join([*rows, "<errors>\n", *failed, "</errors>\n"])
    # There is no XML declaration: it would have to come first, but keep-alive spaces may precede the body.
    return f"<{root}>\n{inside}</{root}>\n"


def _tag(name: str) -> str:
    return name.lower().replace(" ", "_")


_RENDER: dict[str, Callable[[str, dict[str, object], list[tuple[str, str]]], str]] = {
    TEXT: _text,
    JSON: _json,
    XML: _xml,
    "text/xml": _xml,
}
