"""The s3api filter, which serves the S3 API on the same port as the Swift API.

A request belongs to S3 if it has an S3 signature, a host name under storage_domain, or a path that begins with a bucket
name. The filter executes it as subrequests to the rest of the pipeline, so both APIs see the same accounts, containers
and objects. Other requests pass through, by way of sharing.py, swift_tags.py and swift_subresources.py.
A host name under website_domain belongs to neither API, and website/endpoint.py handles all its requests.
The paths of MinIO's admin API never name an object (minio_admin/endpoint.py).
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from typing import Any

from objstore.core.errors import Damaged, RetryNeeded
from objstore.core.http.headers import NO_ROUTE, lowered, title
from objstore.core.memo import by_name
from objstore.core.snapshots import parse_alias
from objstore.http.status import HTTPStatus, status_line
from objstore.http.wsgi import capabilities
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import BucketNames, Environ, StartResponse, WSGIApp
from objstore.http.wsgi.form_data import is_form
from objstore.http.wsgi.free_space import lacks_space
from objstore.http.wsgi.leading_slash import drop_in_header, dropping_slashes
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.throttle import THROTTLE
from objstore.proxy.authz.access_keys import AccessKeys, CombinedAccessKeys, is_signed
from objstore.proxy.s3.auth.authentication import (
    AUTHENTICATION,
    Authentication,
    check_rate_limits,
    check_unsigned,
    payload_of,
)
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.failures import BEHAVIOUR, TARGET, as_slow_down, failure_response
from objstore.proxy.s3.forms.upload import FormUpload
from objstore.proxy.s3.iam.endpoint import is_signed_iam_request
from objstore.proxy.s3.iam.front import IamFront
from objstore.proxy.s3.minio_admin.endpoint import MINIO_PREFIX, admin_response, is_admin_request, with_advice
from objstore.proxy.s3.minio_behaviour import stored_target, switched_on
from objstore.proxy.s3.operations import sts
from objstore.proxy.s3.operations.copying import SOURCE_HEADER
from objstore.proxy.s3.operations.cors import cors_headers, preflight, with_cors_headers, with_credentials
from objstore.proxy.s3.protocol.cors_rules import default_headers
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.header_values import settle_headers
from objstore.proxy.s3.protocol.query import EVENT_LIST, query_of
from objstore.proxy.s3.protocol.target import (
    SUBRESOURCES,
    S3Target,
    is_bucket_name,
    is_endpoint_path,
    is_reserved,
    target_of,
)
from objstore.proxy.s3.routes import check_owner, checked_operation
from objstore.proxy.s3.settings import S3Settings
from objstore.proxy.s3.sharing import SwiftSharing
from objstore.proxy.s3.snapshot_buckets import read_snapshot
from objstore.proxy.s3.swift_subresources import SwiftSubresources
from objstore.proxy.s3.swift_tags import SwiftTags
from objstore.proxy.s3.website.endpoint import WebsiteRequest
from objstore.proxy.s3.website.hosts import route_of_host
from objstore.runtime.clock import Clock, SystemClock
from objstore.runtime.concurrency import cohorts
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import FILE_NAME, MinioSwitches, load_cluster
from objstore.runtime.config.settings import reads
from objstore.runtime.disk import presence

_SWIFT_PREFIX = "/v1/"
_SWIFT_HEADERS = frozenset({"HTTP_X_AUTH_TOKEN", "HTTP_X_STORAGE_TOKEN", "HTTP_X_AUTH_USER", "HTTP_X_STORAGE_USER"})
"""The headers with which clients of the Swift API identify themselves. They mean nothing in an S3 request."""
_NO_ROUTE = title(NO_ROUTE)


class S3:
    def __init__(
        self, app: WSGIApp, settings: S3Settings, clock: Clock | None = None, minio: MinioSwitches | None = None
    ) -> None:
        self._entries = {
            keys.REGION: settings.location,
            **switched_on(minio or MinioSwitches(), settings.minio_defaults),
        }
        self._app = app
        self._swift_app: WSGIApp = SwiftSharing(SwiftTags(SwiftSubresources(app, settings), settings))
        if keys.DROPS_LEADING_SLASH in self._entries:
            self._swift_app = dropping_slashes(self._swift_app)
        self._settings = settings
        self._clock = clock or SystemClock()
        self._iam = IamFront(app, settings, self._clock)
        domains = tuple(domain.lower().strip(".") for domain in settings.storage_domain)
        self._route_of_host = lru_cache(maxsize=256)(
            partial(route_of_host, storage_domains=domains, website_domains=settings.website_domain)
        )
        self.take_access_keys(())

    def take_access_keys(self, sources: Sequence[AccessKeys]) -> None:
        """Receives the access keys of the auth filters behind this one. The loader calls this as it builds the
        pipeline."""
        self._authentication = Authentication(CombinedAccessKeys(sources), self._settings)

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        environ.update(self._entries)
        bucket, is_website = self._route_of_host(environ.get("HTTP_HOST", ""))
        if is_website:
            return self._serve(environ, start_response, bucket, is_website=True)
        if environ["PATH_INFO"].startswith(MINIO_PREFIX) and is_admin_request(environ, bucket):
            return self._serve(environ, with_advice(environ, start_response), None, is_admin=True)
        if is_signed(environ):
            return self._serve(environ, start_response, bucket)
        name = _anonymous_bucket(environ, bucket)
        if name is None or not _SWIFT_HEADERS.isdisjoint(environ):
            is_for_service = environ["PATH_INFO"] == "/" and bucket is None
            if is_for_service and (_is_unsigned_sts_request(environ) or self._is_default_preflight(environ)):
                return self._serve(environ, start_response, None)
            response = self._iam.intercept(environ, self._authentication)
            if response is None and _may_be_for_s3(environ, bucket, name):
                return self._serve_if_unrouted(environ, start_response, bucket)
            return (self._swift_app if response is None else response)(environ, start_response)
        # With domain_remap the host may name an account, and the path one of its containers that is a bucket as well.
        is_ambiguous = capabilities.is_registered("domain_remap") or _may_be_for_endpoint(environ)
        if bucket is not None or (not is_ambiguous and _has_owner(environ, name)):
            return self._serve(environ, start_response, bucket)
        return self._serve_if_unrouted(environ, start_response, None)

    def _is_default_preflight(self, environ: Environ) -> bool:
        is_preflight = environ["REQUEST_METHOD"] == "OPTIONS" and "HTTP_ACCESS_CONTROL_REQUEST_METHOD" in environ
        return is_preflight and bool(self._settings.default_cors_origins)

    def _serve_if_unrouted(
        self, environ: Environ, start_response: StartResponse, bucket: str | None
    ) -> Iterable[bytes]:
        """Handles an unsigned request that could be meant for S3, but could mean something else.

        Another filter may own the path, or rewrite it by its host name, so the pipeline gets the request first. If the
        request reaches the proxy and matches no route there, it is handled as an S3 request.
        """
        original = environ.copy()
        is_unrouted = has_returned = False

        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            nonlocal is_unrouted
            is_unrouted = not has_returned and any(name == _NO_ROUTE for name, _ in headers)
            return None if is_unrouted else start_response(status, headers, *exc_info)

        body = self._swift_app(environ, start)
        has_returned = True
        if not is_unrouted:
            return body
        if hasattr(body, "close"):
            body.close()
        environ.clear()
        environ.update(original)
        return self._serve(environ, start_response, bucket)

    def _serve(
        self,
        environ: Environ,
        start_response: StartResponse,
        bucket: str | None,
        *,
        is_website: bool = False,
        is_admin: bool = False,
    ) -> Iterable[bytes]:
        environ[keys.IS_S3] = True
        environ[BEHAVIOUR] = self._settings.minio
        for key in _SWIFT_HEADERS & environ.keys():
            del environ[key]  # Subrequests would inherit a token.
        if is_website and bucket is not None:
            response = WebsiteRequest(self._app, environ, bucket, self._settings).respond()
        elif is_admin:
            response = admin_response(self._app, environ, self._authentication, self._settings, self._clock)
        else:
            response = self._respond(environ, bucket)
            if response.status == HTTPStatus.FORBIDDEN and _asks_for_region(environ):
                response.headers["x-amz-bucket-region"] = self._settings.location
            if THROTTLE in environ and environ[THROTTLE].refusal and TARGET in environ:
                response = as_slow_down(environ, response, environ[THROTTLE].refusal)
        cohorts.next_stage()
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

    def _respond(self, environ: Environ, bucket: str | None) -> Response:
        try:
            return self._execute(environ, bucket)
        except Exception as error:  # This is the request boundary. An S3 client gets XML for every failure.
            is_for_space = isinstance(error, S3Error) and error.code == "ServiceUnavailable" and lacks_space.get()
            return failure_response(environ, S3Error("InsufficientStorage") if is_for_space else error)

    def _execute(self, environ: Environ, bucket: str | None) -> Response:
        """Authenticates the request and runs its operation. Raises S3Error."""
        if environ["PATH_INFO"] == "/" and environ["REQUEST_METHOD"] == "POST":
            if is_signed_iam_request(environ):
                return self._iam.endpoint.respond_to_signed(environ, self._authentication, self._clock.now().seconds)
            if sts.is_sts_request(environ) or (bucket is None and _is_unsigned_sts_request(environ)):
                response = sts.respond(environ, self._authentication, self._clock.now().seconds, self._iam.verifier)
                origin = environ.get("HTTP_ORIGIN", "")
                cors = default_headers(self._settings.default_cors_origins, origin, "POST")
                response.headers |= with_credentials(
                    cors, environ, self._settings, has_signature=sts.is_sts_request(environ)
                )
                return response
        target = environ[TARGET] = stored_target(environ, target_of(environ["PATH_INFO"], bucket))
        if (snapshot := parse_alias(target.bucket or "")) is not None:
            target = environ[TARGET] = target._replace(bucket=snapshot[0])
        notes = notes_of(environ)
        notes.bucket, notes.key = target.bucket or "", target.key or ""
        query = query_of(environ).values
        if environ["REQUEST_METHOD"] == "OPTIONS":
            # The URL may be presigned, but its signature is for the request that follows the preflight.
            call = S3Call(self._app, environ, target, query, None, None, self._settings)
            return preflight(call, self._authentication.account_named(query))
        if environ["REQUEST_METHOD"] == "POST" and snapshot is None and _is_form_upload(environ, target, query):
            assert target.bucket is not None
            return FormUpload(self._app, environ, target.bucket, self._settings).respond(
                self._authentication, self._clock
            )
        signed = None
        try:
            if is_signed(environ):
                cohorts.next_stage()
                signed = self._authentication.signed(environ, query, self._clock.now().seconds, bucket)
                signed.key.identify(environ)
                if EVENT_LIST in query:
                    environ[AUTHENTICATION] = self._authentication
                check_rate_limits(environ)
            else:
                check_unsigned(environ)
            settle_headers(environ)
            cohorts.next_stage()
            if SOURCE_HEADER in environ:
                drop_in_header(environ, SOURCE_HEADER)
            operation = checked_operation(environ, target, query)
            if snapshot is not None:
                operation = partial(read_snapshot, operation, snapshot[1])
            payload = payload_of(environ, signed)
            call = S3Call(self._app, environ, target, query, signed, payload, self._settings)
            check_owner(call)
        except S3Error as error:
            if "HTTP_ORIGIN" in environ:  # Without CORS headers, a script could not read why its request was refused.
                with suppress(S3Error):
                    refused = S3Call(self._app, environ, target, {}, signed, None, self._settings)
                    error.headers |= cors_headers(refused, self._authentication.account_named(query), is_refused=True)
            raise
        cohorts.next_stage()
        return operation(call) if "HTTP_ORIGIN" not in environ else with_cors_headers(call, operation)


def _asks_for_region(environ: Environ) -> bool:
    """Returns whether a request reads a bucket. SDKs learn its region even from a refusal, before they can sign."""
    return environ["REQUEST_METHOD"] in ("GET", "HEAD") and environ.get(TARGET, S3Target()).level == "bucket"


def _is_unsigned_sts_request(environ: Environ) -> bool:
    has_credentials = is_signed(environ) or any(key in environ for key in _SWIFT_HEADERS)
    return environ["REQUEST_METHOD"] == "POST" and not has_credentials and sts.is_unsigned_sts_request(environ)


def _is_form_upload(environ: Environ, target: S3Target, query: Mapping[str, str]) -> bool:
    """Returns whether a POST is a form for a bucket. Only the signature in the form's fields counts for it."""
    is_for_bucket = target.bucket is not None and target.key is None and SUBRESOURCES.isdisjoint(query)
    return is_for_bucket and is_form(environ.get("CONTENT_TYPE", ""))


