"""Tags through the Swift API, for clients that have a token instead of a signature and for containers of any name.

    GET  /v1/ACCOUNT/CONTAINER?tags-of=OBJECT     returns a set such as {"project": "moon"}
    POST /v1/ACCOUNT/CONTAINER?tags-of=OBJECT     replaces the tags by the set in the body

An empty `?tags-of=` selects the container itself, and `version-id` selects a version of the object. A server without
this feature treats the GET as a listing and the POST as one that changes nothing, so no object is at risk.

A POST with If-Match replaces only the set whose response had that ETag, and otherwise gets 412.

The requests run S3's operations (proxy/s3/operations/tagging.py) and are authorized as S3's actions. Their responses
have the Swift API's format.
"""

import hashlib
import json
from collections.abc import Iterable
from dataclasses import dataclass

from objstore.core.errors import BadRequest
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.errors import status_of
from objstore.http.wsgi.leading_slash import stored_name
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import JSON, Response, page, plain
from objstore.proxy.authz.operation import tag_values
from objstore.proxy.s3.actions import amend
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.conditions import EnvironEntries, Precondition
from objstore.proxy.s3.operations import tagging
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.tags import BUCKET_TAGS_MAX, OBJECT_TAGS_MAX, Tags, checked
from objstore.proxy.s3.protocol.target import S3Target
from objstore.proxy.s3.settings import S3Settings

PARAMETER = "tags-of"
_BODY_BYTES_MAX = 256 << 10
"""The largest set of tags fits even if every character is written as a pair of JSON escapes."""
_METHODS = {"GET": "GET", "POST": "PUT"}
"""The S3 method for each method of the Swift API."""


class SwiftTags:
    def __init__(self, app: WSGIApp, settings: S3Settings) -> None:
        self._app = app
        self._settings = settings

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if PARAMETER not in environ.get("QUERY_STRING", "") or (call := self._call(environ)) is None:
            return self._app(environ, start_response)
        return _respond(call)(environ, start_response)

    def _call(self, environ: Environ) -> S3Call | None:
        """Returns the equivalent S3 call, or None if the request is not about tags."""
        query, path = Request(environ).query, client_path_of(environ)
        method = _METHODS.get(environ["REQUEST_METHOD"])
        if method is None or PARAMETER not in query or path is None or path.container is None or path.obj is not None:
            return None
        environ.setdefault(keys.FINISH, [])  # The copied environ must share this list with the server.
        s3_query = {"tagging": ""} | ({"versionId": query["version-id"]} if "version-id" in query else {})
        key = query[PARAMETER]
        target = S3Target(path.container, stored_name(environ, key) or key or None)
        s3_environ = {**environ, "REQUEST_METHOD": method}
        return S3Call(self._app, s3_environ, target, s3_query, None, None, self._settings, account=path.account)


def _respond(call: S3Call) -> Response:
    try:
        new_tags: Tags = {}
        if call.method != "GET":
            new_tags = _tags_in_body(call, OBJECT_TAGS_MAX if call.target.key else BUCKET_TAGS_MAX)
            amend(call.environ, tag_values(new_tags.items()))
        # An anonymous or unauthorized client gets the Swift API's own refusal.
        response = call.subrequest("HEAD", key=call.target.key, query=call.version_query(call.query.get("versionId")))
        response.discard()
        if not response.is_success:
            kept = {name: response.headers[name] for name in ("www-authenticate",) if name in response.headers}
            return page(response.status, headers=kept)
        if call.method == "GET":
            return _shown(_stored_tags(call))
        condition = _UnchangedTags(call) if "HTTP_IF_MATCH" in call.environ else None
        if call.target.key:
            tagging.replace_object_tags(call, new_tags, condition)
        else:
            if condition is not None:
                condition.judge({})  # Container servers have no conditional write, so this check is not atomic.
            tagging.replace_bucket_tags(call, new_tags)
        return _shown(new_tags)
    except S3Error as error:
        return plain(error.status, error.message)
    except BadRequest as error:
        return plain(status_of(error) or HTTPStatus.BAD_REQUEST, error.reason)


@dataclass(frozen=True, slots=True)
class _UnchangedTags(Precondition):
    call: S3Call

    def judge(self, facts: EnvironEntries) -> None:
        if _etag(_stored_tags(self.call)) != self.call.environ["HTTP_IF_MATCH"]:
            raise S3Error("PreconditionFailed")


def _stored_tags(call: S3Call) -> Tags:
    return tagging.object_tags(call)[0] if call.target.key else tagging.bucket_tags(call) or {}


def _etag(tags: Tags) -> str:
    return f'"{hashlib.sha256(json.dumps(sorted(tags.items())).encode()).hexdigest()}"'


def _tags_in_body(call: S3Call, most: int) -> Tags:
    """Parses and validates the tags in the request's body. Raises BadRequest or S3Error."""
    try:
        pairs = json.loads(call.body(_BODY_BYTES_MAX), object_pairs_hook=tuple)
    except ValueError, RecursionError:
        pairs = None
    if not isinstance(pairs, tuple) or not all(isinstance(value, str) for _, value in pairs):
        raise BadRequest('Tags must be a JSON object with string values, such as {"project": "moon"}')
    return checked(pairs, most)


def _shown(tags: Tags) -> Response:
    return Response(HTTPStatus.OK, {"content-type": JSON, "etag": _etag(tags)}, json.dumps(tags).encode())
