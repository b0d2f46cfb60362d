"""The differences between MinIO and AWS that `minio_defaults` selects. The module is pure.

An operation reaches them as `call.settings.minio`, and never reads `minio_defaults` itself. Each difference has a row
in the table "MinIO's behaviour" of doc/coming-from-minio.md, and a test against the real MinIO. A behaviour of MinIO
that weakens protection does not belong here.

Two differences change the meaning of stored policies and keys, so they have settings of their own. They also concern
the Swift API and authorization, which lie below this package, and therefore travel in the environ:

    minio_grants          proxy/s3/access/initial.py, proxy/s3/access/visible_buckets.py, proxy/authz/request_parser.py
    drop_leading_slash    http/wsgi/leading_slash.py
"""

import re
from dataclasses import dataclass

from objstore.http.wsgi.environ import DROPS_LEADING_SLASH, MINIO_GRANTS, Environ
from objstore.http.wsgi.leading_slash import ONLY_SLASHES, stored_name
from objstore.proxy.s3.protocol.errors import invalid_argument
from objstore.proxy.s3.protocol.target import S3Target
from objstore.runtime.config.cluster import MinioSwitches

MINIO_DEFAULTS = {
    "default_cors_origins": "*",
    "allow_signature_v2": "yes",
    "storage_domain": "",
    "refuse_existing_bucket": "yes",
    "ignore_public_acls": "yes",
}
"""The defaults that minio_defaults selects for other settings."""


def switched_on(switches: MinioSwitches, has_minio_defaults: bool) -> dict[str, bool]:
    """Returns the entries that the environ of every client's request gets."""
    values = {MINIO_GRANTS: switches.grants, DROPS_LEADING_SLASH: switches.drops_leading_slash}
    return {key: True for key, value in values.items() if (has_minio_defaults if value == "auto" else value)}


def stored_target(environ: Environ, target: S3Target) -> S3Target:
    """Returns the target that a client means. Raises S3Error, so that BUCKET// never stands for the bucket."""
    if target.key is None or not target.key.startswith("/"):
        return target
    if not (key := stored_name(environ, target.key)):
        raise invalid_argument("key", target.key, ONLY_SLASHES)
    return target._replace(key=key)


@dataclass(frozen=True, slots=True)
class MinioBehaviour:
    """Decides each difference that has no setting of its own. While `is_on` is false, AWS's behaviour applies."""

    is_on: bool = False

    def error_message(self, code: str) -> str:
        """Returns MinIO's message for an error if applications compare it and it is not AWS's. Otherwise returns ''."""
        return _MESSAGES.get(code, "") if self.is_on else ""

    @property
    def accepts_curl(self) -> bool:
        """Whether a signature may be that of curl 7.88, which omits the payload's hash and signs the URL as typed."""
        return self.is_on

    @property
    def ignores_unsigned_acl(self) -> bool:
        """Whether an x-amz-acl that a presigned upload does not sign is removed. Otherwise the upload is refused."""
        return self.is_on

    @property
    def reports_default_checksum(self) -> bool:
        """Whether a completion's result has a checksum that nobody requested. minio-java 8.5 cannot parse that."""
        return not self.is_on

    @property
    def accepts_any_location(self) -> bool:
        """Whether CreateBucket may name any location while check_region is off."""
        return self.is_on

    @property
    def ignores_empty_version_marker(self) -> bool:
        """Whether a listing of versions treats an empty version-id-marker as none."""
        return self.is_on

    @property
    def has_status_without_policy(self) -> bool:
        """Whether GetBucketPolicyStatus succeeds for a bucket without a policy."""
        return self.is_on

    def allows_credentials(self, *, is_named: bool, is_signed: bool) -> bool:
        """Returns whether a browser may send cookies with a cross-origin request that CORS allows.

        is_named: Whether the origin is allowed by its name, and not only by `*`.

        MinIO allows them always. Any page could then read unsigned requests through a gateway that checks cookies.
        """
        return self.is_on and (is_named or is_signed)

    def allows_anonymous_override(self, header: str) -> bool:
        """Returns whether an unsigned read may replace this header. A content type could turn an image into a page."""
        return self.is_on and header == "content-disposition"

    def is_unknown_version(self, version_id: str) -> bool:
        """Returns whether an id has the form of MinIO's, which is valid although no version here has it."""
        return self.is_on and _is_uuid(version_id) is not None


_is_uuid = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE).fullmatch
_MESSAGES = {
    "AccessDenied": "Access Denied.",
    "InvalidAccessKeyId": "The Access Key Id you provided does not exist in our records.",
    "NoSuchUpload": (
        "The specified multipart upload does not exist. The upload ID may be invalid, or the upload may have been "
        "aborted or completed."
    ),
    "RequestTimeTooSkewed": "The difference between the request time and the server's time is too large.",
}
