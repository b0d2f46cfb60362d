"""Object lock through the S3 API: a bucket's configuration as one word, and the locks of versions."""

import re

from objstore.client.errors import ClientError
from objstore.client.s3 import S3Client, S3Refused
from objstore.core.object_lock import DAYS, PERIOD_MAX, YEARS, DefaultRetention, Retention, VersionLock
from objstore.http.s3_documents import document
from objstore.proxy.s3.protocol import lock_documents as documents
from objstore.proxy.s3.protocol.errors import S3Error

_default = re.compile(r"(governance|compliance)\s*[:, ]\s*([0-9]{1,9})\s*(d|days?|y|years?)").fullmatch
_VERSION_ID = "x-amz-version-id"


def parse_setting(text: str) -> str:
    """Returns on, off, or a default retention such as governance:30d. Raises ValueError."""
    text = text.strip().lower()
    if text in ("on", "yes", "true", "enabled"):
        return "on"
    if text in ("off", "no", "false"):
        return "off"
    return _setting_of(_default_of(text))


def read_setting(s3: S3Client, bucket: str) -> str:
    """Raises ClientError."""
    body = s3.read(bucket, "object-lock", absent="ObjectLockConfigurationNotFoundError")
    try:
        return "off" if body is None else _setting_of(documents.parse_lock_configuration(body))
    except S3Error as error:
        raise ClientError(f"{bucket}: the cluster's lock configuration is not valid: {error.message}") from None


def write_setting(s3: S3Client, bucket: str, value: str) -> None:
    """Enables versioning and object lock, and sets or removes the default retention. Raises ClientError."""
    if value == "off":
        if read_setting(s3, bucket) != "off":
            raise ClientError(f"{bucket}: object lock cannot be disabled; --lock on removes the default retention")
        return
    s3.request("PUT", bucket, {"versioning": ""}, document("VersioningConfiguration", [("Status", "Enabled")]))
    default = None if value == "on" else _default_of(value)
    s3.request("PUT", bucket, {"object-lock": ""}, documents.render_lock_configuration(default))


def read_lock(s3: S3Client, path: str, version_id: str | None) -> VersionLock:
    """Returns the lock of a version of BUCKET/KEY, by default the current one. Raises ClientError."""
    retention, hold = (_read(s3, path, _query(name, version_id)) for name in ("retention", "legal-hold"))
    try:
        return VersionLock(
            documents.parse_retention(retention) if retention else None, documents.parse_hold(hold) if hold else ""
        )
    except S3Error as error:
        raise ClientError(f"{path}: the cluster's response is not valid: {error.message}") from None


def write_retention(
    s3: S3Client, path: str, version_id: str | None, retention: Retention | None, *, bypasses: bool
) -> str | None:
    """Sets or removes the retention of a version, and returns its id. Raises ClientError."""
    headers = {"x-amz-bypass-governance-retention": "true"} if bypasses else {}
    response = s3.request("PUT", path, _query("retention", version_id), documents.render_retention(retention), headers)
    return response.headers.get(_VERSION_ID, version_id)


def write_hold(s3: S3Client, path: str, version_id: str | None, status: str) -> str | None:
    """Returns the id of the version. Raises ClientError."""
    response = s3.request("PUT", path, _query("legal-hold", version_id), documents.render_hold(status))
    return response.headers.get(_VERSION_ID, version_id)


def _read(s3: S3Client, path: str, query: dict[str, str]) -> bytes | None:
    try:
        return s3.request("GET", path, query).body
    except S3Refused as error:
        if error.code != "NoSuchObjectLockConfiguration":
            raise
        return None


def _query(subresource: str, version_id: str | None) -> dict[str, str]:
    return {subresource: ""} | ({} if version_id is None else {"versionId": version_id})


def _default_of(text: str) -> DefaultRetention:
    """Raises ValueError."""
    found = _default(text)
    if found is None:
        raise ValueError(f"expected on, or a default such as governance:30d or compliance:7y, not {text[:40]!r}")
    count, unit = int(found[2]), DAYS if found[3].startswith("d") else YEARS
    if not 1 <= count <= PERIOD_MAX[unit]:
        raise ValueError(f"the default retention must be from 1 to {PERIOD_MAX[unit]} {unit.lower()}, not {count}")
    return DefaultRetention(found[1].upper(), count, unit)


def _setting_of(default: DefaultRetention | None) -> str:
    return "on" if default is None else f"{default.mode}:{default.count}{default.unit[0]}".lower()
