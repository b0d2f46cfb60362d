"""Signed S3 requests, on the connections and with the retries of a session of the Swift API.

s3 = S3Client(account, [S3Credentials("test:ann", key)])
s3.request("PUT", "photos", {"versioning": ""}, document("VersioningConfiguration", [("Status", "Enabled")]))
rules = s3.read("photos", "lifecycle", absent="NoSuchLifecycleConfiguration")
"""

import base64
import hashlib
import json
import re
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from urllib.parse import quote
from xml.etree.ElementTree import Element

from objstore.client.account import EDIT_ATTEMPTS, Account
from objstore.client.errors import ClientError, RequestRefused
from objstore.client.exchange import ReplayableBody, StreamingResponse
from objstore.client.login import ApiResponse
from objstore.core import s3_signing
from objstore.core.names import wsgi_of
from objstore.core.unchanged import IF_SETTING, digest_of
from objstore.http.s3_documents import MalformedDocument, read_document, text_in
from objstore.http.status import HTTPStatus, is_success

_SPACES = re.compile(r"[ \t]+")
_UNKNOWN_KEY = "InvalidAccessKeyId"
_NO_KEY = "this login has no S3 access key; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to a key of the same user"


@dataclass(frozen=True, slots=True)
class S3Credentials:
    key_id: str
    secret: str = field(repr=False)
    session_token: str = field(default="", repr=False)


class S3Refused(RequestRefused):
    """The cluster responded with an S3 error. `code` is the error's code, such as NoSuchBucket."""

    def __init__(self, text: str, status: int, code: str, region: str = "") -> None:
        super().__init__(text, status)
        self.code = code
        self.region = region
        self.headers: Mapping[str, str] = {}


