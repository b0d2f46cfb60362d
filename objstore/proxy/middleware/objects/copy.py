"""The copy filter, which handles COPY with Destination and PUT with X-Copy-From.

A copy is a GET of the source that is streamed into a PUT of the target, with only one piece of the body buffered. Both
are subrequests and are authorized separately: the read by the source's rules, and the write by the target's.

Conditions and Range apply to the source. Metadata that the client sends overrides the source's metadata.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any
from urllib.parse import unquote

from objstore.core.activity.record import COPY_SOURCE_ACTION
from objstore.core.constraints import check_metadata
from objstore.core.errors import BadRequest, InvalidName
from objstore.core.http.headers import BODY_CHECKSUM, RESPONSE_HEADERS, environ_key, header_name, is_true, title
from objstore.core.limits import Limits
from objstore.core.names import RESERVED, ClientPath, client_path, quoted, text_of, wsgi_of
from objstore.core.object_lock import LOCK
from objstore.core.reference_limits import AUTHORS, DELETES, DYNAMIC_AUTHORS, DYNAMIC_READS, READS
from objstore.core.wire.container_update import KEPT_OVERRIDE
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.hooks import COPY_OBSERVER, CopyObserver
from objstore.http.wsgi.leading_slash import drop_in_swift_request
from objstore.http.wsgi.query import only, parameter, without
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.request_notes import NotedItem, notes_of
from objstore.http.wsgi.response import page
from objstore.http.wsgi.subrequest import BytesInput, IteratorInput, SubResponse, call, child_environ
from objstore.proxy.authz.condition_values import note_copied_version
from objstore.proxy.authz.operation import S3Request, copy_source_value
from objstore.proxy.authz.request_parser import requested_version
from objstore.proxy.middleware.objects.copy_heartbeat import CopyHeartbeat, report_type
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.settings import Settings, reads

SOURCE = "COPY"
_SOURCE_HEADERS = (
    "HTTP_IF_MATCH",
    "HTTP_IF_NONE_MATCH",
    "HTTP_IF_MODIFIED_SINCE",
    "HTTP_IF_UNMODIFIED_SINCE",
    "HTTP_IF_RANGE",
    "HTTP_RANGE",
)
_NOT_FOR_THE_TARGET = (
    *_SOURCE_HEADERS,
    "HTTP_DESTINATION",
    "HTTP_DESTINATION_ACCOUNT",
    "HTTP_ETAG",
    "HTTP_EXPECT",
    "HTTP_TRANSFER_ENCODING",
    "HTTP_X_COPY_FROM",
    "HTTP_X_COPY_FROM_ACCOUNT",
    "HTTP_X_FRESH_METADATA",
    keys.OWNER,
    keys.ACL,
    keys.PATH,
)
_SOURCE_QUERY = frozenset({"multipart-manifest", "part-number", "symlink", "version-id", "at"})
_LINK = frozenset({"x-symlink-target", "x-symlink-target-account", "x-symlink-target-etag"})
"""The headers of a symlink that is copied as a symlink. The copy has the same target."""
_LIMITS = (READS, DELETES, DYNAMIC_READS, AUTHORS, DYNAMIC_AUTHORS)
_SYSMETA = "x-object-sysmeta-"
_NOT_COPIED = RESPONSE_HEADERS | {
    "content-type",  # Merged separately, because an empty value from the client counts as absent.
    "etag",
    "x-object-manifest",
    "x-static-large-object",
    "x-symlink-target-bytes",
    *_LIMITS,
}
_NOT_COPIED_PREFIXES = (
    "access-control-",
    "x-backend-",
    "x-object-transient-sysmeta-objstore-",
    # A copy must not grant access implicitly. It only gets the ACL of its own request.
    "x-object-transient-sysmeta-s3-acl",
    "x-object-sysmeta-swift3-",
    LOCK,  # A copy gets the lock of its own request, or the default of its bucket.
    # These describe the stored bytes, which may differ in the copy.
    "x-object-sysmeta-objstore-",
    "x-object-sysmeta-s3api-",
    KEPT_OVERRIDE,
)


@dataclass(frozen=True)
class CopySettings(Settings):
    pass


@dataclass(frozen=True, slots=True)
class _Name:
    """The full name of an object, as text."""

    account: str
    container: str
    obj: str

    @property
    def shown(self) -> str:
        return quoted(f"{self.container}/{self.obj}")

    def path(self, version: str) -> str:
        return wsgi_of(f"/{version}/{self.account}/{self.container}/{self.obj}")


class _Refused(Exception):
    """The request cannot be carried out. `response` gives the reason."""

    def __init__(self, status: int, why: str) -> None:
        super().__init__(why)
        self.response = page(status, why)


class CopyFilter:
    def __init__(self, app: WSGIApp, limits: Limits) -> None:
        self._app = app
        self._limits = limits
        self._size_max = limits.max_file_size

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if keys.DROPS_SLASH_OF_PATH in environ:
            try:
                drop_in_swift_request(environ)
            except BadRequest as error:
                return page(HTTPStatus.BAD_REQUEST, error.reason)(environ, start_response)
        method = environ["REQUEST_METHOD"]
        is_copy = method == "COPY" or (method == "PUT" and "HTTP_X_COPY_FROM" in environ)
        if not is_copy and method != "OPTIONS":
            return self._app(environ, start_response)
        path = client_path_of(environ)
        if path is None or path.obj is None:
            body = self._app(environ, start_response)
        elif method == "OPTIONS":
            body = self._app(environ, _with_copy_allowed(start_response))
        elif method == "PUT" and not environ["HTTP_X_COPY_FROM"]:
            body = self._app(environ, start_response)
        else:
            try:
                return self._copy(environ, start_response, path)
            except _Refused as refused:
                return refused.response(environ, start_response)
        return body

    def _copy(self, environ: Environ, start_response: StartResponse, path: ClientPath) -> Iterable[bytes]:
        source, target = _names(environ, path)
        response = call(self._app, self._source_environ(environ, path.version, source))
        if environ["REQUEST_METHOD"] == "COPY":
            notes_of(environ).detail = f"destination={target.account}/{target.container}/{target.obj}"
        elif keys.IS_S3 not in environ:  # The S3 layer has noted the source already.
            notes_of(environ).add_item(NotedItem(COPY_SOURCE_ACTION, source.path(path.version), response.status))
        if not response.is_success:
            start_response(response.status_line, response.header_list)
            return response.body
        try:
            put = self._target_environ(environ, path.version, target, response)
            put[keys.COPY_SOURCE] = copy_source_value(source.container, source.obj, requested_version(environ))
            note_copied_version(put, source.container, source.obj, response.headers)
            shown = _copy_headers(source, response, put)
        except BaseException:
            response.close()
            raise
        if is_true(Request(environ).query.get("heartbeat")):
            report = CopyHeartbeat(lambda: self._put(put, response), response.close, shown, report_type(environ))
            return report.start(start_response)
        written = self._put(put, response)
        headers = written.header_list + (shown if written.is_success else [])
        start_response(written.status_line, headers)
        return written.body

    def _put(self, put: Environ, source: SubResponse) -> SubResponse:
        try:
            return call(self._app, put)
        finally:
            source.close()

    def _source_environ(self, environ: Environ, version: str, source: _Name) -> Environ:
        if "," in environ.get("HTTP_RANGE", ""):
            # The source would return a multipart body, which is not useful as an object.
            raise _Refused(HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE, "A copy accepts only one range.")
        query = only(environ, _SOURCE_QUERY)
        if _copies_manifest(environ):
            query += "&format=raw"  # Get a static large object's manifest in the form that a PUT accepts.
        child = child_environ(
            environ,
            "GET",
            source.path(version),
            source=SOURCE,
            query=query,
            headers={"x-newest": "true"},
        )
        child.update({key: environ[key] for key in _SOURCE_HEADERS if key in environ})
        if _copies_tags(environ):
            child[keys.COPIES_TAGS] = True
        return child

    def _target_environ(self, environ: Environ, version: str, target: _Name, source: SubResponse) -> Environ:
        """Converts the client's request into a PUT of the source's body and metadata. Raises _Refused."""
        headers = source.headers
        length = headers.get("content-length", "")
        if not length.isdigit() or int(length) > self._size_max:
            why = f"The source is larger than {self._size_max} bytes, or its length is unknown."
            raise _Refused(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, why)
        environ.setdefault(keys.FINISH, [])
        put = {key: value for key, value in environ.items() if key not in _NOT_FOR_THE_TARGET}
        if environ["REQUEST_METHOD"] == "COPY":
            # The pre-authorization was for the request's path, which is the source.
            put.pop(keys.AUTHORIZE_OVERRIDE, None)
        put["REQUEST_METHOD"] = "PUT"
        put["PATH_INFO"] = target.path(version)
        put["QUERY_STRING"] = without(environ, (*_SOURCE_QUERY, "heartbeat"))
        if _copies_manifest(environ) and is_true(headers.get("x-static-large-object")):
            # The segments are verified again, with the permissions of the client that copies.
            put["QUERY_STRING"] = "&".join([part for part in (put["QUERY_STRING"], "multipart-manifest=put") if part])
        put["CONTENT_LENGTH"] = length
        observer: CopyObserver | None = put.pop(COPY_OBSERVER, None)
        body = source.body if observer is None else observer(source.body)
        put["wsgi.input"] = IteratorInput(body, int(length)) if int(length) else BytesInput()
        _merge_source_headers(put, headers, is_fresh=is_true(environ.get("HTTP_X_FRESH_METADATA")))
        try:
            check_metadata(headers.items(), "object", self._limits)
        except BadRequest:  # S3 has stored the source's metadata, and limits only its total size.
            put[keys.META_VALUE_LENGTH] = max(self._limits.max_meta_overall_size, put.get(keys.META_VALUE_LENGTH, 0))
        if _copies_manifest(environ) and "x-object-manifest" in headers:
            put.setdefault("HTTP_X_OBJECT_MANIFEST", headers["x-object-manifest"])
        if _copies_manifest(environ) or "x-symlink-target" in headers:
            # The client that copies a reference must not lend its own permissions to the original's writer.
            put.update({environ_key(name): headers[name] for name in _LIMITS if name in headers})
        if _is_plain(source):
            put["HTTP_ETAG"] = headers["etag"]  # Verify that the stored bytes are those that were read.
            if BODY_CHECKSUM in headers and keys.IS_S3 not in environ:  # CopyObject may choose another algorithm.
                put[environ_key(BODY_CHECKSUM)] = headers[BODY_CHECKSUM]
        return put


def _names(environ: Environ, path: ClientPath) -> tuple[_Name, _Name]:
    """Returns (source, target). Raises _Refused."""
    assert path.account is not None and path.container is not None and path.obj is not None
    here = _Name(path.account, path.container, path.obj)
    if environ["REQUEST_METHOD"] == "COPY":
        destination = _name_in_header(environ, "HTTP_DESTINATION", path.account)
        return here, destination
    if Request(environ).has_body():
        raise _Refused(HTTPStatus.BAD_REQUEST, "Copy requests require a zero byte body")
    return _name_in_header(environ, "HTTP_X_COPY_FROM", path.account), here


def _copies_manifest(environ: Environ) -> bool:
    return parameter(environ, "multipart-manifest") == "get"


def _copies_tags(environ: Environ) -> bool:
    """Returns whether the target gets the tags of the source."""
    s3: S3Request | None = environ.get(keys.S3_REQUEST)
    if s3 is not None:
        return s3.headers.get("HTTP_X_AMZ_TAGGING_DIRECTIVE") != "REPLACE"
    return not is_true(environ.get("HTTP_X_FRESH_METADATA"))


def _name_in_header(environ: Environ, key: str, account: str) -> _Name:
    """Parses a header that names an object as [/]container/object, optionally percent-encoded. Raises _Refused."""
    name, account_key = title(header_name(key)), f"{key}_ACCOUNT"
    try:
        if account_key in environ:
            account = text_of(unquote(environ[account_key], encoding="latin-1"))
            if not account or "/" in account:
                raise BadRequest("an account name must not be empty or contain a slash")
        text = text_of(unquote(environ.get(key, ""), encoding="latin-1"))
        found = client_path(wsgi_of(f"/v1/{account}/{text.removeprefix('/')}"))
    except (BadRequest, InvalidName) as error:
        raise _Refused(HTTPStatus.PRECONDITION_FAILED, f"{name}: {error.reason}") from None
    if found is None or found.container is None or found.obj is None:
        raise _Refused(HTTPStatus.PRECONDITION_FAILED, f"{name} must name an object as container/object")
    if RESERVED in f"{account}{text}" and "HTTP_X_BACKEND_ALLOW_RESERVED_NAMES" not in environ:
        raise _Refused(HTTPStatus.PRECONDITION_FAILED, f"{name}: Invalid UTF8 or contains NULL")
    return _Name(account, found.container, found.obj)


def _merge_source_headers(put: Environ, source: dict[str, str], *, is_fresh: bool) -> None:
    """Adds the source's headers that the client did not send.

    is_fresh: Copy only the content type, system metadata and symlink headers.
    """
    if not put.get("CONTENT_TYPE") and "content-type" in source:
        put["CONTENT_TYPE"] = source["content-type"]
    for name, value in source.items():
        if name in _NOT_COPIED or name.startswith(_NOT_COPIED_PREFIXES):
            continue
        if not is_fresh or name.startswith(_SYSMETA) or name in _LINK:
            put.setdefault(environ_key(name), value)


def _is_plain(source: SubResponse) -> bool:
    """Returns whether the source's ETag is the MD5 of the response body."""
    headers = source.headers
    is_large_object = "x-static-large-object" in headers or "x-object-manifest" in headers
    return source.status == HTTPStatus.OK and not is_large_object and len(headers.get("etag", "")) == 32


