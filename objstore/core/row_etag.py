"""The etag column of an object's row in its container: an MD5, followed by parameters that filters add for listings.

    d41d8cd98f00b204e9800998ecf8427e; symlink_target=c/o; symlink_target_etag=5d41…; symlink_target_bytes=5

A filter passes on the parameters that it does not know. See doc/formats/databases.md.
"""

from collections.abc import Iterable, Mapping
from typing import Any

STORAGE_CLASS = "storage_class"
"""The parameter with the S3 storage class of an object. It is absent for STANDARD."""
PLACED = "placed"
"""The parameter with the class in whose policy the object's bytes are. Without it, STORAGE_CLASS may be a label."""
S3_OWNER = "s3_owner"
"""The parameter with the percent-encoded account that owns an object. It is absent for the bucket's owner."""
NOT_MD5_SUFFIX = "-N"
"""Ends the ETag that S3 shows for a large object of the Swift API."""


def split(text: str) -> tuple[str, dict[str, str]]:
    """Returns the etag itself, and its parameters in order."""
    etag, *rest = text.split(";")
    pairs = (item.strip().partition("=") for item in rest)
    return etag.strip(), {name: value for name, equals, value in pairs if equals}


def completed(text: str, etag: str) -> str:
    """Completes a filter's value for the column: if it begins with a semicolon, the body's MD5 is put in front."""
    return etag + text if text.startswith(";") else text


def joined(etag: str, parameters: Mapping[str, str] | Iterable[tuple[str, str]]) -> str:
    """Returns the column's text. Values contain no semicolons, because the names in them are percent-encoded."""
    items = parameters.items() if isinstance(parameters, Mapping) else parameters
    return "; ".join([etag, *(f"{name}={value}" for name, value in items)])


def with_parameters(text: str, added: Mapping[str, str]) -> str:
    """Returns the column's text with these parameters added or replaced."""
    etag, parameters = split(text)
    return joined(etag, {**parameters, **added})


def placed_class(text: str) -> str | None:
    """Returns the value of the parameter PLACED, or None."""
    return split(text)[1].get(PLACED) if PLACED in text else None


def etag_of_row(row: Mapping[str, Any]) -> str:
    """Returns the unquoted ETag that S3 shows for an object, given its row in a listing."""
    text: str = row["hash"]
    if ";" in text:
        text, _, rest = text.partition(";")
        for item in rest.split(";"):
            name, _, value = item.strip().partition("=")
            if name == "s3_etag":
                return value.strip('"')
        text = text.strip()
    if "s3_etag" in row:
        return str(row["s3_etag"]).strip('"')
    return str(row["slo_etag"]).strip('"') + NOT_MD5_SUFFIX if "slo_etag" in row else text