class S3Client:
    """The buckets of one account. Every method raises ClientError, whose subclass S3Refused carries the error code.

    account: The same account in the Swift API, for what S3 has no request for, such as quotas.
    """

    def __init__(
        self, account: Account, credentials: Sequence[S3Credentials], region: str = "", *, no_key: str = _NO_KEY
    ) -> None:
        """credentials: The key pairs to try. The first one that the cluster knows is used.
        no_key: The message for the case that the cluster knows none of them.
        """
        self.account = account
        self._credentials = list(credentials)
        self._region = region or "us-east-1"
        self._no_key = no_key

    @property
    def credentials(self) -> S3Credentials:
        """The key pair that the next request tries first. After a successful request, the cluster knows it."""
        if not self._credentials:
            raise ClientError(self._no_key)
        return self._credentials[0]

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
    ) -> ApiResponse:
        """Sends a request and returns its successful response. path is the unquoted BUCKET or BUCKET/KEY."""
        return self._with_known_key(partial(self._send, method, path, query or {}, body, headers or {}))

    def stream(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        body: ReplayableBody | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> StreamingResponse:
        """Like request(), but streams both bodies and retries only a GET. The caller must close the response."""
        sent = {**(headers or {}), "x-amz-content-sha256": "UNSIGNED-PAYLOAD"}

        def send(credentials: S3Credentials) -> StreamingResponse:
            target, sign = self._prepared(credentials, method, path, query or {}, sent)
            response = self.account.session.stream_signed(method, target, sign, body, repeats=method == "GET")
            if not is_success(response.status):
                raise _refusal(path, response)
            return response

        return self._with_known_key(send)

    def read(self, bucket: str, subresource: str, *, absent: str = "") -> bytes | None:
        """Returns a configuration of a bucket, or None if the cluster responds with the error code `absent`."""
        try:
            return self.request("GET", bucket, {subresource: ""}).body
        except S3Refused as error:
            if absent and error.code == absent:
                return None
            raise

    def edit(
        self,
        bucket: str,
        subresource: str,
        change: Callable[[bytes | None], bytes | None],
        *,
        absent: str = "",
        kept: Sequence[str] = (),
    ) -> None:
        """Replaces a configuration by change(current), and starts again if another client has changed it meanwhile.

        absent: As in read(). None stands for no configuration.
        kept: The response headers that are a part of the configuration.
        """
        for attempt in count(1):
            try:
                found = self.request("GET", bucket, {subresource: ""})
                current, headers = found.body, {name: found.headers[name] for name in kept if name in found.headers}
            except S3Refused as error:
                if not absent or error.code != absent:
                    raise
                current, headers = None, {}
            body, headers[IF_SETTING] = change(current), digest_of(current)
            try:
                self.request("DELETE" if body is None else "PUT", bucket, {subresource: ""}, body or b"", headers)
                return
            except S3Refused as error:
                if error.status != HTTPStatus.PRECONDITION_FAILED or attempt == EDIT_ATTEMPTS:
                    raise

    def _with_known_key[T](self, send: Callable[[S3Credentials], T]) -> T:
        for credentials in self._credentials:
            try:
                return self._in_right_region(partial(send, credentials))
            except S3Refused as error:
                if error.code != _UNKNOWN_KEY:
                    raise
                self._credentials = [other for other in self._credentials if other is not credentials]
        raise ClientError(self._no_key)

    def _in_right_region[T](self, send: Callable[[], T]) -> T:
        """Repeats a request once if the cluster checks regions and names another one."""
        region = self._region
        try:
            return send()
        except S3Refused as error:
            if error.region in ("", region):
                raise
            self._region = error.region
        return send()

    def _send(
        self,
        method: str,
        path: str,
        query: Mapping[str, str],
        body: bytes,
        headers: Mapping[str, str],
        credentials: S3Credentials,
    ) -> ApiResponse:
        sent = {name.lower(): value for name, value in headers.items()}
        sent["x-amz-content-sha256"] = hashlib.sha256(body).hexdigest()
        if body:
            sent["content-md5"] = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
        target, sign = self._prepared(credentials, method, path, query, sent)
        response = self.account.session.request_signed(method, target, sign, body)
        if not is_success(response.status):
            raise _refusal(path, response)
        return response

    def _prepared(
        self, credentials: S3Credentials, method: str, path: str, query: Mapping[str, str], headers: Mapping[str, str]
    ) -> tuple[str, Callable[[str], dict[str, str]]]:
        """Returns the quoted target with its query, and the function that signs each attempt."""
        target = quote(f"/{path}")
        parameters = "&".join(f"{quote(name, '')}={quote(value, '')}" for name, value in sorted(query.items()))
        if credentials.session_token:
            headers = {**headers, "x-amz-security-token": credentials.session_token}
        sign = partial(self._signed_headers, credentials, method, target, parameters, headers)
        return target + (f"?{parameters}" if query else ""), sign

    def _signed_headers(
        self,
        credentials: S3Credentials,
        method: str,
        target: str,
        parameters: str,
        headers: Mapping[str, str],
        host: str,
    ) -> dict[str, str]:
        """Returns the headers together with Host and a signature of version 4."""
        stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        signed = dict(sorted({**headers, "host": host, "x-amz-date": stamp}.items()))
        claim = s3_signing.ClaimV4(credentials.key_id, stamp[:8], self._region, tuple(signed), "", stamp)
        lines = "".join(f"{name}:{_SPACES.sub(' ', value).strip(' ')}\n" for name, value in signed.items())
        names = ";".join(signed)
        canonical = "\n".join((method, target, parameters, lines, names, signed["x-amz-content-sha256"]))
        text = s3_signing.string_to_sign(claim, wsgi_of(canonical))
        signed["Host"] = signed.pop("host")
        signed["Authorization"] = (
            f"{s3_signing.ALGORITHM} Credential={claim.key_id}/{claim.scope}, SignedHeaders={names}, "
            f"Signature={s3_signing.signature(credentials.secret, claim, text)}"
        )
        return signed


def response_document(body: bytes, root: str) -> Element:
    """Parses the XML of a response into elements without namespaces. Raises ClientError."""
    try:
        return read_document(body, root)
    except MalformedDocument:
        raise ClientError(f"the cluster's response is not a valid {root} document") from None


def refusal_in(path: str, response: ApiResponse) -> ClientError:
    """Returns the error of an S3 operation that was sent with a token. A standby site refuses it in plain text."""
    fields = _error_fields(response.body)
    if fields is None:
        return RequestRefused(f"{path}: {response.body.decode(errors='replace')[:500]}", response.status)
    return refusal_of(path, response.status, *fields)


def _refusal(path: str, response: ApiResponse | StreamingResponse) -> S3Refused:
    fields = _error_fields(response.body)
    if fields is None:
        text = f"{path}: status {response.status} without an S3 error; check that the cluster serves the S3 API"
        refused = S3Refused(text, response.status, "")
    else:
        refused = refusal_of(path, response.status, *fields)
    refused.headers = response.headers
    return refused


def _error_fields(body: bytes) -> list[str] | None:
    """Returns the code, the message and the region of an error, which is XML, or JSON in MinIO's admin API."""
    names = ("Code", "Message", "Region")
    try:
        if body.startswith(b"{"):
            content = json.loads(body)
            return [str(content.get(name) or "") for name in names] if "Code" in content else None
        error = read_document(body, "Error")
    except MalformedDocument, ValueError, RecursionError:
        return None
    code, message, region = (text_in(error, name) or "" for name in names)
    return [code, text_in(error, "Detail") or message, region]


def refusal_of(path: str, status: int, code: str, message: str, region: str = "") -> S3Refused:
    """Returns the exception for the fields of an error document."""
    where = "" if repr(path) in message else f"{path}: "
    return S3Refused(f"{where}{message} ({code})", status, code, region)
