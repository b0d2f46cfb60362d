"""CORS for the S3 API: PutBucketCors, GetBucketCors, DeleteBucketCors, preflight requests and response headers.

The rules are in proxy/s3/protocol/cors_rules.py. Where no bucket has any, the setting default_cors_origins applies.
Requests of the Swift API get their CORS headers from the container's metadata instead (proxy/server/handlers/cors.py).
"""

from collections.abc import Callable, Sequence
from typing import cast

from objstore.core.errors import BadRequest
from objstore.core.info import ContainerInfo
from objstore.core.long_values import joined
from objstore.http.s3_documents import Content, document, text_in
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.access_keys import is_signed
from objstore.proxy.s3.access.settings import authorized_info, store_text
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.failures import s3_error_of
from objstore.proxy.s3.protocol.cors_rules import (
    RULES_MAX,
    CorsRule,
    CorsRules,
    default_headers,
    names_in,
    stored_rules,
)
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.settings import S3Settings
from objstore.proxy.s3.standard_messages import NoCorsRuleMatches

STORED = "objstore-cors"
_DOCUMENT_BYTES_MAX = 64 << 10
"""The same limit as in S3."""
_ORIGIN, _CREDENTIALS = "access-control-allow-origin", "access-control-allow-credentials"
_LISTS = ("AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader")


def put(call: S3Call) -> Response:
    info = authorized_info(call)
    listed = parsed(call.body(_DOCUMENT_BYTES_MAX), "CORSConfiguration").findall("CORSRule")
    if not 1 <= len(listed) <= RULES_MAX:
        raise S3Error("MalformedXML", f"A CORS configuration must have 1 to {RULES_MAX} rules.")
    try:
        rules = CorsRules(
            tuple(
                CorsRule.of(
                    {name: [(each.text or "").strip() for each in rule.findall(name)] for name in _LISTS},
                    text_in(rule, "MaxAgeSeconds"),
                    text_in(rule, "ID"),
                )
                for rule in listed
            )
        )
    except BadRequest as error:
        raise S3Error("InvalidRequest", error.reason) from None
    store_text(call, STORED, rules.dump(), info)
    return Response(HTTPStatus.OK)


def get(call: S3Call) -> Response:
    rules = _rules(authorized_info(call))
    if rules is None:
        raise S3Error("NoSuchCORSConfiguration", fields={"BucketName": call.bucket})
    content: list[tuple[str, Content]] = [("CORSRule", _shown(rule)) for rule in rules.rules]
    return Response(HTTPStatus.OK, {"content-type": "application/xml"}, document("CORSConfiguration", content))


def delete(call: S3Call) -> Response:
    info = authorized_info(call)
    if STORED in info.sysmeta:
        store_text(call, STORED, "", info)
    return Response(HTTPStatus.NO_CONTENT)


def _shown(rule: CorsRule) -> list[tuple[str, Content]]:
    found: list[tuple[str, Content]] = []
    for name, value in rule.content.items():
        values = value if isinstance(value, tuple) else (value,)
        found += [(name, cast("str | int", each)) for each in values]
    return found


def preflight(call: S3Call, account: str | None) -> Response:
    """Handles OPTIONS, which is never signed and reports whether the actual request would be allowed.

    account: The account that a presigned URL names, whose own containers take precedence. None for other URLs.
    """
    origin, method = call.header("origin"), call.header("access-control-request-method")
    if not origin:
        raise S3Error("BadRequest", "A preflight request requires an Origin header.")
    if not method:
        raise S3Error("BadRequest", "A preflight request requires an Access-Control-Request-Method header.")
    rules = _rules_for(call, account)
    headers = names_in(call.header("access-control-request-headers") or "")
    if rules is None:
        if headers is not None and (
            found := default_headers(call.settings.default_cors_origins, origin, method, headers)
        ):
            return _preflight_response(call, found, headers)
        if call.target.bucket is None:
            raise S3Error("AccessForbidden")
        raise S3Error("AccessForbidden", "The bucket has no CORS rules.")
    rule = None if headers is None else rules.rule_for(origin, method, headers)
    if rule is None or headers is None:
        raise NoCorsRuleMatches("AccessForbidden", "No CORS rule of the bucket allows this origin, method and headers.")
    return _preflight_response(call, rule.response_headers(origin, headers), headers)


