"""The storage class of an object, which is a label that is stored and returned. The module is pure.

Placement follows the bucket's storage policy, whatever the class. A class other than STANDARD is kept in the object's
system metadata, and as a parameter in its listing row so that a listing reads no object.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from objstore.core.http.headers import environ_key
from objstore.core.row_etag import STORAGE_CLASS, joined, split
from objstore.s3.protocol.errors import S3Error
from objstore.wire.container_update import ROW_ETAG

HEADER = "x-amz-storage-class"
STORED = "x-object-sysmeta-objstore-storage-class"
STANDARD = "STANDARD"
NAMES = (
    STANDARD, "REDUCED_REDUNDANCY", "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER_IR", "GLACIER",
    "DEEP_ARCHIVE",
)  # fmt: skip
"""The classes of general purpose buckets. S3 refuses the others, such as OUTPOSTS, in such a bucket too."""
ARCHIVED = ("GLACIER", "DEEP_ARCHIVE")
"""Clients do not download objects of these classes unless the response reports them as restored."""
_KEY = environ_key(HEADER)


def requested(environ: Mapping[str, Any]) -> str:
    """Returns the class that a request names. Raises S3Error."""
    name: str = environ.get(_KEY) or STANDARD
    if name not in NAMES:
        why = f"The storage class must be one of {', '.join(NAMES)}."
        raise S3Error("InvalidStorageClass", why, {"StorageClassRequested": name[:80]})
    return name


def of_upload(environ: Mapping[str, Any]) -> dict[str, str]:
    """Returns the headers that store the class of a new object, as environ keys. Raises S3Error."""
    name = requested(environ)
    if name == STANDARD:
        return {}
    return {environ_key(STORED): name, environ_key(ROW_ETAG): joined("", row_parameters(name))}


def row_parameters(name: str) -> dict[str, str]:
    return {} if name == STANDARD else {STORAGE_CLASS: name}


def of_object(headers: Mapping[str, str]) -> str:
    """Returns the class of an object or upload, given its response headers with lower-case names."""
    return headers.get(STORED, STANDARD)


def of_row(row: Mapping[str, Any]) -> str:
    """Returns the class of an object or upload, given its row in a listing."""
    if ";" in row["hash"] and (name := split(row["hash"])[1].get(STORAGE_CLASS)):
        return name
    return str(row.get(STORAGE_CLASS, STANDARD))
