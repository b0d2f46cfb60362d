"""The types of those environ entries (http/wsgi/environ.py) that take a Request or return a Response.

They are defined here because Request and Response are themselves built on the environ.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Protocol

from objstore.core.timestamp import Timestamp
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response

Authorize = Callable[[Request], Response | None]
BeforeCommit = Callable[[], Response | None]
"""A callback that runs after the whole body has arrived and been verified, and before any server may commit it. It
returns None to allow the commit, or a response that refuses it. Meanwhile, object servers wait for the end of a body
above 64 KiB, for a minute by default."""
CopyObserver = Callable[[Iterable[bytes]], Iterable[bytes]]
"""A callback that receives the body of a copy's source, and yields it unchanged for the target."""
COPY_OBSERVER = "objstore.copy_observer"
"""The environ key of a copy's CopyObserver. It is usually absent."""


@dataclass(frozen=True, slots=True)
class BodyCheck:
    """A BeforeCommit that only verifies the body, so the conditions of the write need not be evaluated before it."""

    check: BeforeCommit

    def __call__(self) -> Response | None:
        return self.check()


@dataclass(frozen=True, slots=True)
class PassedCondition:
    """The CONDITION of a write that depends only on the object, and that the proxy skips while that is unchanged.

    timestamps: X-Backend-Timestamp and X-Backend-Data-Timestamp of the read for which it has passed, in lower case.
    """

    check: BeforeCommit
    timestamps: Mapping[str, str]

    def __call__(self) -> Response | None:
        return self.check()


@dataclass(frozen=True, slots=True)
class OverwriteCondition:
    """The CONDITION of a PUT that holds while the name has no object. It is not called before the body has arrived.

    before_superseding: Is called with the timestamp of an in-doubt write, which readers may have seen and which the PUT
    is about to supersede. It may refuse the PUT too.
    """

    check: BeforeCommit
    before_superseding: Callable[[Timestamp], Response | None]

    def __call__(self) -> Response | None:
        return self.check()


class CorsService(Protocol):
    """CORS for a filter's responses that belong to no account. The proxy adds CORS headers to those that do."""

    def preflight(self, request: Request, methods: str) -> Response:
        """Returns the response to OPTIONS. methods is the value of the Allow header."""

    def decorate(self, origin: str, headers: dict[str, str], exposed: Iterable[str] = ()) -> None:
        """Adds the headers that let a script read a response. exposed has further lower-case names that it may see."""
