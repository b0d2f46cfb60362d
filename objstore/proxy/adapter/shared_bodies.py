"""The stored form of a version that shares the body of an older version of its key. See doc/formats/objects.md.

Such a version is an empty object with its own metadata. The symlink filter joins the two, so that every reader above it
sees an ordinary object. proxy/object_layer/entries/sharing.py keeps the bodies of these versions from being deleted.
"""

from objstore.core import entries
from objstore.core.encryption import ENCRYPTION
from objstore.core.entries import BODY_OF
from objstore.core.http.conditional import parse_http_date
from objstore.core.http.headers import name_of_pair, title
from objstore.core.row_etag import joined, split
from objstore.core.timestamp import Timestamp, http_date
from objstore.core.undo import BODY_OF_PARAMETER
from objstore.core.version_names import parse_version_name, version_name
from objstore.core.wire.container_update import ROW_ETAG
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, WSGIApp, client_path_of
from objstore.http.wsgi.response import page
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.proxy.adapter.subrequests import redirected

SHOWN_BODY_OF = "x-backend-objstore-body-of"
"""The same in a joined response, under a name that no copy takes over."""
OF_BODY = frozenset(
    {"x-object-sysmeta-objstore-checksum", "x-object-sysmeta-objstore-crc32c", "x-object-sysmeta-objstore-sealed-body"}
)
"""The metadata that is stored only with the body, where it is encrypted with it."""
_FROM_BODY = OF_BODY | {"content-length", "content-range", "etag", ENCRYPTION}
_CIPHERTEXT = "x-object-sysmeta-crypto-"
"""The prefix of the headers by which a pipeline without keys recognizes an encrypted body."""
_UNMODIFIED, _MODIFIED, _IF_RANGE = "HTTP_IF_UNMODIFIED_SINCE", "HTTP_IF_MODIFIED_SINCE", "HTTP_IF_RANGE"
_CONDITIONS = (_UNMODIFIED, _MODIFIED, _IF_RANGE, "HTTP_IF_MATCH", "HTTP_IF_NONE_MATCH", "HTTP_RANGE")
_EARLIEST, _LATEST = http_date(0), http_date(9_999_999_999)
_BODY_OF_TITLE = title(BODY_OF)
_ATTEMPTS = 3


def read_joined(app: WSGIApp, environ: Environ) -> SubResponse:
    """Executes the GET or HEAD of any object. A version that shares a body responds with that body."""
    response = call(app, environ)
    if _BODY_OF_TITLE not in map(name_of_pair, response.header_list):
        return response
    for _ in range(_ATTEMPTS):
        if BODY_OF not in response.headers:
            return response
        response.discard()
        if response.status != HTTPStatus.OK:  # A condition or a range was applied to the empty object.
            head = {key: value for key, value in environ.items() if key not in _CONDITIONS}
            response = call(app, {**head, "REQUEST_METHOD": "HEAD"})
            response.discard()
        if BODY_OF in response.headers:
            body = call(app, _body_request(environ, response.headers))
            if body.status != HTTPStatus.NOT_FOUND:
                return _joined(response, body)
            body.discard()
        response = call(app, environ)  # The version gets its own body before the other one is deleted.
    if BODY_OF not in response.headers or environ["REQUEST_METHOD"] == "HEAD":
        return response  # A version without its body can still be deleted.
    response.discard()
    return call(page(HTTPStatus.CONFLICT, "The version whose body this one shares is missing."), environ)


def _body_request(environ: Environ, own: dict[str, str]) -> Environ:
    """Returns the request for the body. Its conditions on dates have the results that they have for the version."""
    path = client_path_of(environ)
    assert path is not None
    at, linked = Timestamp.parse(own[BODY_OF]), parse_version_name(path.obj or "")
    # Only the upgrade reads the old form of a version.
    name = version_name(linked[0], at) if linked else entries.entry_name(entries.key_of(path.obj or ""), at)
    holder = path._replace(obj=name)
    request = redirected(environ, holder, is_authorized=True)
    modified_s = parse_http_date(own.get("last-modified", "")) or 0
    for name in (_UNMODIFIED, _MODIFIED):
        if (date_s := parse_http_date(request.get(name, ""))) is not None:
            request[name] = _EARLIEST if modified_s > date_s else _LATEST
    if (date_s := parse_http_date(request.get(_IF_RANGE, ""))) is not None:
        del request[_IF_RANGE]
        if date_s != modified_s:
            request.pop("HTTP_RANGE", None)
    return request


def _joined(own: SubResponse, body: SubResponse) -> SubResponse:
    if "x-timestamp" not in body.headers:
        return body
    has_own_type = body.is_success and not body.headers.get("content-type", "").startswith("multipart/byteranges")
    taken = _FROM_BODY if has_own_type or body.status == HTTPStatus.NOT_MODIFIED else _FROM_BODY | {"content-type"}
    headers = [pair for pair in body.header_list if pair[0].lower() in taken or pair[0].lower().startswith(_CIPHERTEXT)]
    for name, value in own.header_list:
        lower = name.lower()
        if lower == BODY_OF:
            name = SHOWN_BODY_OF
        elif lower == "content-type":
            value = value.partition(";swift_bytes=")[0]
        elif lower == ROW_ETAG:
            etag, parameters = split(value)
            value = joined(etag, [pair for pair in parameters.items() if pair[0] != BODY_OF_PARAMETER])
        if lower not in taken:
            headers.append((name, value))
    return SubResponse(body.status_line, headers, body.body)
