"""Converts metadata between request headers (lower case, WSGI strings) and databases (title case, decoded text)."""

from collections.abc import Iterable, Iterator

from objstore.core.errors import BadRequest, InvalidName
from objstore.core.http.headers import title
from objstore.core.names import text_of, wsgi_of


def stored(headers: Iterable[tuple[str, str]], prefixes: tuple[str, ...]) -> Iterator[tuple[str, str]]:
    """Yields the stored (name, value) of each header whose name extends one of these prefixes.

    Raises BadRequest if a name or value is not UTF-8.
    """
    for name, value in headers:
        if name.startswith(prefixes) and name not in prefixes:
            try:
                yield title(text_of(name)), text_of(value)
            except InvalidName:
                raise BadRequest("Metadata must be valid UTF-8") from None


def sent(items: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Converts stored metadata to response headers."""
    return {wsgi_of(name): wsgi_of(value) for name, value in items}
