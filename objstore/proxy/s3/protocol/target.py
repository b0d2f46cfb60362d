"""Finds the bucket and key in a request's path or host, and validates bucket names. The module is pure.

Both APIs and some other endpoints share one port. A bucket may have the name of such an endpoint, which keeps its own
paths for unsigned requests.
"""

import re
from collections.abc import Collection
from typing import NamedTuple

from objstore.core.errors import InvalidName
from objstore.core.names import text_of
from objstore.proxy.s3.protocol.errors import S3Error

KEY_BYTES_MAX = 1024
RESERVED_NAMES = frozenset({"v1", "v1.0"})
"""The versions of the Swift API, which uses every path below them."""
SUBRESOURCES = frozenset(
    {
        "abac", "accelerate", "acl", "analytics", "annotation", "annotations", "append", "attributes", "cors",
        "default-storage-class", "delete", "encryption", "intelligent-tiering", "inventory", "legal-hold", "lifecycle",
        "location", "logging", "metadataAnnotationTable", "metadataConfiguration", "metadataInventoryTable",
        "metadataJournalTable", "metadataTable", "metrics", "notification", "object-lock", "ownershipControls", "part",
        "policy", "policyStatus", "publicAccessBlock", "renameObject", "replication", "requestPayment", "restore",
        "retention", "select", "session", "tagging", "torrent", "uploadId", "uploads", "versioning", "versions",
        "website", "notification-targets", "events", "snapshots", "snapshot-schedule", "objstore-replicas",
        "replication-metrics", "replication-reset", "replication-reset-status", "replication-status",
        "replication-targets", "replication-verify",
    }
)  # fmt: skip
"""The parameters that select a subresource instead of the object or bucket. Tests compare them with AWS's model."""
is_endpoint_path = re.compile(
    r"/(auth/(v1\.0|v1)(/.*)?|crossdomain\.xml|endpoints/.*|healthcheck|info/?|metrics|v[0-9]+(\.[0-9]+)?/.*)",
    re.DOTALL,
).fullmatch
"""Matches the paths that a filter or a version of the Swift API may serve, and that no bucket must take over."""
_LABEL = re.compile(r"[a-z0-9](?:[a-z0-9-]*[a-z0-9])?")
_ADDRESS = re.compile(r"[0-9]+\.[0-9]+\.[0-9]+\.[0-9]+")
_PREFIXES = ("xn--", "sthree-", "amzn-s3-demo-")
_SUFFIXES = ("-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3")


class S3Target(NamedTuple):
    """A bucket and a key, as text. Without a key the target is the bucket, and without a bucket it is the service."""

    bucket: str | None = None
    key: str | None = None

    @property
    def level(self) -> str:
        return "object" if self.key is not None else "bucket" if self.bucket is not None else "service"


def target_of(path: str, bucket_of_host: str | None) -> S3Target:
    """Returns the target of a request. The path is a percent-decoded WSGI string. Raises S3Error."""
    try:
        text = text_of(path).removeprefix("/")
    except InvalidName:
        raise S3Error("InvalidURI", "The path is not valid UTF-8.") from None
    if bucket_of_host is None:
        bucket, _, key = text.partition("/")
        if key and not bucket:
            raise S3Error(
                "InvalidURI", "The path begins with two slashes. Remove the last slash of the endpoint's URL."
            )
    else:
        bucket, key = bucket_of_host, text
    if (size := len(key.encode("utf-8", "surrogateescape"))) > KEY_BYTES_MAX:
        raise S3Error("KeyTooLongError", fields={"Size": str(size), "MaxSizeAllowed": str(KEY_BYTES_MAX)})
    if "\0" in text:
        raise S3Error("InvalidURI", "Bucket names and keys must not contain a NUL character.")
    return S3Target(bucket or None, key or None)


def bucket_of_host(host: str, domains: Collection[str]) -> str | None:
    """Returns the bucket in a Host header, which may have a port: photos for photos.s3.example under s3.example."""
    name = host.partition(":")[0].lower()
    for domain in domains:
        if name.endswith(domain) and len(name) > len(domain) and name[-len(domain) - 1] == ".":
            return name[: -len(domain) - 1]
    return None


def is_reserved(name: str) -> bool:
    """Returns whether paths that begin with this name are reserved for something other than S3."""
    return name in RESERVED_NAMES


def is_bucket_name(name: str) -> bool:
    """Applies the rules of docs.aws.amazon.com/AmazonS3/latest/userguide/bucketnamingrules.html."""
    return (
        3 <= len(name) <= 63
        and all(_LABEL.fullmatch(label) for label in name.split("."))
        and _ADDRESS.fullmatch(name) is None
        and not name.startswith(_PREFIXES)
        and not name.endswith(_SUFFIXES)
    )


def check_new_bucket(name: str) -> None:
    """Raises S3Error if the name is reserved or is not a valid bucket name."""
    if is_reserved(name):
        raise S3Error("InvalidBucketName", f"The bucket name {name!r} is reserved. Choose a different name.")
    if not is_bucket_name(name):
        why = (
            "Use 3 to 63 lower-case letters, digits, hyphens and dots. "
            "Each label between dots must begin and end with a letter or digit."
        )
        raise S3Error("InvalidBucketName", f"{name!r} is not a valid bucket name. {why}")
