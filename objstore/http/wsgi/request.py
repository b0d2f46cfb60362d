"""The request that handlers see: a view of the WSGI environ that parses lazily and only once.

Creating and using WebOb's Request costs about 50 µs, and this one costs 1 µs. Filters off the fast path may wrap the
same environ in WebOb if its parsers are useful to them.
"""

from collections.abc import Callable, Iterator, Mapping
from functools import lru_cache
from urllib.parse import parse_qsl

from objstore.core.errors import BadRequest
from objstore.core.http.headers import environ_key, header_name
from objstore.core.memo import by_name
from objstore.core.names import BackendPath, backend_path
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.http.body import RequestBody
from objstore.http.wsgi.environ import Environ


class Request:
    __slots__ = ("environ", "method", "_query")

    def __init__(self, environ: Environ) -> None:
        self.environ = environ
        self.method: str = environ["REQUEST_METHOD"]
        self._query: dict[str, str] | None = None

    @property
    def path(self) -> str:
        """The percent-decoded path, as a WSGI string."""
        path: str = self.environ["PATH_INFO"]
        return path

    @property
    def body(self) -> RequestBody:
        body: RequestBody = self.environ["wsgi.input"]
        return body

    @property
    def query(self) -> Mapping[str, str]:
        """The parameters as text (UTF-8, invalid bytes surrogate-escaped).

        A repeated name has its last value, and blank values are kept.
        """
        if self._query is None:
            raw = self.environ.get("QUERY_STRING", "")
            self._query = dict(parse_qsl(raw, keep_blank_values=True, errors="surrogateescape")) if raw else {}
        return self._query

    def header(self, name: str, default: str | None = None) -> str | None:
        """Returns the value of a header. The name may be in any case."""
        return self.environ.get(environ_key(name), default)

    def headers(self, prefix: str = "") -> Iterator[tuple[str, str]]:
        """Yields the lower-case name and the value of every header that starts with a lower-case prefix."""
        environ = self.environ
        for key in filter(_is_header_with(prefix), environ):
            if environ[key] or prefix or key not in _UNPREFIXED:
                yield header_name(key), environ[key]

    @property
    def content_length(self) -> int | None:
        """The body's size in bytes, or None if it is chunked or not stated. Raises BadRequest if it is not a number."""
        text: str | None = self.environ.get("CONTENT_LENGTH")
        if not text:
            return None
        if not (text.isascii() and text.isdigit()):
            raise BadRequest(f"Content-Length {text!r} is not a number of bytes")
        return int(text)

    @property
    def is_chunked(self) -> bool:
        return "chunked" in self.environ.get("HTTP_TRANSFER_ENCODING", "").lower()

    def has_body(self) -> bool:
        """Returns whether the body has at least one byte. For a chunked body, this waits for that byte and consumes
        it."""
        length = self.content_length
        return bool(self.body.read(1)) if length is None and self.is_chunked else bool(length)

    def timestamp(self) -> Timestamp:
        """Returns the X-Timestamp of a request between servers. Raises BadRequest if it is missing or invalid."""
        text = self.header("x-timestamp")
        if text is None:
            raise BadRequest("Missing X-Timestamp header")
        try:
            return Timestamp.parse(text)
        except InvalidTimestamp as error:
            raise BadRequest(f"Invalid X-Timestamp header: {error}") from None

    def backend_path(self, least: int, most: int) -> BackendPath:
        return backend_path(self.path, least, most)


_UNPREFIXED = ("CONTENT_TYPE", "CONTENT_LENGTH")


@lru_cache(maxsize=64)
def _is_header_with(prefix: str) -> Callable[[str], bool]:
    """Returns a test of environ keys. It caches its results, because most keys recur in every request."""
    key_prefix = environ_key(prefix) if prefix else "HTTP_"
    return by_name(lambda key: key.startswith(key_prefix) or (not prefix and key in _UNPREFIXED))
