"""The website endpoint, which serves the objects of a bucket to browsers.

Every read is an anonymous GetObject, so a website shows exactly what anyone could download through the S3 API.
Credentials and query parameters have no effect, and no operation of either API is reachable on a website's host. A
signed URL therefore cannot place another bucket's page on the origin of this site.

Source: docs.aws.amazon.com/AmazonS3/latest/userguide/WebsiteEndpoints.html.
"""

from html import escape
from urllib.parse import quote

from objstore.http.server.gateways import url_scheme
from objstore.http.status import HTTPStatus, status_line
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.failures import s3_error_of
from objstore.proxy.s3.operations import listings, objects
from objstore.proxy.s3.operations.cors import preflight, with_cors_headers
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.metadata import REDIRECT_LOCATION
from objstore.proxy.s3.protocol.target import KEY_BYTES_MAX, S3Target, is_bucket_name, target_of
from objstore.proxy.s3.settings import S3Settings
from objstore.proxy.s3.website.configuration import RoutingRule, WebsiteConfiguration
from objstore.proxy.s3.website.operations import stored_website

_CONDITIONS = ("HTTP_IF_", "HTTP_RANGE")
_KEPT_HEADERS = (
    *_CONDITIONS, "HTTP_ACCESS_CONTROL_REQUEST_", "HTTP_HOST", "HTTP_ORIGIN", "HTTP_REFERER", "HTTP_USER_AGENT",
    "HTTP_X_TRANS_ID",
)  # fmt: skip
_UNREADABLE = (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND)
"""A visitor who may not list the bucket gets 403 for a missing object."""
_URL_CHARACTERS = "%/:?#[]@!$&'()*+,;="
_PAGE = """\
<!DOCTYPE html>
<html><head><title>{title}</title></head>
<body><h1>{title}</h1><ul>{items}</ul></body></html>
"""


