"""Verifies the signature of a request and identifies its signer.

No operation runs for a signed request until its signature has been verified. The body arrives later, so the signed
claims about it are kept in a Payload, which checks them while the operation reads.
"""

import hashlib
import hmac
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from functools import lru_cache, partial
from typing import NamedTuple

from objstore.core import s3_signing
from objstore.core.body_checksum import Checksum
from objstore.core.errors import InvalidName
from objstore.core.names import quoted, text_of, wsgi_of
from objstore.http.wsgi.environ import RAW_TARGET, Environ
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.throttle import ASSUMED_BY, THROTTLE
from objstore.proxy.authz.access_keys import AccessKey, AccessKeys, UserDirectoryUnavailable
from objstore.proxy.s3.auth import sessions, signature_v2, signature_v4, variants
from objstore.proxy.s3.auth.payload import (
    CHUNKED,
    EMPTY_SHA256,
    IS_DIGEST,
    SIGNED_CHUNKS,
    UNSIGNED,
    AwsChunkedReader,
    ChunkSigner,
    Payload,
)
from objstore.proxy.s3.auth.unstated_hash import ADVICE, UnverifiedBodies
from objstore.proxy.s3.protocol import checksums
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.proxy.s3.protocol.header_values import single_value
from objstore.proxy.s3.protocol.query import merge_headers, merged_keys, query_of
from objstore.proxy.s3.protocol.target import SUBRESOURCES, target_of
from objstore.proxy.s3.settings import S3Settings
from objstore.proxy.s3.standard_messages import SignatureVersionRefused

AUTHENTICATION = "objstore.s3.authentication"
"""The environ key of the Authentication, in a request whose response checks its access key again."""
_CONTENT_SHA256 = "HTTP_X_AMZ_CONTENT_SHA256"
_ACL = "HTTP_X_AMZ_ACL"
_TOKEN = "HTTP_X_AMZ_SECURITY_TOKEN"
_URL_SIGNATURE = frozenset({"X-Amz-Algorithm", "X-Amz-Signature", "AWSAccessKeyId", "Signature"})
_GLOBAL_REGION = "us-east-1"
_GLOBAL_ROUTES = (("GET", "service"), ("PUT", "bucket"), ("GET", "bucket", "location"))
_is_for_gateway = re.compile(r"(?!aws)[a-z][a-z0-9.+-]* +\S", re.IGNORECASE).match
"""An Authorization header with the credentials of another scheme, such as Basic."""


class VerifiedSignature(NamedTuple):
    """A verified signature.

    content: The signed x-amz-content-sha256: the SHA-256 of the body, or the name of a transfer mode.
    version: The signature version, spelled as the condition key s3:signatureversion spells it.
    is_url: Whether the signature is in the URL rather than in the Authorization header.
    signer: Verifies the chunks of a body that is sent in signed chunks.
    region: The region that the client signed for, or '' if the signature names none.
    """

    key: AccessKey
    content: str
    signer: ChunkSigner | None = None
    region: str = ""
    version: str = s3_signing.ALGORITHM
    is_url: bool = False