def _may_be_for_s3(environ: Environ, bucket_of_host: str | None, name: str | None) -> bool:
    """Returns whether S3 handles an unsigned request that has a token or names no bucket, if nothing else does.

    Applications send tokens of their own in the headers of the Swift API, also when they fetch public objects.
    """
    path: str = environ["PATH_INFO"]
    if not _SWIFT_HEADERS.isdisjoint(environ):
        return name is not None and not is_endpoint_path(path) and _has_owner(environ, name)
    return bool(environ.get("HTTP_AUTHORIZATION")) and not (bucket_of_host is None and path.startswith(_SWIFT_PREFIX))


def _may_be_for_endpoint(environ: Environ) -> bool:
    """Returns whether another endpoint may own an unsigned request. ListObjectsV2 and forms are only for buckets."""
    path = environ["PATH_INFO"]
    if is_endpoint_path(path) is None:
        return False
    is_for_bucket = environ["REQUEST_METHOD"] == "POST" or "list-type" in query_of(environ).values
    return not is_for_bucket or "/" in path.strip("/")


def _anonymous_bucket(environ: Environ, bucket_of_host: str | None) -> str | None:
    """Returns the bucket that an unsigned request would name, existing or not. Returns None if it cannot be for S3."""
    if bucket_of_host is not None:
        return bucket_of_host if _names_bucket(bucket_of_host) else None
    first = environ["PATH_INFO"][1:].partition("/")[0]
    return first if _names_bucket(first) and not is_reserved(first) else None