def _preflight_response(call: S3Call, found: dict[str, str], requested: Sequence[str]) -> Response:
    """requested: The names of the headers that the actual request will have."""
    will_be_signed = is_signed(call.environ) or "authorization" in map(str.lower, requested)
    headers = with_credentials(found, call.environ, call.settings, has_signature=will_be_signed)
    if found[_ORIGIN] == "*" and _CREDENTIALS in headers:
        headers["access-control-max-age"] = "0"  # A browser would apply a cached result to unsigned requests too.
    return Response(HTTPStatus.OK, headers)


def with_credentials(
    found: dict[str, str], environ: Environ, settings: S3Settings, *, has_signature: bool
) -> dict[str, str]:
    """Returns the CORS headers of a response, and allows the browser's credentials in them if MinIO's rule does."""
    origin = environ.get("HTTP_ORIGIN", "")
    if (
        found
        and origin != "null"
        and settings.minio.allows_credentials(is_named=found[_ORIGIN] != "*", is_signed=has_signature)
    ):
        return found | {_ORIGIN: origin, _CREDENTIALS: "true"}
    return found


def _check_credentials(call: S3Call) -> None:
    """Raises S3Error for an unsigned write with cookies that has passed its preflight by announcing a signature."""
    environ = call.environ
    if call.method in ("GET", "HEAD") or "HTTP_AUTHORIZATION" not in environ or "HTTP_COOKIE" not in environ:
        return
    is_own_page = environ["HTTP_ORIGIN"].partition("://")[2] == environ.get("HTTP_HOST")
    if call.settings.minio.is_on and not is_own_page and cors_headers(call).get(_ORIGIN) == "*":
        raise S3Error("AccessForbidden", "A request with cookies from this origin must be signed.")


def with_cors_headers(call: S3Call, operation: Callable[[S3Call], Response]) -> Response:
    """Runs the operation and adds the CORS headers to its response. Raises any failure as an S3Error that has them."""
    try:
        if call.signed is None:
            _check_credentials(call)
        response = operation(call)
    except Exception as cause:
        error = s3_error_of(call.environ, cause)
        error.headers |= cors_headers(call)
        raise error from None
    response.headers |= cors_headers(call)
    return response


def cors_headers(call: S3Call, account: str | None = None, *, is_refused: bool = False) -> dict[str, str]:
    """Returns the CORS headers for the response to a request, which are none unless a rule allows its origin.

    account: As in preflight(), for a request whose signature was not accepted.
    is_refused: Whether the request is refused before its operation. Even a wrong signature then counts as one.
    """
    origin = call.header("origin")
    if not origin:
        return {}
    try:
        rules = _rules_for(call, account)
    except S3Error:
        return {}
    if rules is None:
        found = default_headers(call.settings.default_cors_origins, origin, call.method)
    else:
        # As in AWS, the headers of a preflight select the rule in any request. A page cannot set them.
        method = call.header("access-control-request-method") or call.method
        requested = names_in(call.header("access-control-request-headers") or "") or ()
        rule = rules.rule_for(origin, method, requested)
        found = {} if rule is None else rule.response_headers(origin, requested)
    has_signature = call.signed is not None or (is_refused and is_signed(call.environ))
    return with_credentials(found, call.environ, call.settings, has_signature=has_signature)


def _rules_for(call: S3Call, account: str | None) -> CorsRules | None:
    """Returns the rules of the account's own container, or else those of the call's bucket. Raises S3Error."""
    if call.target.bucket is None:
        return None
    own = call.info(account, call.bucket) if account is not None else None
    try:
        return _rules(own if own is not None and own.exists else call.bucket_info)
    except S3Error as error:
        # The default origins may create a bucket, and learn that one is missing.
        if error.code == "NoSuchBucket" and call.settings.default_cors_origins:
            return None
        raise


def _rules(info: ContainerInfo) -> CorsRules | None:
    try:
        text = joined(STORED, info.sysmeta)
    except ValueError:
        return CorsRules()
    return None if text is None else stored_rules(text)


OPERATIONS: dict[tuple[str, str, str], Callable[[S3Call], Response]] = {
    ("PUT", "bucket", "cors"): put,
    ("GET", "bucket", "cors"): get,
    ("DELETE", "bucket", "cors"): delete,
}