class Authentication:
    def __init__(self, keys: AccessKeys, settings: S3Settings) -> None:
        self._keys = keys
        self._skew_s = settings.allowable_clock_skew
        self._region = settings.location
        self._checks_region = settings.check_region
        self._accepts_v2_urls = settings.allow_signature_v2 is not False
        self._accepts_v2_headers = settings.allow_signature_v2 is True
        self._minio = settings.minio
        self._bodies = UnverifiedBodies()

    def signed(
        self, environ: Environ, query: Mapping[str, str], now_s: float, bucket_of_host: str | None
    ) -> VerifiedSignature:
        """Verifies a signed request, and adds the x-amz-* parameters of its query to its headers. Raises S3Error."""
        authorization: str = environ.get("HTTP_AUTHORIZATION", "")
        if not authorization.startswith(("AWS4-", signature_v2.PREFIX)):
            authorization = ""  # Another scheme, such as Basic, is meant for a gateway.
        elif query and not _URL_SIGNATURE.isdisjoint(query):
            why = "Sign a request in the Authorization header or in the URL, not in both."
            raise invalid_argument("Authorization", None, why)
        if not authorization and _ACL in environ and self._minio.ignores_unsigned_acl:
            if _is_upload(environ, query, bucket_of_host):
                return self._without_unsigned_acl(environ, query, now_s, bucket_of_host)
        return self._verified(environ, authorization, query, now_s, bucket_of_host)

    def _without_unsigned_acl(
        self, environ: Environ, query: Mapping[str, str], now_s: float, bucket_of_host: str | None
    ) -> VerifiedSignature:
        """Verifies a presigned upload. Its x-amz-acl is removed unless the signature covers it. Raises S3Error."""
        with suppress(S3Error):
            return self._verified(environ, "", query, now_s, bucket_of_host)
        for key in merged_keys(environ):
            environ.pop(key, None)
        del environ[_ACL]
        return self._verified(environ, "", query, now_s, bucket_of_host)

    def _verified(
        self, environ: Environ, authorization: str, query: Mapping[str, str], now_s: float, bucket_of_host: str | None
    ) -> VerifiedSignature:
        merge_headers(environ)
        if authorization.startswith(s3_signing.ALGORITHM):
            claim = signature_v4.claim_of_header(authorization, environ)
            has_region = not self._checks_region or not _is_global(environ, claim, query, bucket_of_host)
            return self._version_4(environ, claim, now_s, has_region=has_region)
        if authorization.startswith("AWS4-"):
            raise S3Error(
                "NotImplemented",
                f"Unsupported signature algorithm. Use {s3_signing.ALGORITHM}.",
                {"Header": "Authorization"},
            )
        if "X-Amz-Algorithm" in query or "X-Amz-Signature" in query:
            return self._version_4(environ, signature_v4.claim_of_query(query), now_s)
        if not (self._accepts_v2_headers if authorization else self._accepts_v2_urls):
            why = "The setting allow_signature_v2 does not allow signature version 2 for this request."
            raise SignatureVersionRefused("InvalidRequest", f"{why} {signature_v2.ADVICE}")
        return self._version_2(environ, authorization, query, now_s, bucket_of_host)

    def still_valid(self, key: AccessKey, environ: Environ, now_s: float) -> AccessKey:
        """Returns the present state of the key that has signed a request. Raises S3Error if it is no longer valid."""
        found = self._key(wsgi_of(key.id), single_value(environ, _TOKEN), now_s)
        if not hmac.compare_digest(found.secret.encode(), key.secret.encode()):
            raise S3Error("SignatureDoesNotMatch")
        return found

    def signed_for_sts(self, environ: Environ, body: bytes, now_s: float) -> AccessKey:
        """Verifies an STS request together with its body, and returns the key that signed it. Raises S3Error."""
        return self.signed_for_query(environ, body, now_s, "sts")

    def signed_for_query(self, environ: Environ, body: bytes, now_s: float, service: str) -> AccessKey:
        """Like signed_for_sts(), for any service of AWS's query protocol."""
        claim = signature_v4.claim_of_header(environ.get("HTTP_AUTHORIZATION", ""), environ, service=service)
        # IAM has no regions, and its clients always sign for us-east-1.
        content = hashlib.sha256(body).hexdigest()
        key = self._version_4(environ, claim, now_s, content=content, has_region=service != "iam").key
        notes = notes_of(environ)
        notes.user, notes.counts_as = key.user, key.counts_as
        return key

    def signed_for_admin(self, environ: Environ, body: bytes, now_s: float) -> AccessKey:
        """Like signed_for_sts(), for MinIO's admin API. Its clients sign for the service s3, and for no region."""
        claim = signature_v4.claim_of_header(environ.get("HTTP_AUTHORIZATION", ""), environ)
        return self._version_4(environ, claim, now_s, content=hashlib.sha256(body).hexdigest(), has_region=False).key

    def role_session(self, bearer: str, now_s: float) -> AccessKey:
        """Returns the key of a role's session, given as a token of the Swift API. Raises S3Error."""
        secret, _, token = bearer.removeprefix(sessions.BEARER_PREFIX).partition(".")
        key = self._temporary_key(None, token, now_s)
        # The sessions of users have no such token, because the Swift API would give them more than S3 does.
        if key.session is None or not key.session.values or not _matches(key.secret, secret):
            raise S3Error("InvalidToken")
        return key

    def signed_form(
        self, claim: signature_v2.ClaimV2 | s3_signing.ClaimV4, policy: str, token: str | None, now_s: float
    ) -> VerifiedSignature:
        """Verifies the signature of a POST upload's policy. Raises S3Error."""
        if isinstance(claim, s3_signing.ClaimV4):
            if self._checks_region and claim.region != self._region:
                why = f"The region {claim.region!r} is wrong; expecting {self._region!r}."
                raise invalid_argument("X-Amz-Credential", f"{claim.key_id}/{claim.scope}", why)
            key = self._key(claim.key_id, token, now_s)
            _compare(s3_signing.signature(key.secret, claim, policy), claim, policy)
            return VerifiedSignature(key, UNSIGNED, region=claim.region)
        if not self._accepts_v2_urls:
            raise S3Error(
                "InvalidRequest", "Sign the form with AWS4-HMAC-SHA256. The setting allow_signature_v2 is no."
            )
        key = self._key(claim.key_id, token, now_s)
        _compare(signature_v2.signature(key.secret, wsgi_of(policy)), claim, policy)
        return VerifiedSignature(key, UNSIGNED, version=signature_v2.VERSION)

    def account_named(self, query: Mapping[str, str]) -> str | None:
        """Returns the account whose key a presigned URL names. The signature is not verified, so this proves
        nothing."""
        key_id = query.get("X-Amz-Credential", "").rsplit("/", 4)[0] or query.get("AWSAccessKeyId", "")
        token = query.get("X-Amz-Security-Token", query.get("x-amz-security-token"))
        if token:
            key_id = sessions.base_id_of(token) or ""
        key = self._find_key(key_id) if key_id else None
        return None if key is None else key.account

    def _version_4(
        self, environ: Environ, claim: s3_signing.ClaimV4, now_s: float, *, content: str = "", has_region: bool = True
    ) -> VerifiedSignature:
        """Verifies a signature of version 4. content is the SHA-256 of the body if the body has already been read."""
        self._check_time(claim, now_s)
        if self._checks_region and claim.region != self._region and has_region:
            message = f"The region {claim.region!r} is wrong; expecting {self._region!r}."
            # A response to HEAD has no body, so clients learn the right region from the header.
            headers = {"x-amz-bucket-region": self._region}
            raise S3Error("AuthorizationHeaderMalformed", message, {"Region": self._region}, headers)
        key = self._key(claim.key_id, single_value(environ, _TOKEN), now_s)
        notes_of(environ).access_key = key.id
        may_be_curl = claim.lifetime_s is None and self._minio.accepts_curl
        is_unstated = may_be_curl and not content and _CONTENT_SHA256 not in environ
        if is_unstated:
            content = self._bodies.sha256(environ)
        content = content or _content(environ, is_required=claim.lifetime_s is None)
        canonical = signature_v4.canonical_request(claim, environ, content)
        text = s3_signing.string_to_sign(claim, canonical)
        if not _matches(s3_signing.signature(key.secret, claim, text), claim.signature):
            others = variants.of_version_4(claim, environ, content, may_be_curl=may_be_curl)
            texts = (s3_signing.string_to_sign(claim, each) for each in others)
            if not any(_matches(s3_signing.signature(key.secret, claim, each), claim.signature) for each in texts):
                why = (
                    f"With -T, curl 7.88 signs an empty body. {ADVICE}"
                    if is_unstated and content != EMPTY_SHA256
                    else ""
                )
                raise _mismatch(claim, text, canonical, why)
        signer = None
        if content in SIGNED_CHUNKS:
            chunk_key = s3_signing.signing_key(key.secret, claim.date, claim.region)
            signer = ChunkSigner(chunk_key, claim.stamp, claim.scope, claim.signature)
        return VerifiedSignature(key, content, signer, claim.region, is_url=claim.lifetime_s is not None)

    def _check_time(self, claim: s3_signing.ClaimV4, now_s: float) -> None:
        at_s = _seconds(claim.stamp)
        if claim.lifetime_s is None:
            self._check_skew(at_s, now_s)
        elif now_s >= at_s + claim.lifetime_s:
            raise _expired(at_s + claim.lifetime_s, now_s, {"X-Amz-Expires": str(claim.lifetime_s)})
        elif at_s > now_s + self._skew_s:
            raise S3Error(
                "AccessDenied", "Request is not yet valid", {"X-Amz-Date": claim.stamp, "ServerTime": _iso(now_s)}
            )

    def _check_skew(self, at_s: float, now_s: float) -> None:
        if abs(now_s - at_s) > self._skew_s:
            times = {"RequestTime": _iso(at_s), "ServerTime": _iso(now_s)}
            message = f"The request time is {_iso(at_s)}, but the server time is {_iso(now_s)}. Check the clock."
            fields = {**times, "MaxAllowedSkewMilliseconds": str(self._skew_s * 1000)}
            raise S3Error("RequestTimeTooSkewed", message, fields)

    def _version_2(
        self, environ: Environ, authorization: str, query: Mapping[str, str], now_s: float, bucket_of_host: str | None
    ) -> VerifiedSignature:
        if authorization:
            claim = signature_v2.claim_of_header(authorization)
            text = single_value(environ, "HTTP_X_AMZ_DATE") or single_value(environ, "HTTP_DATE")
            try:
                self._check_skew(parsedate_to_datetime(text).timestamp(), now_s)
            except TypeError, ValueError, OverflowError:
                raise S3Error("AccessDenied", "The request requires a valid Date or X-Amz-Date header.") from None
        else:
            claim = signature_v2.claim_of_query(query)
            level = target_of(environ["PATH_INFO"], bucket_of_host).level
            signature_v2.check_url(environ["REQUEST_METHOD"], level, query)
            expires = claim.expires or ""
            until_s = int(expires[:15]) if expires.isascii() and expires.isdigit() else 0
            if now_s >= until_s:
                raise _expired(until_s, now_s, {})
        key = self._key(claim.key_id, single_value(environ, _TOKEN), now_s)
        notes_of(environ).access_key = key.id
        path = environ.get(RAW_TARGET, "").partition("?")[0] or quoted(environ["PATH_INFO"])
        if bucket_of_host:
            path = f"/{bucket_of_host}{path}"
        text = signature_v2.string_to_sign(claim, environ, path)
        if not _is_signed_v2(key, claim, text):
            if not any(_is_signed_v2(key, claim, each) for each in variants.of_version_2(claim, environ, path)):
                raise _mismatch(claim, text, why=signature_v2.mismatch_advice(query))
        signature_v2.check_attributes(environ, query)
        content = _content(environ, is_required=False)
        if content in SIGNED_CHUNKS:
            raise S3Error("InvalidRequest", "A body in signed chunks requires signature version 4.")
        return VerifiedSignature(key, content, version=signature_v2.VERSION, is_url=not authorization)

    def _key(self, key_id: str, token: str | None, now_s: float) -> AccessKey:
        """Returns the access key with this id. A temporary key is valid only with its token. Raises S3Error."""
        if token:
            return self._temporary_key(key_id, token, now_s)
        try:
            key = self._find_key(text_of(key_id))
        except InvalidName:
            key = None
        if key is None:
            raise S3Error("InvalidAccessKeyId", fields={"AWSAccessKeyId": key_id})
        return key

    def _temporary_key(self, key_id: str | None, token: str, now_s: float) -> AccessKey:
        base_id = sessions.base_id_of(token)
        base = self._find_key(base_id) if base_id else None
        key = sessions.open_session_token(base, token) if base is not None else None
        if key is None or key.session is None or key_id not in (None, key.id):
            raise S3Error("InvalidToken")
        if now_s >= key.session.until_s:
            raise S3Error("ExpiredToken")
        if key.session.parent is not None:
            parent_id, fingerprint = key.session.parent
            parent = self._find_key(parent_id)
            if parent is None or parent.session_key is None or sessions.fingerprint(parent) != fingerprint:
                raise S3Error("InvalidToken")
            return replace(key, identify=partial(_identify_assumed, key, parent.counts_as or parent.user))
        return key

    def _find_key(self, key_id: str) -> AccessKey | None:
        try:
            return self._keys.find(key_id)
        except UserDirectoryUnavailable:
            raise S3Error("ServiceUnavailable", "The access key could not be looked up. Try again.") from None


