"""The id that an imported version has had in its source. Pure. See decision 88 and doc/formats/objects.md.

Every version has its timestamp as its *own id*, under which it is stored. One that was imported may also have an
*imported id*. That is a header of the version, and the version's row repeats it, so that a listing finds the version.
"""

import re
from collections.abc import Mapping

from objstore.core.errors import BadRequest
from objstore.core.undo import RESTORED_PARAMETER
from objstore.core.version_names import NULL, VERSION_ID, parse_id

IMPORTED_ID = "x-object-sysmeta-objstore-imported-id"
ID_PARAMETER = "imported_id"
"""The parameter in a row's etag column, the query parameter that selects rows by it, and its key in a JSON listing."""
HAS_IMPORTED_IDS = "objstore-imported-ids"
"""The flag that a bucket gets before its first version with an imported id. Without it, no request looks for one."""
GIVEN_ID = "x-amz-objstore-source-version-id"
"""The header with which an account's administrator gives a new version or delete marker its imported id."""
OWN_IDS = {"x-amz-objstore-version-ids": "own"}
"""The header with which ListObjectVersions shows own ids."""
MISSING_VERSION = "0000000000.99999"
"""Stands for the id of a version that does not exist. Ids are times of writes, and this one is in 1970."""
ID_LENGTH_MAX = 256

_OWN_ID = VERSION_ID.lower()
_ROW_ETAG = "x-object-sysmeta-container-update-override-etag"
_has_safe_characters = re.compile(rf"[A-Za-z0-9._+/=~-]{{1,{ID_LENGTH_MAX}}}").fullmatch


def is_foreign(version_id: str) -> bool:
    """Returns whether an id may be another store's. It can then never be taken for the own id of any version."""
    try:
        parse_id(version_id)
    except BadRequest:
        return _has_safe_characters(version_id) is not None
    return False


def is_importable(version_id: str) -> bool:
    """The source's null version becomes a version with an own id, so `null` can be an imported id too."""
    return version_id == NULL or is_foreign(version_id)


def imported_id(headers: Mapping[str, str]) -> str:
    """Returns the imported id in the stored headers of a version, or ''."""
    found = headers.get(IMPORTED_ID, "")
    # A version that release 0.5 has restored has the headers of its original.
    return "" if found and f" {RESTORED_PARAMETER}=" in headers.get(_ROW_ETAG, "") else found


def shown_id(own_id: str, imported: str) -> str:
    """Returns the id that S3 shows. An imported `null` is not shown, because the key may get another null version."""
    return own_id if imported in ("", NULL) or own_id == NULL else imported


def shown_in(headers: Mapping[str, str]) -> str:
    """Returns the id that S3 shows, given the response to a read of a version. It is '' without versioning."""
    own_id = headers.get(_OWN_ID, "")
    return shown_id(own_id, imported_id(headers)) if own_id and IMPORTED_ID in headers else own_id


def imported_header(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns the header IMPORTED_ID if it is among these, for a response that reports a delete marker."""
    return {IMPORTED_ID: headers[IMPORTED_ID]} if IMPORTED_ID in headers else {}
