"""Which bucket and key a request names, by its path or its host; and which names a bucket may have. Pure.

Both APIs have one port. A bucket of a name that begins a path of the Swift API, or of a page of this cluster, could
not be reached without a signature: such names are refused when a bucket is made.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import NamedTuple

from objstore.core.errors import InvalidName
from objstore.core.names import text_of
from objstore.s3.errors import S3Error

KEY_BYTES_MAX = 1024
TAKEN = frozenset(
    {"auth", "console", "crossdomain.xml", "endpoints", "healthcheck", "info", "metrics", "recon", "robots.txt"}
)
"""Names that begin other paths on this port. v1, v1.0 and their like are refused as well."""
SUBRESOURCES = frozenset(
    {
        "abac", "accelerate", "acl", "analytics", "annotation", "annotations", "append", "attributes", "cors",
        "default-storage-class", "delete", "encryption", "intelligent-tiering", "inventory", "legal-hold", "lifecycle",
        "location", "logging", "metadataAnnotationTable", "metadataConfiguration", "metadataInventoryTable",
        "metadataJournalTable", "metadataTable", "metrics", "notification", "object-lock", "ownershipControls", "part",
        "policy", "policyStatus", "publicAccessBlock", "renameObject", "replication", "requestPayment", "restore",
        "retention", "select", "session", "tagging", "torrent", "uploadId", "uploads", "versioning", "versions",
        "website",
    }
)  # fmt: skip
"""Parameters that name another thing than the object or bucket itself; tests compare them with AWS's own model."""
_VERSION = re.compile(r"v[0-9]+(\.[0-9]+)?")
_LABEL = re.compile(r"[a-z0-9](?:[a-z0-9-]*[a-z0-9])?")
_ADDRESS = re.compile(r"[0-9]+\.[0-9]+\.[0-9]+\.[0-9]+")
_PREFIXES = ("xn--", "sthree-", "amzn-s3-demo-")
_SUFFIXES = ("-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3")


class Target(NamedTuple):
    """Text. bucket None: the service itself; key None: the bucket itself."""

    bucket: str | None = None
    key: str | None = None


def target_of(path: str, bucket_of_host: str | None) -> Target:
    """path: percent-decoded, a WSGI string. Raises S3Error."""
    try:
        text = text_of(path).removeprefix("/")
    except InvalidName:
        raise S3Error("InvalidURI", "The path is not valid UTF-8.") from None
    if bucket_of_host is None:
        bucket, _, key = text.partition("/")
    else:
        bucket, key = bucket_of_host, text
    if len(key.encode("utf-8", "surrogateescape")) > KEY_BYTES_MAX:
        raise S3Error("KeyTooLongError")
    if "\0" in text:
        raise S3Error("InvalidURI", "Bucket names and keys must not contain a NUL character.")
    return Target(bucket or None, key or None)


def bucket_of_host(host: str, domains: Collection[str]) -> str | None:
    """The bucket that a Host header names: photos.s3.example with the domain s3.example. host: may have a port."""
    name = host.partition(":")[0].lower()
    for domain in domains:
        if name.endswith(domain) and len(name) > len(domain) and name[-len(domain) - 1] == ".":
            return name[: -len(domain) - 1]
    return None


def is_taken(name: str) -> bool:
    """Whether a path that begins with this is none of S3's."""
    return name in TAKEN or _VERSION.fullmatch(name) is not None


def is_bucket_name(name: str) -> bool:
    """By docs.aws.amazon.com/AmazonS3/latest/userguide/bucketnamingrules.html."""
    return (
        3 <= len(name) <= 63
        and all(_LABEL.fullmatch(label) for label in name.split("."))
        and _ADDRESS.fullmatch(name) is None
        and not name.startswith(_PREFIXES)
        and not name.endswith(_SUFFIXES)
    )


def check_new_bucket(name: str) -> None:
    """Raises S3Error for a name that no new bucket may have."""
    if is_taken(name):
        raise S3Error("InvalidBucketName", f"The bucket name {name!r} is reserved. Choose a different name.")
    if not is_bucket_name(name):
        why = (
            "Use 3 to 63 lower-case letters, digits, hyphens and dots. "
            "Each label between dots must begin and end with a letter or digit."
        )
        raise S3Error("InvalidBucketName", f"{name!r} is not a valid bucket name. {why}")