def _copy_headers(source: _Name, response: SubResponse, put: Environ) -> list[tuple[str, str]]:
    """Returns the response headers that a copy has in addition to those of a PUT."""
    headers = [("X-Copied-From-Account", quoted(source.account)), ("X-Copied-From", source.shown)]
    modified = response.headers.get("last-modified")
    if modified:
        headers.append(("X-Copied-From-Last-Modified", modified))
    version = response.headers.get("x-object-version-id", "null")
    if version != "null":
        headers.append(("X-Copied-From-Version-Id", version))
    for key, value in put.items():
        if key.startswith("HTTP_X_OBJECT_META_") or key == "HTTP_X_DELETE_AT":
            headers.append((title(header_name(key)), value))
    return headers


def _with_copy_allowed(start_response: StartResponse) -> StartResponse:
    """Wraps start_response to add COPY, which the proxy does not implement, to the methods in an OPTIONS response."""

    def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
        if not is_success(int(status[:3])):
            return start_response(status, headers, *exc_info)
        allowed = [
            (name, f"{value}, COPY")
            if name.lower() in ("allow", "access-control-allow-methods") and "COPY" not in value
            else (name, value)
            for name, value in headers
        ]
        return start_response(status, allowed, *exc_info)

    return start


@reads(CopySettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], CopyFilter]:
    settings_for(CopySettings, global_conf, local_conf)
    limits = load_cluster(swift_dir_of(global_conf)).limits
    return lambda app: CopyFilter(app, limits)
