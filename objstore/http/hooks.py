"""The types of those environ entries (http/environ.py) that take a Request or return a Response.

They are defined here because Request and Response are themselves built on the environ.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Protocol

from objstore.http.request import Request
from objstore.http.response import Response

Authorize = Callable[[Request], Response | None]
BeforeCommit = Callable[[], Response | None]
"""Called when the whole body has come and is the right one, and before any server may keep it: None lets it be stored,
a response refuses it. Object servers wait meanwhile for the end of a body above 64 KiB, a minute by default."""


class ScriptRules(Protocol):
    """CORS for what a filter answers that is no account's. Answers about accounts get theirs from the proxy."""

    def preflight(self, request: Request, methods: str) -> Response:
        """The answer to OPTIONS. methods: of the Allow header."""

    def decorate(self, origin: str, headers: dict[str, str], exposed: Iterable[str] = ()) -> None:
        """Add what a script needs to read an answer. exposed: lower-case names of headers that it may see besides."""
