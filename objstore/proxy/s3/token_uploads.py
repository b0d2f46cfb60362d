"""S3's multipart uploads for clients that have a token, such as `objstore cp` and the console.

    POST /v1/ACCOUNT/CONTAINER?s3=upload&key=KEY&resume=TAG&method=METHOD[&uploadId=ID][&partNumber=N]

The client derives the tag from its file. It stands for the uploader, whom a token does not reveal at this point of the
pipeline. A creation with the tag of an open upload returns that upload, so resuming needs no state on the client and no
permission to list the bucket. See doc/formats/objects.md.
"""

import hashlib
from collections.abc import Iterable, Mapping
from itertools import islice
from typing import Any

from objstore.core.activity.actions import OBJECT, s3_action, s3_selector
from objstore.core.activity.record import S3
from objstore.core.uploads import UploadState
from objstore.http.s3_documents import document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response, page
from objstore.proxy.s3.auth.authentication import payload_of
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.operations.multipart import policy_values, uploads
from objstore.proxy.s3.operations.multipart.upload import opened, uploads_of
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import S3Target
from objstore.proxy.s3.routes import check_headers, operation_of, route_of
from objstore.proxy.s3.settings import S3Settings

SUBRESOURCE = "upload"
_PARAMETERS = ("uploadId", "partNumber", "part-number-marker")
_HEADERS = ("HTTP_X_AMZ_META_", "HTTP_X_AMZ_TAGGING", "HTTP_X_AMZ_COPY_SOURCE")
"""Another writer who guesses a tag can create its upload, so an upload may not carry an ACL, a lock or a key."""
_UPLOADS_SEARCHED = 100


class _TokenCall(S3Call):
    __slots__ = ()

    def account_of(self, bucket: str) -> str:
        """The source of a part is in the account of the request's path."""
        return self.account


def upload_response(
    app: WSGIApp, environ: Environ, settings: S3Settings, account: str, target: S3Target, query: Mapping[str, str]
) -> Response:
    """Runs one request of an upload. `app` adds the client's token to subrequests. Raises S3Error."""
    method = query.get("method", "")
    methods = ("GET", "PUT", "POST", "DELETE") if "uploadId" in query else ("POST",)
    if environ["REQUEST_METHOD"] != "POST" or method not in methods or target.key is None or not query.get("resume"):
        raise S3Error("InvalidArgument", "An upload needs a POST with key, resume and method.")
    if any(name.startswith("HTTP_X_AMZ_") and not name.startswith(_HEADERS) for name in environ):
        raise S3Error("InvalidArgument", "Of S3's headers, an upload can have only metadata, tags and a copy source.")
    is_token_refused = False

    def noting_refusal(child: Environ, start_response: StartResponse) -> Iterable[bytes]:
        def start(status: str, *rest: Any) -> Any:
            nonlocal is_token_refused
            is_token_refused |= status.startswith("401")
            return start_response(status, *rest)

        return app(child, start)

    environ.setdefault(keys.FINISH, [])  # The copied environ must share this list with the server.
    tag = hashlib.sha256(query["resume"].encode("utf-8", "surrogateescape")).hexdigest()
    s3_environ = {**environ, "REQUEST_METHOD": method, policy_values.RESUME_TAG: tag}
    s3_query = {name: query[name] for name in _PARAMETERS if name in query} if "uploadId" in query else {"uploads": ""}
    operation = operation_of(method, target, s3_query) if "uploadId" in query else _create_or_resume
    notes = notes_of(environ)  # The audit log would otherwise show a change of the bucket, and no key.
    notes.api, notes.bucket, notes.key = S3, target.bucket or "", target.key
    notes.action = s3_action(method, OBJECT, s3_selector(s3_query), is_copy="HTTP_X_AMZ_COPY_SOURCE" in environ)
    check_headers(s3_environ, route_of(method, target, s3_query))
    payload = payload_of(s3_environ, None)
    try:
        return operation(_TokenCall(noting_refusal, s3_environ, target, s3_query, None, payload, settings, account))
    except S3Error:
        if not is_token_refused:
            raise
        return page(HTTPStatus.UNAUTHORIZED)  # An upload can outlast a token, and clients renew theirs after a 401.


def _create_or_resume(call: S3Call) -> Response:
    """Runs CreateMultipartUpload, unless the key has an open upload with the request's tag. Raises S3Error."""
    if (upload := _open_upload(call)) is None:
        return uploads.create(call)
    with opened(call, upload) as stored:
        stored.record_headers()  # This request has the client's permissions.
    content = [("Bucket", call.bucket), ("Key", call.key), ("UploadId", upload)]
    return Response(HTTPStatus.OK, uploads.XML, document("InitiateMultipartUploadResult", content))


def _open_upload(call: S3Call) -> str | None:
    if not call.bucket_info.exists:
        return None
    with uploads_of(call, "HEAD", is_authorized=True) as container:
        for key, upload, _ in islice(container.listed(UploadState.OPEN, f"{call.key}\0"), _UPLOADS_SEARCHED):
            if policy_values.is_uploader(call, container.upload(key, upload).open_record() or {}):
                return upload
    return None