def _is_global(
    environ: Environ, claim: s3_signing.ClaimV4, query: Mapping[str, str], bucket_of_host: str | None
) -> bool:
    """Returns whether a request is a ListBuckets, CreateBucket or GetBucketLocation for AWS's global endpoint.

    Clients send these before they know a region. Raises S3Error.
    """
    level = target_of(environ["PATH_INFO"], bucket_of_host).level
    route = environ["REQUEST_METHOD"], level, *SUBRESOURCES.intersection(query)
    return claim.region == _GLOBAL_REGION and route in _GLOBAL_ROUTES


def _is_upload(environ: Environ, query: Mapping[str, str], bucket_of_host: str | None) -> bool:
    """Returns whether a request is a PutObject or a step of a multipart upload. Raises S3Error."""
    is_of_object = target_of(environ["PATH_INFO"], bucket_of_host).level == "object"
    is_write = environ["REQUEST_METHOD"] in ("PUT", "POST")
    return is_of_object and is_write and SUBRESOURCES.intersection(query) <= {"uploadId", "uploads"}


def _identify_assumed(key: AccessKey, assumed_by: str, environ: Environ) -> None:
    key.identify(environ)
    environ[ASSUMED_BY] = assumed_by


def check_rate_limits(environ: Environ) -> None:
    """Raises S3Error if the caller, who must have been identified, has exceeded a limit."""
    if THROTTLE in environ and not environ[THROTTLE].admits_caller(environ):
        raise S3Error("SlowDown", environ[THROTTLE].refusal)


