"""The values that a request has for the condition keys of policies (proxy/authz/policy/condition_keys.py).

Keys about the caller and the connection have the values that AWS gives them on a direct call. Keys about the operation
come from the parsed Operation, and only for the actions that have them.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from objstore.core.entries import stored_name
from objstore.core.imported_ids import imported_id
from objstore.core.object_tags import stored_tags
from objstore.core.version_names import VERSION_ID
from objstore.http.wsgi.environ import (
    COPY_SOURCE_SYNONYMS,
    IS_FORM_UPLOAD,
    REGION,
    S3_REQUEST,
    SESSION,
    TLS_VERSION,
    Environ,
    client_path_of,
)
from objstore.proxy.authz.access_keys import CredentialSession
from objstore.proxy.authz.iam.principal import IamPrincipal
from objstore.proxy.authz.operation import S3Request, Values, copy_source_value
from objstore.proxy.authz.policy.condition_keys import COPY_SOURCE, CREATES_OBJECT, EXISTING_TAG, applies_to
from objstore.proxy.authz.policy.conditions import Synonyms
from objstore.proxy.authz.policy.document import ANONYMOUS
from objstore.proxy.authz.policy.minio_actions import MINIO_ACTION
from objstore.proxy.authz.s3_acl import arn_of

_DEFAULT_REGION = "us-east-1"


@dataclass(frozen=True, slots=True)
class ConditionValues:
    """The condition values of one request.

    names: the caller's names (evaluation.names_of); empty for an anonymous client.
    owner: the account that owns the bucket, as policies name it.
    of_operation: Operation.values.
    stored: returns the stored headers of the object.
    principal: the caller's identity in IAM, or None if the caller has none.
    version_ids: returns both ids of the version that the request names, or nothing if it has no imported id.
    """

    environ: Environ
    names: Sequence[str]
    owner: str
    of_operation: Values
    stored: Callable[[], Mapping[str, str]]
    principal: IamPrincipal | None = None
    version_ids: Callable[[], Sequence[str]] = tuple

    def __call__(self, action: str, key: str) -> Sequence[str]:
        """Returns the values of a key. With the action bound, this method is a ConditionLookup."""
        if self.principal is not None:
            session: CredentialSession | None = self.environ.get(SESSION)
            if session is not None and key in session.values:
                return session.values[key]
            if key in self.principal.values:
                return self.principal.values[key]
        read = _READERS.get(key)
        if read is not None:
            value = read(self)
            return (value,) if value else ()
        if key == MINIO_ACTION:
            return self.environ[S3_REQUEST].values.get(key, ()) if S3_REQUEST in self.environ else ()
        if not applies_to(key, action):
            return ()
        if key.startswith(EXISTING_TAG):
            # Condition keys ignore case and the keys of tags do not, so every tag that could be meant counts.
            wanted = key.removeprefix(EXISTING_TAG)
            return tuple(value for name, value in stored_tags(self.stored().get) if name.lower() == wanted)
        values = self.of_operation.get(key, ("true",) if key == CREATES_OBJECT else ())
        if key == "s3:versionid" and values:
            return Synonyms(self.version_ids()) or (("null",) if self._is_null_version() else values)
        if key == COPY_SOURCE and values and values[0] in self.environ.get(COPY_SOURCE_SYNONYMS, ()):
            return Synonyms(self.environ[COPY_SOURCE_SYNONYMS])
        return values

    def _is_null_version(self) -> bool:
        """The operation has the id that the client has sent, which may be the null version's timestamp."""
        path = client_path_of(self.environ)
        name = "" if path is None else path.obj or ""
        return stored_name(name) != name

    @property
    def user(self) -> str | None:
        """`account:user`. It is None for an anonymous client, and for a temporary URL, which acts as the account."""
        return next((name for name in self.names if ":" in name), None)

    @property
    def account(self) -> str | None:
        """The caller's account; None for an anonymous client."""
        return (self.user or self.names[0]).partition(":")[0] if self.names else None

    def header(self, key: str) -> str | None:
        value: str | None = self.environ.get(key)
        return None if value is None else value.encode("latin-1", "replace").decode("utf-8", "replace")

    @property
    def signed_request(self) -> S3Request | None:
        request: S3Request | None = self.environ.get(S3_REQUEST)
        return request if request is not None and request.signature else None


def note_copied_version(write: Environ, bucket: str, key: str, source: Mapping[str, str]) -> None:
    """Lets policies know the source of a copy by both its ids. `source` has the headers of the response to its read."""
    if (imported := imported_id(source)) and (own_id := source.get(VERSION_ID.lower())):
        write[COPY_SOURCE_SYNONYMS] = [copy_source_value(bucket, key, each) for each in (imported, own_id)]


def _principal_arn(values: ConditionValues) -> str | None:
    if values.user is not None:
        return arn_of(values.user)
    return f"arn:aws:iam::{values.account}:root" if values.names else None


def _principal_type(values: ConditionValues) -> str:
    return "User" if values.user is not None else "Account" if values.names else "Anonymous"


def _token_issue_time(values: ConditionValues) -> str | None:
    session: CredentialSession | None = values.environ.get(SESSION)
    return None if session is None else _iso(session.began_s)


def _auth_type(values: ConditionValues) -> str | None:
    request = values.signed_request
    if request is not None and IS_FORM_UPLOAD in values.environ:
        return "POST"
    return None if request is None else "REST-QUERY-STRING" if request.is_url else "REST-HEADER"


def _signature_version(values: ConditionValues) -> str | None:
    request = values.signed_request
    return None if request is None else request.signature


def _content_sha256(values: ConditionValues) -> str | None:
    request = values.signed_request
    if request is None:
        return None
    return request.headers.get("HTTP_X_AMZ_CONTENT_SHA256", "UNSIGNED-PAYLOAD" if request.is_url else None)


def _iso(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


_READERS: Mapping[str, Callable[[ConditionValues], str | None]] = {
    "aws:currenttime": lambda values: _iso(time.time()),
    "aws:epochtime": lambda values: str(int(time.time())),
    "aws:multifactorauthpresent": lambda values: "false" if SESSION in values.environ else None,
    "aws:principalaccount": lambda values: values.account if values.names else ANONYMOUS,
    "aws:principalarn": _principal_arn,
    "aws:principalisawsservice": lambda values: "false" if values.names else None,
    "aws:principaltype": _principal_type,
    "aws:referer": lambda values: values.header("HTTP_REFERER"),
    "aws:requestedregion": lambda values: values.environ.get(REGION, _DEFAULT_REGION),
    "aws:resourceaccount": lambda values: values.owner,
    "aws:securetransport": lambda values: str(values.environ.get("wsgi.url_scheme") == "https").lower(),
    # Only a trusted gateway can change this address; a client's own X-Forwarded-For cannot (CVE-2026-21862).
    "aws:sourceip": lambda values: values.environ.get("REMOTE_ADDR") or None,
    "aws:tokenissuetime": _token_issue_time,
    "aws:useragent": lambda values: values.header("HTTP_USER_AGENT"),
    "aws:userid": lambda values: values.user or values.account or ANONYMOUS,
    "aws:username": lambda values: None if values.user is None else values.user.partition(":")[2],
    "aws:viaawsservice": lambda values: "false",
    "s3:authtype": _auth_type,
    "s3:resourceaccount": lambda values: values.owner,
    "s3:signatureversion": _signature_version,
    "s3:tlsversion": lambda values: values.environ.get(TLS_VERSION, "").removeprefix("TLSv"),
    "s3:x-amz-content-sha256": _content_sha256,
}
"""The reader for each key in condition_keys.OF_EVERY_ACTION."""
