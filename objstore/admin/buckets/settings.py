"""The settings of a bucket. Each row of SETTINGS is an option of `objstore bucket create` and `set`, a line of `show`,
and a key of its JSON output."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from objstore.admin.buckets import encryption, object_lock, public_access, trash, website
from objstore.client.s3 import S3Client, response_document
from objstore.core.quota import limit_of
from objstore.core.sizes import describe_size, parse_size
from objstore.http.s3_documents import document, text_in

_QUOTA = "x-container-meta-quota-bytes"
_YES, _NO = ("on", "yes", "true"), ("off", "no", "false", "none")


@dataclass(frozen=True, slots=True)
class BucketSetting[T]:
    """One setting, whose values have the type T and can be written as JSON.

    name: The name of the option without its dashes.
    parse: Converts the option's text to a value. Raises ValueError.
    read, write: Get and change the setting of a bucket. Both raise ClientError.
    describe: Formats a value for people.
    implied: The text that the option stands for if it is given without one, or None if it needs one.
    """

    name: str
    metavar: str
    help: str
    parse: Callable[[str], T]
    read: Callable[[S3Client, str], T]
    write: Callable[[S3Client, str, T], None]
    describe: Callable[[T], str] = str
    implied: str | None = None


def one_of(**spellings: tuple[str, ...]) -> Callable[[str], str]:
    """Returns a parser that accepts each keyword and its other spellings, in any case, and returns the keyword."""

    def parse(text: str) -> str:
        for value, others in spellings.items():
            if text.strip().lower() in (value, *others):
                return value
        raise ValueError(f"expected {' or '.join(spellings)}, not {text[:40]!r}")

    return parse


def _parse_quota(text: str) -> int | None:
    if text.strip().lower() in (*_NO, "unlimited"):
        return None
    size_bytes = parse_size(text)
    if size_bytes == 0:
        # Some stores take 0 for no quota, while this one would refuse every upload.
        raise ValueError("a quota of 0 would refuse every upload; to remove the quota, use none")
    return size_bytes


def _read_quota(s3: S3Client, bucket: str) -> int | None:
    return limit_of(s3.account.head(f"/{bucket}") or {}, _QUOTA)


def _write_quota(s3: S3Client, bucket: str, size_bytes: int | None) -> None:
    s3.account.post(f"/{bucket}", {_QUOTA: "" if size_bytes is None else str(size_bytes)})


def _read_versioning(s3: S3Client, bucket: str) -> str:
    configuration = response_document(s3.read(bucket, "versioning") or b"", "VersioningConfiguration")
    return {"Enabled": "on", "Suspended": "suspended"}.get(text_in(configuration, "Status") or "", "off")


def _write_versioning(s3: S3Client, bucket: str, state: str) -> None:
    """Enables or suspends versioning. S3 has no way back to `off`, so a bucket that is in that state stays in it."""
    if state == "on" or _read_versioning(s3, bucket) == "on":
        status = "Enabled" if state == "on" else "Suspended"
        s3.request("PUT", bucket, {"versioning": ""}, document("VersioningConfiguration", [("Status", status)]))


SETTINGS: tuple[BucketSetting[Any], ...] = (
    BucketSetting(
        "quota",
        "SIZE",
        "the most that the bucket may hold: 500M, 10G, 1.5TiB, or none",
        _parse_quota,
        _read_quota,
        _write_quota,
        lambda size_bytes: "none" if size_bytes is None else describe_size(size_bytes),
    ),
    BucketSetting(
        "trash",
        "DAYS|off",
        "keep deleted and overwritten objects for a period such as 7d",
        trash.parse_days,
        lambda s3, bucket: trash.read_days(s3.account, bucket),
        lambda s3, bucket, days: trash.write_days(s3.account, bucket, days),
        trash.describe_days,
        implied="7d",
    ),
    BucketSetting(
        "versioning",
        "on|off",
        "keep overwritten and deleted objects as versions; off suspends this and keeps existing versions",
        one_of(on=(*_YES, "enable", "enabled"), off=(*_NO, "suspend", "suspended")),
        _read_versioning,
        _write_versioning,
        implied="on",
    ),
    BucketSetting(
        "public",
        "read|list|no",
        "let anyone download objects without logging in (read), and also list them (list)",
        one_of(read=_YES, list=("download",), no=(*_NO, "private")),
        public_access.read_level,
        public_access.write_level,
        public_access.LEVELS.__getitem__,
        implied="read",
    ),
    BucketSetting(
        "encryption",
        "on|kms:KEY|off",
        "encrypt new objects with the cluster's root key (on) or with a named key",
        encryption.parse_default,
        encryption.read_default,
        encryption.write_default,
        implied="on",
    ),
    BucketSetting(
        "website",
        "INDEX[,ERROR]|URL|off",
        f"serve the public objects as a website with these documents (default: {website.INDEX}), or redirect to a URL",
        website.parse_website,
        website.read_website,
        website.write_website,
        website.describe_website,
        implied=website.INDEX,
    ),
    BucketSetting(
        "lock",
        "on|MODE:PERIOD",
        "enable object lock and versioning for good; governance:30d or compliance:7y also sets a default retention",
        object_lock.parse_setting,
        object_lock.read_setting,
        object_lock.write_setting,
        implied="on",
    ),
)