def check_unsigned(environ: Environ) -> None:
    """Raises S3Error if a request without a signature is ambiguous, or has a malformed Authorization header."""
    authorization = environ.get("HTTP_AUTHORIZATION")
    if authorization and not _is_for_gateway(authorization):
        why = f"The Authorization header must begin with {s3_signing.ALGORITHM} and a space."
        raise invalid_argument("Authorization", None, why)
    query_of(environ).check_unambiguous()


def _expired(until_s: float, now_s: float, fields: Mapping[str, str]) -> S3Error:
    times = {"Expires": _iso(until_s), "ServerTime": _iso(now_s)}
    return S3Error("AccessDenied", "Request has expired", {**fields, **times})


def _content(environ: Environ, *, is_required: bool) -> str:
    """Returns the validated x-amz-content-sha256 of a request. Raises S3Error."""
    if _CONTENT_SHA256 not in environ:
        if is_required:
            raise S3Error("InvalidRequest", "The request requires an x-amz-content-sha256 header.")
        return UNSIGNED
    value = single_value(environ, _CONTENT_SHA256)
    if value == UNSIGNED or value in CHUNKED or IS_DIGEST(value):
        return value
    if value.startswith("STREAMING-"):
        raise S3Error(
            "NotImplemented",
            f"The x-amz-content-sha256 value {value} is not supported.",
            {"Header": "x-amz-content-sha256"},
        )
    message = "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, a STREAMING-* value or a SHA-256 digest in hex."
    raise invalid_argument("x-amz-content-sha256", value, message)


