"""A subrequest of a bulk operation, whose outcome is always reduced to a status for the report."""

import logging

from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.errors import error_response
from objstore.http.wsgi.request_notes import NotedItem, notes_of
from objstore.http.wsgi.subrequest import call
from objstore.http.wsgi.throttle import THROTTLE

_log = logging.getLogger("objstore.bulk")


def status_of(app: WSGIApp, environ: Environ) -> int:
    """Sends a subrequest, discards the body and returns the status. An exception is converted to its HTTP status."""
    method, path = environ["REQUEST_METHOD"], environ["PATH_INFO"]
    if method != "HEAD" and THROTTLE in environ:
        environ[THROTTLE].pace_item()
    status = _status_of(app, environ)
    if method != "HEAD":
        level = "Object" if path.rstrip("/").count("/") > 3 else "Container"
        notes_of(environ).add_item(NotedItem(method.title() + level, path, status))
    return status


def _status_of(app: WSGIApp, environ: Environ) -> int:
    try:
        result = call(app, environ)
        result.discard()
    except Exception as error:  # The failure of one name must not affect the others.
        response = error_response(error)
        if response is None:
            _log.exception("method=%s path=%r: unexpected error", environ["REQUEST_METHOD"], environ["PATH_INFO"])
        return response.status if response is not None else HTTPStatus.INTERNAL_SERVER_ERROR
    return result.status