class WebsiteRequest:
    """One request of a visitor."""

    def __init__(self, app: WSGIApp, environ: Environ, bucket: str, settings: S3Settings) -> None:
        self._app = app
        self._bucket = bucket
        self._settings = settings
        self._method: str = environ["REQUEST_METHOD"]
        self._scheme = url_scheme(environ)
        self._query = quote(environ.get("QUERY_STRING", ""), safe=_URL_CHARACTERS, encoding="latin-1")
        environ.setdefault(keys.FINISH, [])  # The copy must share this list with the server.
        self._environ = {
            key: value for key, value in environ.items() if not key.startswith("HTTP_") or key.startswith(_KEPT_HEADERS)
        } | {"QUERY_STRING": ""}

    def respond(self) -> Response:
        try:
            return self._respond()
        except Exception as error:  # This is the request boundary. A browser gets HTML for every failure.
            return self._error_page(s3_error_of(self._environ, error))

    def _respond(self) -> Response:
        if self._method not in ("GET", "HEAD", "OPTIONS"):
            why = "A website can only be read. Send requests of the S3 and Swift APIs to the store's own host name."
            raise S3Error("MethodNotAllowed", why, {"Method": self._method}, {"allow": "GET, HEAD, OPTIONS"})
        if not is_bucket_name(self._bucket):
            raise S3Error("NoSuchBucket", fields={"BucketName": self._bucket})
        key = target_of(self._environ["PATH_INFO"], self._bucket).key or ""
        notes = notes_of(self._environ)
        notes.action, notes.bucket, notes.key = f"{self._method.title()}WebsitePage", self._bucket, key
        call = S3Call(self._app, self._environ, S3Target(self._bucket), {}, None, None, self._settings)
        site = stored_website(self._bucket, call.known_sysmeta)
        if self._method == "OPTIONS":
            return preflight(call, None)
        return with_cors_headers(call, lambda _: self._page(site, key))

    def _page(self, site: WebsiteConfiguration, key: str) -> Response:
        """Returns the object, a redirect or the site's error document. Raises S3Error."""
        if (rule := site.rule_for(key)) is not None:
            return self._redirect_by(rule, key)
        is_directory = not key or key.endswith("/")
        page_key = f"{key}{site.index}" if is_directory else key
        try:
            response = self._read(page_key, self._method, is_requested=True)
        except S3Error as error:
            if error.status in _UNREADABLE and not is_directory and self._try_read(f"{key}/{site.index}", "HEAD"):
                # Without the slash, the relative links of the index would be wrong.
                return _redirect(HTTPStatus.FOUND, self._with_slash(key))
            is_hidden = error.code == "NoSuchKey" and not self._may_list(page_key)
            return self._failure(site, key, S3Error("AccessDenied") if is_hidden else error)
        location = response.headers.get(REDIRECT_LOCATION)
        if location is None:
            return response
        _close(response)
        return _redirect(HTTPStatus.MOVED_PERMANENTLY, quote(location, safe=_URL_CHARACTERS, encoding="latin-1"))

    def _failure(self, site: WebsiteConfiguration, key: str, error: S3Error) -> Response:
        """Applies the rule for an error, or returns the error document. Raises the error if there is neither."""
        if (rule := site.rule_for(key, error.status)) is not None:
            return self._redirect_by(rule, key)
        has_document = site.error_key is not None and error.status in _UNREADABLE
        document = self._try_read(site.error_key or "", self._method) if has_document else None
        if document is None:
            raise error
        headers = {name: value for name, value in document.headers.items() if name.startswith("content-")}
        return Response(error.status, {**headers, "x-amz-error-code": error.code}, document.body)

    def _read(self, key: str, method: str, *, is_requested: bool = False) -> Response:
        """Runs GetObject or HeadObject. The visitor's conditions apply only to the requested object. Raises S3Error."""
        if len(key.encode()) > KEY_BYTES_MAX:
            raise S3Error("NoSuchKey", fields={"Key": key})
        environ = {
            name: value for name, value in self._environ.items() if is_requested or not name.startswith(_CONDITIONS)
        }
        environ["REQUEST_METHOD"] = method
        return objects.read(S3Call(self._app, environ, S3Target(self._bucket, key), {}, None, None, self._settings))

    def _try_read(self, key: str, method: str) -> Response | None:
        """Works like _read(), but returns None if the object is missing or private."""
        try:
            response = self._read(key, method)
        except S3Error as error:
            if error.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                raise
            return None
        if method == "HEAD":
            _close(response)
            response.body = b""
        return response

    def _may_list(self, key: str) -> bool:
        """Returns whether the visitor could learn from a listing that a key is missing. Raises S3Error."""
        environ = {name: value for name, value in self._environ.items() if not name.startswith(_CONDITIONS)}
        environ["REQUEST_METHOD"] = "GET"
        query = {"prefix": key[:KEY_BYTES_MAX], "max-keys": "0"}
        try:
            listings.list_objects(S3Call(self._app, environ, S3Target(self._bucket), query, None, None, self._settings))
        except S3Error as error:
            if error.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                raise
            return False
        return True

    def _redirect_by(self, rule: RoutingRule, key: str) -> Response:
        location = rule.redirect.location(
            self._scheme, self._environ["HTTP_HOST"], key, self._query, rule.key_prefix or ""
        )
        return _redirect(int(rule.redirect.code or HTTPStatus.MOVED_PERMANENTLY), location)

    def _with_slash(self, key: str) -> str:
        path = quote(key)
        if path.startswith("/"):
            path = f"%2F{path[1:]}"  # A location that begins with two slashes would name another host.
        return f"/{path}/?{self._query}" if self._query else f"/{path}/"

    def _error_page(self, error: S3Error) -> Response:
        headers = {"content-type": "text/html; charset=utf-8", "x-amz-error-code": error.code, **error.headers}
        facts = {"Code": error.code, "Message": error.message, **error.fields}
        facts["RequestId"] = self._environ.get(keys.TRANSACTION_ID, "")
        items = "".join(f"<li>{name}: {escape(value)}</li>" for name, value in facts.items())
        body = _PAGE.format(title=status_line(error.status), items=items).encode("utf-8", "replace")
        headers["content-length"] = str(len(body))
        return Response(error.status, headers, b"" if self._method == "HEAD" else body)


def _redirect(status: int, location: str) -> Response:
    return Response(status, {"location": location})


def _close(response: Response) -> None:
    close = getattr(response.body, "close", None)
    if close is not None:
        close()
