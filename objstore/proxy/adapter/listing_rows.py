"""The rewriting of container listings, which turns parameters that filters stored in the etag column into JSON keys.

A listing that does not contain a filter's marker is passed on unchanged, at the cost of one substring search.
"""

import json
from collections.abc import Callable, Iterable

from objstore.core.imported_ids import ID_PARAMETER
from objstore.core.row_etag import joined, split
from objstore.core.undo import BODY_OF_PARAMETER, RESTORED_PARAMETER
from objstore.core.version_names import NULL_PARAMETER, WRITTEN_PARAMETER
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.listing_rows import LISTING_BYTES_MAX, ListingRows, Row, is_json_listing, rows_of
from objstore.http.wsgi.subrequest import SubResponse, call

VERSION_PARAMETERS = (NULL_PARAMETER, WRITTEN_PARAMETER, RESTORED_PARAMETER, BODY_OF_PARAMETER, ID_PARAMETER)
"""The parameters in the etag column of a version that clients do not see in its hash."""


def rewrite_listing(
    app: WSGIApp,
    environ: Environ,
    start_response: StartResponse,
    mark: bytes | tuple[bytes, ...],
    change: Callable[[Row], None],
) -> Iterable[bytes]:
    """Forwards a container GET, and applies change() to each row if a `mark` occurs anywhere in the body.

    If an inner filter has already parsed the rows, change() is always applied.
    """
    takes_rows = environ.get(keys.ACCEPTS_ROWS, False)
    environ[keys.ACCEPTS_ROWS] = True
    response = call(app, environ)
    environ[keys.ACCEPTS_ROWS] = takes_rows
    if not is_json_listing(response):
        start_response(response.status_line, response.header_list)
        return response.body
    if not isinstance(response.body, ListingRows):
        body = response.read(LISTING_BYTES_MAX)
        if not any(each in body for each in ((mark,) if isinstance(mark, bytes) else mark)):
            return _send(response, body, start_response)
        response.body = ListingRows(json.loads(body))
    rows = rows_of(response)
    for row in rows:
        change(row)
    return send_listing(response, rows, environ, start_response)


def send_listing(
    answer: SubResponse, rows: list[Row], environ: Environ, start_response: StartResponse
) -> Iterable[bytes]:
    """Responds with the status and headers of `answer` and these rows, in the form that the environ accepts."""
    if not environ.get(keys.ACCEPTS_ROWS):
        return _send(answer, json.dumps(rows).encode(), start_response)
    start_response(answer.status_line, _without_length(answer))
    return ListingRows(rows)


def _send(response: SubResponse, body: bytes, start_response: StartResponse) -> Iterable[bytes]:
    start_response(response.status_line, [*_without_length(response), ("Content-Length", str(len(body)))])
    return (body,) if body else ()


def _without_length(response: SubResponse) -> list[tuple[str, str]]:
    return [pair for pair in response.header_list if pair[0].lower() != "content-length"]


def pop_version_parameters(row: Row) -> dict[str, str]:
    """Works like pop_parameters() for VERSION_PARAMETERS. An imported id becomes a key of the row."""
    found = pop_parameters(row, VERSION_PARAMETERS)
    if ID_PARAMETER in found and RESTORED_PARAMETER not in found:
        row[ID_PARAMETER] = found[ID_PARAMETER]
    return found


def pop_parameters(row: Row, names: Iterable[str]) -> dict[str, str]:
    """Removes the named parameters from a row's hash, and returns those that were present."""
    text = row.get("hash")
    if not isinstance(text, str) or ";" not in text:
        return {}
    etag, parameters = split(text)
    found = {name: parameters.pop(name) for name in names if name in parameters}
    row["hash"] = joined(etag, parameters)
    return found
