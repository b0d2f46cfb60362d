"""The storage class of an object. The module is pure.

A class other than STANDARD is kept in the object's system metadata, and as a parameter in its listing row so that a
listing reads no object. The proxy places the body if the class has a policy (core/stubs.py). Otherwise it is a label.
"""

from collections.abc import Mapping
from typing import Any

from objstore.core.http.headers import environ_key
from objstore.core.policy import ARCHIVE_CLASSES, S3_CLASSES, STANDARD_CLASS
from objstore.core.row_etag import STORAGE_CLASS, joined, split
from objstore.core.stubs import STORED_CLASS
from objstore.core.wire.container_update import ROW_ETAG
from objstore.http.wsgi.environ import INFO
from objstore.proxy.s3.protocol.errors import S3Error

HEADER = "x-amz-storage-class"
STORED, STANDARD, NAMES, ARCHIVED = STORED_CLASS, STANDARD_CLASS, S3_CLASSES, ARCHIVE_CLASSES
_KEY = environ_key(HEADER)


def requested(environ: Mapping[str, Any]) -> str:
    """Returns the class that a request names. Raises S3Error."""
    name: str = environ.get(_KEY) or STANDARD
    if name not in NAMES and name not in (mapped := with_policy(environ)):
        why = f"The storage class must be one of {', '.join(dict.fromkeys((*NAMES, *mapped)))}."
        raise S3Error("InvalidStorageClass", why, {"StorageClassRequested": name[:80]})
    return name


def with_policy(environ: Mapping[str, Any]) -> list[str]:
    """Returns the classes that the operator has mapped to storage policies."""
    return sorted(environ[INFO].storage_classes()) if INFO in environ else []


def of_part(record: Mapping[str, str]) -> dict[str, str]:
    """Returns the environ keys that give a part the class of its upload, whose record has these headers."""
    return {environ_key(STORED): record[STORED]} if STORED in record else {}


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
