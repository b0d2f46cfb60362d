"""Reading and removing single parameters of a query string.

Request.query decodes the names of parameters, so `version%2Did` is `version-id`. Filters that search or split the raw
string themselves would disagree with it, and with authorization. They use these functions instead.
"""

from collections.abc import Collection
from urllib.parse import unquote_plus

from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request


def parameter(environ: Environ, name: str) -> str | None:
    """Returns the value in Request.query for a name of ASCII letters and dashes. Most queries need not be parsed."""
    raw = environ.get("QUERY_STRING", "")
    return Request(environ).query.get(name) if name in raw or "%" in raw else None


def only(environ: Environ, names: Collection[str]) -> str:
    """Returns the query string with only these parameters, as the client wrote them."""
    return "&".join(part for part in _parts(environ) if _name(part) in names)


def without(environ: Environ, names: Collection[str]) -> str:
    """Returns the query string without these parameters."""
    return "&".join(part for part in _parts(environ) if _name(part) not in names)


def _parts(environ: Environ) -> list[str]:
    return [part for part in environ.get("QUERY_STRING", "").split("&") if part]


def _name(part: str) -> str:
    return unquote_plus(part.partition("=")[0])
