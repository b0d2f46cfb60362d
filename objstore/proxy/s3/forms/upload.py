"""PostObject, the upload of a file from an HTML form.

The form is verified against its policy and is then executed as a PutObject of its signer. Permissions, encryption,
quotas and every other rule of PutObject therefore apply without further code.

Source: docs.aws.amazon.com/AmazonS3/latest/API/RESTObjectPOST.html.
"""

from collections.abc import Iterator, Mapping
from itertools import chain
from urllib.parse import quote, urlencode, urlsplit

from objstore.core.names import wsgi_of
from objstore.http.s3_documents import document
from objstore.http.server.gateways import url_scheme
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import BytesInput, IteratorInput
from objstore.proxy.s3.auth.authentication import Authentication, VerifiedSignature, payload_of
from objstore.proxy.s3.auth.payload import Payload
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.failures import failure_response
from objstore.proxy.s3.forms.headers import describes_upload, headers_of
from objstore.proxy.s3.forms.policy import PostPolicy, SizeRange
from objstore.proxy.s3.forms.reader import UploadForm, invalid_field
from objstore.proxy.s3.forms.signature import claim_of_form
from objstore.proxy.s3.minio_behaviour import stored_target
from objstore.proxy.s3.operations.cors import cors_headers
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import S3Target, target_of
from objstore.proxy.s3.routes import check_owner, checked_operation
from objstore.proxy.s3.settings import S3Settings
from objstore.runtime.clock import Clock

_BUFFERED_BYTES_MAX = 64 << 10
"""A file up to this size is read first, so that the proxy can store it in one round trip. Larger ones are streamed."""
_URL_CHARACTERS = "%/:?#[]@!$&'()*+,;="


class FormUpload:
    """One POST upload into a bucket."""

    def __init__(self, app: WSGIApp, environ: Environ, bucket: str, settings: S3Settings) -> None:
        self._app = app
        self._environ = environ
        self._bucket = bucket
        self._settings = settings
        self._form = UploadForm()
        self._signed: VerifiedSignature | None = None

    def respond(self, authentication: Authentication, clock: Clock) -> Response:
        """Returns the response, which has the bucket's CORS headers even if it reports an error."""
        try:
            self._form.read_fields(self._environ["wsgi.input"], self._environ["CONTENT_TYPE"])
            sizes = self._verify(authentication, clock.now().seconds)
            response = self._store(sizes)
        except Exception as error:  # Without CORS headers, a script could not read why its upload failed.
            response = failure_response(self._environ, error)
        if "HTTP_ORIGIN" in self._environ:
            call = S3Call(self._app, self._environ, S3Target(self._bucket), {}, self._signed, None, self._settings)
            response.headers |= cors_headers(call)
        return response

    def _verify(self, authentication: Authentication, now_s: float) -> SizeRange:
        """Verifies the signature and the policy, and returns the sizes that the file may have. Raises S3Error."""
        fields = self._form.fields
        if not fields.get("key"):
            raise invalid_field("key", "is required, and must precede the file")
        claim, sizes = claim_of_form(fields), SizeRange()
        if claim is not None:
            token = fields.get("x-amz-security-token", "").strip() or None
            self._signed = authentication.signed_form(claim, fields["policy"], token, now_s)
            self._signed.key.identify(self._environ)
            notes_of(self._environ).access_key = self._signed.key.id
            policy = PostPolicy.parse(fields["policy"])
            policy.check({**fields, "bucket": self._bucket}, now_s)
            sizes = policy.sizes
        if fields.get("bucket", self._bucket) != self._bucket:
            raise S3Error("AccessDenied", f"The form is for the bucket {fields['bucket'][:80]!r}, not for this one.")
        return sizes

    def _store(self, sizes: SizeRange) -> Response:
        """Runs PutObject, and returns the response that the form requests. Raises S3Error."""
        fields = self._form.fields
        target = stored_target(self._environ, target_of(wsgi_of(f"/{fields['key']}"), self._bucket))
        notes = notes_of(self._environ)
        notes.action, notes.key = "PostObject", target.key or ""
        self._environ.setdefault(keys.FINISH, [])  # The copy must share this list with the server.
        put = {key: value for key, value in self._environ.items() if not describes_upload(key)}
        put |= headers_of(fields)
        put |= {"REQUEST_METHOD": "PUT", "QUERY_STRING": "", keys.IS_FORM_UPLOAD: True}
        operation = checked_operation(put, target, {})
        put |= _body_of(self._form.file(sizes))
        # The Payload carries an error of the form through the pipeline, which then stores nothing.
        payload = payload_of(put, self._signed) or Payload(put["wsgi.input"])
        call = S3Call(self._app, put, target, {}, self._signed, payload, self._settings)
        check_owner(call)
        return self._success(call.key, operation(call).headers)

    def _success(self, key: str, stored: Mapping[str, str]) -> Response:
        """stored: The response headers of PutObject."""
        fields, environ, etag = self._form.fields, self._environ, stored["etag"]
        result = {"bucket": self._bucket, "key": key, "etag": etag}
        redirect = redirect_url(fields.get("success_action_redirect") or fields.get("redirect", ""), result)
        if redirect is not None:
            return Response(HTTPStatus.SEE_OTHER, {**stored, "location": redirect})
        origin = f"{url_scheme(environ)}://{environ['HTTP_HOST']}" if environ.get("HTTP_HOST") else ""
        location = f"{origin}{environ['PATH_INFO'].rstrip('/')}/{quote(key, safe='/$')}"
        headers = {**stored, "location": location}
        status = fields.get("success_action_status", "").strip()
        if status != "201":
            return Response(HTTPStatus.OK if status == "200" else HTTPStatus.NO_CONTENT, headers)
        content = [("Location", location), ("Bucket", self._bucket), ("Key", key), ("ETag", etag)]
        body = document("PostResponse", content, namespace="")
        return Response(HTTPStatus.CREATED, {**headers, "content-type": "application/xml"}, body)


def redirect_url(url: str, parameters: Mapping[str, str]) -> str | None:
    """Returns the URL with the parameters added, or None if it is not an HTTP URL. S3 ignores such a value."""
    try:
        parts = urlsplit(quote(url.strip(), safe=_URL_CHARACTERS))
    except ValueError:
        return None
    if parts.scheme not in ("http", "https") or not parts.netloc:
        return None
    added = urlencode(parameters, quote_via=quote)
    return parts._replace(query=f"{parts.query}&{added}" if parts.query else added).geturl()


def _body_of(pieces: Iterator[bytes]) -> Environ:
    """Returns the environ entries that make a file the body of a PUT. Raises S3Error."""
    start = bytearray()
    for piece in pieces:
        start += piece
        if len(start) > _BUFFERED_BYTES_MAX:
            return {"wsgi.input": IteratorInput(chain((bytes(start),), pieces)), "HTTP_TRANSFER_ENCODING": "chunked"}
    return {"wsgi.input": BytesInput(bytes(start)), "CONTENT_LENGTH": str(len(start))}