def _names_bucket(name: str) -> bool:
    return is_bucket_name(name) or parse_alias(name) is not None


@by_name
def _shown_name(name: str) -> str:
    """Returns the name of a response header as AWS spells it. Some clients compare names case-sensitively."""
    name = lowered(name)
    return name if name.startswith("x-amz-") else "ETag" if name == "etag" else title(name)


@reads(S3Settings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], WSGIApp]:
    settings = settings_for(S3Settings, global_conf, local_conf)
    capabilities.register("removal_check")
    capabilities.register(
        "multipart_uploads", min_part_size=settings.min_segment_size, max_parts=settings.max_upload_part_num
    )
    if not settings.enabled:
        return lambda app: SwiftTags(SwiftSubresources(app, settings), settings)
    swift_dir = swift_dir_of(global_conf)
    minio = load_cluster(swift_dir).minio if presence.exists(swift_dir / FILE_NAME) else MinioSwitches()
    if keys.DROPS_LEADING_SLASH in switched_on(minio, settings.minio_defaults):
        capabilities.register("drop_leading_slash")
    capabilities.register(
        "s3api",
        max_bucket_listing=settings.max_bucket_listing,
        max_parts_listing=settings.max_parts_listing,
        max_upload_part_num=settings.max_upload_part_num,
        max_multi_delete_objects=settings.max_multi_delete_objects,
        allow_multipart_uploads=True,
        min_segment_size=settings.min_segment_size,
        s3_acl=True,
        # A dry run of the import needs these two. They are left out while they have their defaults.
        **({"aws_bucket_defaults": True} if settings.aws_bucket_defaults else {}),
        **({} if settings.website_domain else {"websites": False}),
    )
    return lambda app: S3(app, settings, minio=minio)


def _has_owner(environ: Environ, bucket: str) -> bool:
    """Returns False if that is unknown. The S3 operation then reports it, unless another filter has the path."""
    names: BucketNames | None = environ.get(keys.BUCKET_NAMES)
    try:
        return names is not None and names.owner(environ, bucket) is not None
    except Damaged, RetryNeeded:
        return False