def payload_of(environ: Environ, signed: VerifiedSignature | None) -> Payload | None:
    """Returns the reader that verifies the request's body, or None if there is nothing to verify. Raises S3Error."""
    content = signed.content if signed is not None else _content(environ, is_required=False)
    if content == EMPTY_SHA256 and environ.get("CONTENT_LENGTH", "") in ("", "0"):
        if "HTTP_TRANSFER_ENCODING" not in environ and environ["REQUEST_METHOD"] not in ("PUT", "POST"):
            return None
    checksum, trailing = _declared(environ, has_trailer=content.endswith("-TRAILER"))
    source = environ["wsgi.input"]
    if content in CHUNKED:
        length = environ.get("HTTP_X_AMZ_DECODED_CONTENT_LENGTH", "")
        if not (length.isascii() and length.isdigit()):
            raise S3Error("MissingContentLength", "x-amz-decoded-content-length must give the size of the object.")
        environ["CONTENT_LENGTH"] = length
        environ.pop("HTTP_TRANSFER_ENCODING", None)
        signer = signed.signer if signed is not None else None
        return Payload(
            source, size=int(length[:18]), checksum=checksum, trailing=trailing, chunks=AwsChunkedReader(source, signer)
        )
    sha256 = content if IS_DIGEST(content) else ""
    return Payload(source, sha256=sha256, checksum=checksum) if sha256 or checksum is not None else None


