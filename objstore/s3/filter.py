"""s3api: the S3 API on the port of the Storage API.

A request is S3's by its signature, by a host name under storage_domain, or, without either, by a path that begins with
a bucket's name. It is answered here, by requests of the pipeline below, which see the same account,
containers and objects; every other request passes with a look at its path, but for those about tags (storage_tags.py).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache
from typing import Any

from objstore.config.boot import settings_for
from objstore.config.settings import reads
from objstore.core.headers import NO_ROUTE, lowered, title
from objstore.http import capabilities
from objstore.http import environ as keys
from objstore.http.access_keys import AccessKeys, SeveralAccessKeys, is_signed
from objstore.http.environ import BucketNames, Environ, StartResponse, WSGIApp
from objstore.http.response import Response
from objstore.http.status import status_line
from objstore.runtime.clock import Clock, SystemClock
from objstore.s3 import sts
from objstore.s3.authentication import Authentication, payload_of
from objstore.s3.call import Call
from objstore.s3.cors import preflight, with_cors_headers
from objstore.s3.errors import S3Error
from objstore.s3.failures import failed
from objstore.s3.query import query_of
from objstore.s3.routes import check_headers, operation_of
from objstore.s3.settings import S3Settings
from objstore.s3.sharing import SwiftSharing
from objstore.s3.storage_tags import StorageTags
from objstore.s3.target import bucket_of_host, is_bucket_name, is_taken, target_of

_STORAGE_API = "/v1/"
_OF_THE_STORAGE_API = ("HTTP_X_AUTH_TOKEN", "HTTP_X_STORAGE_TOKEN", "HTTP_X_AUTH_USER", "HTTP_X_STORAGE_USER")
"""Headers that only its clients send."""
_NO_ROUTE = title(NO_ROUTE)


class S3:
    def __init__(self, app: WSGIApp, settings: S3Settings, clock: Clock | None = None) -> None:
        self._app = app
        self._others = SwiftSharing(StorageTags(app, settings))
        self._settings = settings
        self._clock = clock or SystemClock()
        self._domains = tuple(domain.lower().strip(".") for domain in settings.storage_domain)
        self.take_access_keys(())

    def take_access_keys(self, sources: Sequence[AccessKeys]) -> None:
        """Told while the pipeline is built: those of the auth filters behind this one."""
        self._authentication = Authentication(SeveralAccessKeys(sources), self._settings)

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        environ[keys.REGION] = self._settings.location
        bucket = bucket_of_host(environ.get("HTTP_HOST", ""), self._domains)
        if is_signed(environ):
            return self._serve(environ, start_response, bucket)
        name = _anonymous_bucket(environ, bucket)
        if name is None:
            return self._others(environ, start_response)
        names: BucketNames | None = environ.get(keys.BUCKET_NAMES)
        # With domain_remap the host may name an account, and the path one of its containers that is a bucket as well.
        may_be_remapped = capabilities.is_registered("domain_remap")
        if bucket is not None or (not may_be_remapped and names is not None and names.owner(environ, name) is not None):
            return self._serve(environ, start_response, bucket)
        return self._serve_if_unrouted(environ, start_response)

    def _serve_if_unrouted(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        """Handle an anonymous request whose path could name a bucket, but could mean something else.

        Another filter may own the path, or rewrite it by its host name, so the pipeline gets the request first. If it
        reaches the proxy and matches no route there, the client gets S3's error instead of the Swift API's.
        """
        original = environ.copy()
        is_unrouted = has_returned = False

        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            nonlocal is_unrouted
            is_unrouted = not has_returned and any(name == _NO_ROUTE for name, _ in headers)
            return None if is_unrouted else start_response(status, headers, *exc_info)

        body = self._others(environ, start)
        has_returned = True
        if not is_unrouted:
            return body
        if hasattr(body, "close"):
            body.close()
        environ.clear()
        environ.update(original)
        return self._serve(environ, start_response, None)

    def _serve(self, environ: Environ, start_response: StartResponse, bucket: str | None) -> Iterable[bytes]:
        environ[keys.IS_S3] = True
        response = self._answer(environ, bucket)
        transaction = environ.get(keys.TRANSACTION_ID, "")
        headers = [(_shown_name(name), value) for name, value in response.headers.items()]
        headers += [("x-amz-request-id", transaction), ("x-amz-id-2", transaction)]
        body = response.body
        if isinstance(body, bytes):
            if "content-length" not in response.headers:
                headers.append(("Content-Length", str(len(body))))
            body = (body,) if body else ()
        start_response(status_line(response.status), headers)
        return body

    def _answer(self, environ: Environ, bucket: str | None) -> Response:
        try:
            return self._carried_out(environ, bucket)
        except Exception as error:  # The request boundary: a client of S3 reads XML, whatever happens.
            return failed(environ, error)

    def _carried_out(self, environ: Environ, bucket: str | None) -> Response:
        """Raises S3Error."""
        if sts.is_asked(environ):
            return sts.answer(environ, self._authentication, self._clock.now().seconds)
        target = target_of(environ["PATH_INFO"], bucket)
        query = query_of(environ).values
        signed = None
        if environ["REQUEST_METHOD"] == "OPTIONS":
            # A page may have a signed URL, but that signature is for what comes after this.
            call = Call(self._app, environ, target, query, None, None, self._settings)
            return preflight(call, self._authentication.account_named(query))
        if is_signed(environ):
            signed = self._authentication.signed(environ, query, self._clock.now().seconds, bucket)
            signed.key.identify(environ)
        operation = operation_of(environ["REQUEST_METHOD"], target, query)
        check_headers(environ)
        payload = payload_of(environ, signed)
        call = Call(self._app, environ, target, query, signed, payload, self._settings)
        expected = environ.get("HTTP_X_AMZ_EXPECTED_BUCKET_OWNER")
        if expected is not None and target.bucket is not None and expected != call.owner:
            raise S3Error("AccessDenied", f"The bucket is not owned by {expected[:80]!r}.")
        return operation(call) if "HTTP_ORIGIN" not in environ else with_cors_headers(call, operation)


def _anonymous_bucket(environ: Environ, bucket_of_host: str | None) -> str | None:
    """The bucket that an unsigned request would name, whether or not it exists. None if it is no request of S3."""
    path: str = environ["PATH_INFO"]
    if bucket_of_host is None and path.startswith(_STORAGE_API):
        return None
    if any(key in environ for key in _OF_THE_STORAGE_API):
        return None
    if bucket_of_host is not None:
        return bucket_of_host if is_bucket_name(bucket_of_host) else None
    first = path[1:].partition("/")[0]
    return first if is_bucket_name(first) and not is_taken(first) else None


@lru_cache(maxsize=4096)
def _shown_name(name: str) -> str:
    """The name of a response header as AWS spells it. Some clients compare names case-sensitively."""
    name = lowered(name)
    return name if name.startswith("x-amz-") else "ETag" if name == "etag" else title(name)


@reads(S3Settings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], WSGIApp]:
    settings = settings_for(S3Settings, global_conf, local_conf)
    if not settings.enabled:
        return lambda app: StorageTags(app, settings)
    capabilities.register(
        "s3api",
        max_bucket_listing=settings.max_bucket_listing,
        max_parts_listing=settings.max_parts_listing,
        max_upload_part_num=settings.max_upload_part_num,
        max_multi_delete_objects=settings.max_multi_delete_objects,
        allow_multipart_uploads=True,
        min_segment_size=settings.min_segment_size,
        s3_acl=True,
    )
    return lambda app: S3(app, settings)
