"""CORS: the origins whose pages may access a container from a browser. These are pure rules over headers.

    X-Container-Meta-Access-Control-Allow-Origin      origins separated by spaces, or *
    X-Container-Meta-Access-Control-Max-Age           seconds for which a browser may cache a preflight response
    X-Container-Meta-Access-Control-Expose-Headers    further headers that scripts may read

The cluster's cors_allow_origin and cors_expose_headers apply to every container. Credentials are never allowed, because
a token in a header is the only form of identity. Source: Swift API guide, "CORS"; Fetch standard, section 3.3.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, Response, page

_ALWAYS_EXPOSED = (
    "cache-control", "content-language", "content-type", "expires", "last-modified", "pragma", "etag", "x-timestamp",
    "x-trans-id", "x-openstack-request-id",
)  # fmt: skip
ADDED = ("access-control-allow-origin", "access-control-expose-headers", "vary")
"""The headers that decorate() may add or change."""
_META = ("x-container-meta-", "x-object-meta-")
_BY_FILTER = "COPY"
"""A filter serves this method and adds it to the allowed methods."""
_OPTIONS_AT_MOST = 1000
_MAX_AGE_DIGITS = 10


@dataclass(frozen=True, slots=True)
class ClusterCorsRules:
    """The rules from the proxy's settings. If is_strict, unlisted origins get no Access-Control headers at all."""

    origins: tuple[str, ...]
    exposed: tuple[str, ...]
    is_strict: bool


@dataclass(frozen=True, slots=True)
class ContainerCorsRules:
    """The rules of one container, or of an account, which has none of its own."""

    origins: frozenset[str]
    exposed: tuple[str, ...]
    max_age: str
    is_strict: bool

    @classmethod
    def of(cls, cluster: ClusterCorsRules, metadata: Mapping[str, str]) -> ContainerCorsRules:
        """Combines the cluster's rules with a container's metadata, whose names are in lower case and have no
        prefix."""
        own = metadata.get("access-control-allow-origin", "").replace(",", " ").split()
        exposed = metadata.get("access-control-expose-headers", "").lower().replace(",", " ").split()
        max_age = metadata.get("access-control-max-age", "").strip()
        is_number = max_age.isascii() and max_age.isdigit() and len(max_age) <= _MAX_AGE_DIGITS
        return cls(
            frozenset([*cluster.origins, *own]),
            tuple(dict.fromkeys([*cluster.exposed, *exposed])),
            max_age if is_number else "",
            cluster.is_strict,
        )

    def allows(self, origin: str) -> bool:
        return "*" in self.origins or origin in self.origins

    def preflight(self, request: Request, methods: str) -> Response:
        """Returns the response to OPTIONS. `methods` is the value of the Allow header."""
        origin, method = request.header("origin"), request.header("access-control-request-method")
        if origin is None:
            return Response(HTTPStatus.OK, {"content-type": HTML, "allow": methods})
        if not self.allows(origin) or method not in (*methods.split(", "), _BY_FILTER):
            why = "The CORS rules do not allow this origin or method."
            return page(HTTPStatus.UNAUTHORIZED, why, {"allow": methods})
        headers = {
            "allow": methods,
            "access-control-allow-origin": self._shown(origin),
            "access-control-allow-methods": methods,
        }
        if self.max_age:
            headers["access-control-max-age"] = self.max_age
        varies = [] if "*" in self.origins else ["Origin"]
        wanted = _header_names(request.header("access-control-request-headers", "") or "")
        if wanted:
            headers["access-control-allow-headers"] = ", ".join(wanted)
            varies.append("Access-Control-Request-Headers")
        if varies:
            headers["vary"] = ", ".join(varies)
        return Response(HTTPStatus.OK, headers)

    def decorate(self, origin: str, headers: dict[str, str], exposed: Iterable[str] = ()) -> None:
        """Adds the headers that a script needs to read a response. `exposed` names further headers, in lower case."""
        if not self.allows(origin) and self.is_strict:
            return
        if not self.allows(origin) or "*" in self.origins:
            headers.setdefault("access-control-allow-origin", "*")
        else:
            headers.setdefault("access-control-allow-origin", origin)
            headers["vary"] = f"{headers['vary']}, Origin" if headers.get("vary") else "Origin"
        shown = [name for name in map(str.lower, headers) if name.startswith(_META)]
        readable = dict.fromkeys([*_ALWAYS_EXPOSED, *shown, *self.exposed, *exposed])
        headers.setdefault("access-control-expose-headers", ", ".join(readable))

    def _shown(self, origin: str) -> str:
        return "*" if "*" in self.origins else origin


def allow_all_origins(origin: str, headers: dict[str, str]) -> None:
    """Allows every origin, as /info does."""
    headers["access-control-allow-origin"] = origin
    headers["access-control-expose-headers"] = "x-trans-id"


def _header_names(text: str) -> list[str]:
    """Returns the names in a list that are valid tokens. The others are dropped, since the names are echoed in a
    header."""
    names = [name.strip() for name in text[: _OPTIONS_AT_MOST * 10].split(",")][:_OPTIONS_AT_MOST]
    return [name for name in names if name and _is_token(name)]


def _is_token(name: str) -> bool:
    return all(character.isascii() and (character.isalnum() or character in "!#$%&'*+-.^_`|~") for character in name)
