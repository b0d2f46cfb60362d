"""Tags by the Storage API: for clients that have a token and no signature, and for containers of any name.

    GET  /v1/ACCOUNT/CONTAINER?tags-of=OBJECT     {"project": "moon"}
    POST /v1/ACCOUNT/CONTAINER?tags-of=OBJECT     takes such a set, which replaces the one there is

`?tags-of=` is about the container itself, and `version-id` names a version of the object. A server that knows nothing
of this takes the first for a listing and the second for a POST that changes nothing: no object is at risk there.

They are S3's operations (tagging.py), judged by its names for them, with the answers of the Storage API.
"""

from __future__ import annotations

import json
from collections.abc import Iterable

from objstore.core.errors import BadRequest
from objstore.core.operation import tag_values
from objstore.http import environ as keys
from objstore.http.environ import Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.errors import status_of
from objstore.http.request import Request
from objstore.http.response import JSON, Response, page, plain
from objstore.http.status import HTTPStatus
from objstore.s3 import tagging
from objstore.s3.actions import amend
from objstore.s3.call import Call, query_of_version
from objstore.s3.errors import S3Error
from objstore.s3.settings import S3Settings
from objstore.s3.tags import BUCKET_TAGS_MAX, OBJECT_TAGS_MAX, Tags, checked
from objstore.s3.target import Target

PARAMETER = "tags-of"
_BODY_BYTES_MAX = 256 << 10
"""The largest set of tags fits even if every character is written as a pair of JSON escapes."""
_METHODS = {"GET": "GET", "POST": "PUT"}
"""What S3 does with them, by what the Storage API does."""


class StorageTags:
    def __init__(self, app: WSGIApp, settings: S3Settings) -> None:
        self._app = app
        self._settings = settings

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if PARAMETER not in environ.get("QUERY_STRING", "") or (call := self._call(environ)) is None:
            return self._app(environ, start_response)
        return _answer(call)(environ, start_response)

    def _call(self, environ: Environ) -> Call | None:
        """None for a request that is about something else."""
        query, path = Request(environ).query, client_path_of(environ)
        method = _METHODS.get(environ["REQUEST_METHOD"])
        if method is None or PARAMETER not in query or path is None or path.container is None or path.obj is not None:
            return None
        environ.setdefault(keys.FINISH, [])  # So that the server sees what the copy is given.
        asked = {"tagging": ""} | ({"versionId": query["version-id"]} if "version-id" in query else {})
        target = Target(path.container, query[PARAMETER] or None)
        made = {**environ, "REQUEST_METHOD": method}
        return Call(self._app, made, target, asked, None, None, self._settings, account=path.account)


def _answer(call: Call) -> Response:
    try:
        wanted: Tags = {}
        if call.method != "GET":
            wanted = _sent(call, OBJECT_TAGS_MAX if call.target.key else BUCKET_TAGS_MAX)
            amend(call.environ, tag_values(wanted.items()))
        # An anonymous client, and who may not do this, hears what the Storage API says to them.
        seen = call.ask("HEAD", key=call.target.key, query=query_of_version(call.query.get("versionId")))
        seen.discard()
        if not seen.is_success:
            kept = {name: seen.headers[name] for name in ("www-authenticate",) if name in seen.headers}
            return page(seen.status, headers=kept)
        if call.method == "GET":
            return _shown(tagging.object_tags(call)[0] if call.target.key else tagging.bucket_tags(call) or {})
        if call.target.key:
            tagging.replace_object_tags(call, wanted)
        else:
            tagging.replace_bucket_tags(call, wanted)
        return _shown(wanted)
    except S3Error as error:
        return plain(error.status, error.message)
    except BadRequest as error:
        return plain(status_of(error) or HTTPStatus.BAD_REQUEST, error.reason)


def _sent(call: Call, most: int) -> Tags:
    """Raises BadRequest, S3Error."""
    try:
        pairs = json.loads(call.body(_BODY_BYTES_MAX), object_pairs_hook=tuple)
    except (ValueError, RecursionError):
        pairs = None
    if not isinstance(pairs, tuple) or not all(isinstance(value, str) for _, value in pairs):
        raise BadRequest('Tags must be a JSON object with string values, such as {"project": "moon"}')
    return checked(pairs, most)


def _shown(tags: Tags) -> Response:
    return Response(HTTPStatus.OK, {"content-type": JSON}, json.dumps(tags).encode())