def _declared(environ: Environ, *, has_trailer: bool) -> tuple[Checksum | None, str | None]:
    """Returns the body's checksum from a header and the algorithm of its trailing checksum. Raises S3Error."""
    method = environ["REQUEST_METHOD"]
    if method not in ("PUT", "POST"):
        return None, None
    checksums.check_names(environ)
    query = query_of(environ)
    if method == "POST" and ("uploadId" in query.values or "uploads" in query.values):
        # The headers describe the object of the multipart upload, and the operation checks them.
        return None, checksums.trailer_algorithm(environ) if has_trailer else None
    if query.parameters:
        checksums.drop_placeholder(environ, query.values)
    return checksums.declared(environ, has_trailer=has_trailer)


def _is_signed_v2(key: AccessKey, claim: signature_v2.ClaimV2, text: str) -> bool:
    return _matches(signature_v2.signature(key.secret, text), claim.signature)


def _matches(expected: str, given: str) -> bool:
    return hmac.compare_digest(expected.encode(), given.encode("latin-1", "replace"))


def _compare(expected: str, claim: signature_v2.ClaimV2 | s3_signing.ClaimV4, text: str) -> None:
    """Raises S3Error if the signatures differ."""
    if not _matches(expected, claim.signature):
        raise _mismatch(claim, text)


def _mismatch(
    claim: signature_v2.ClaimV2 | s3_signing.ClaimV4, text: str, canonical: str = "", why: str = ""
) -> S3Error:
    """The error includes the text that the server signed, which helps the authors of clients. It includes no secret."""
    fields = {"AWSAccessKeyId": claim.key_id, "SignatureProvided": claim.signature}
    for name, signed in (("StringToSign", text), ("CanonicalRequest", canonical)):
        if signed:
            fields |= {name: signed, f"{name}Bytes": signed.encode("latin-1", "replace").hex(" ")}
    return S3Error("SignatureDoesNotMatch", why, fields)


@lru_cache(maxsize=256)
def _seconds(stamp: str) -> float:
    """Converts YYYYMMDDTHHMMSSZ to seconds since 1970. Raises S3Error."""
    try:
        return datetime.strptime(stamp, "%Y%m%dT%H%M%SZ").replace(tzinfo=UTC).timestamp()
    except ValueError:
        raise S3Error("AccessDenied", f"X-Amz-Date {stamp} is not a valid date and time.") from None


def _iso(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
