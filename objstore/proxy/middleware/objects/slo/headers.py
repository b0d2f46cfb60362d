"""The headers of a stored manifest, and the headers that clients see instead. See doc/formats/objects.md."""

from objstore.core.http.headers import environ_key, header_in
from objstore.core.wire.container_update import ROW_ETAG
from objstore.core.wire.object_read import ETAG_IS_AT, WHOLE_IF_PRESENT
from objstore.http.wsgi.environ import Environ

FLAG = "x-static-large-object"
SLO_ETAG = "x-object-sysmeta-slo-etag"
SLO_SIZE = "x-object-sysmeta-slo-size"
_ETAG_IS_AT, _IGNORE_RANGE = environ_key(ETAG_IS_AT), environ_key(WHOLE_IF_PRESENT)


def is_manifest(headers: list[tuple[str, str]]) -> bool:
    """Returns whether a response is for a static large object."""
    value = header_in(headers, FLAG)
    return value is not None and value.strip().lower() == "true"


def add_manifest_headers(environ: Environ, *, whole: bool) -> None:
    """Makes object servers evaluate conditions against the large object's ETag, and ignore Range for a manifest.

    whole: Request the whole manifest even if the request has no Range. A plain GET gets neither header.
    """
    if "HTTP_IF_MATCH" in environ or "HTTP_IF_NONE_MATCH" in environ:
        # The server uses the first listed header that the object has, so an outer filter's header takes precedence.
        listed = environ.get(_ETAG_IS_AT)
        environ[_ETAG_IS_AT] = f"{listed},{SLO_ETAG}" if listed else SLO_ETAG
    if whole or "HTTP_RANGE" in environ:
        environ[_IGNORE_RANGE] = FLAG


def conditional_etag(environ: Environ, headers: dict[str, str]) -> str:
    """Returns the ETag that X-Backend-Etag-Is-At selects for the client's conditions, or '' if it selects none.

    An outer filter can select an ETag other than the large object's own.
    """
    names = environ.get(_ETAG_IS_AT, "").lower().split(",")
    return next((headers[name] for name in names if name in headers), "")


def without_bytes(content_type: str) -> str:
    """Returns a content type without the swift_bytes parameter, which gives listings the size."""
    if "swift_bytes" not in content_type:
        return content_type
    parts = content_type.split(";")
    return ";".join([parts[0], *(part for part in parts[1:] if not part.strip().startswith("swift_bytes="))])


def client_headers(headers: dict[str, str], etag: str) -> dict[str, str]:
    """Converts a manifest's headers to those of the large object, with a quoted ETag and without Content-Length."""
    found = {
        name: value
        for name, value in headers.items()
        if name not in (SLO_ETAG, SLO_SIZE, ROW_ETAG, "content-length", "content-range")
    }
    found["x-manifest-etag"] = headers.get("etag", "").strip('"')
    found["etag"] = f'"{etag}"'
    if "content-type" in found:
        found["content-type"] = without_bytes(found["content-type"])
    return found
