"""GetBucketVersioning, PutBucketVersioning and ListObjectVersions.

The object layer puts the versions of a page in order (proxy/object_layer/entries/listing.py).
"""

from collections.abc import Iterator, Mapping
from urllib.parse import unquote

from objstore.core.errors import BadRequest, BodyTooLarge
from objstore.core.imported_ids import HAS_IMPORTED_IDS, ID_PARAMETER, OWN_IDS, shown_id
from objstore.core.listing import WRITE_TIMES
from objstore.core.names import quoted
from objstore.core.row_etag import etag_of_row
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.undo import NEXT_MARKER
from objstore.core.version_names import parse_id
from objstore.http.s3_documents import HEAD, NAMESPACE, Content, document, element, escaped, text_in
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.listing_rows import Row, rows_of
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.listed_owners import owner_elements, owner_of_row
from objstore.proxy.s3.operations.listings import (
    SHORT_PAGE,
    Details,
    is_url_encoded,
    limit_of,
    restore_statuses,
    s3_marker,
    swift_marker,
)
from objstore.proxy.s3.protocol import storage_classes
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument, not_implemented
from objstore.proxy.s3.protocol.times import document_time

_ENABLED = "X-Versions-Enabled"
_STATES = {"Enabled": "true", "Suspended": "false"}
_NULL = "null"
_SHOWN_ID = "shown_id"
_DELETED_TYPE = "application/x-deleted;"


def versioning(call: S3Call) -> Response:
    # Clients read the state right after changing it, so the newest replica is used.
    response = call.subrequest("HEAD", headers={"X-Newest": "true"})
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    enabled = response.headers.get(_ENABLED.lower(), "").lower()
    content: list[tuple[str, Content]] = [("Status", state) for state, value in _STATES.items() if value == enabled]
    return Response(HTTPStatus.OK, {"content-type": "application/xml"}, document("VersioningConfiguration", content))


def switch(call: S3Call) -> Response:
    configuration = parsed(call.body(), "VersioningConfiguration")
    state = text_in(configuration, "Status")
    if state is None:
        raise S3Error("IllegalVersioningConfigurationException")
    if state not in _STATES:
        raise S3Error("MalformedXML", f"Status must be Enabled or Suspended, not {state[:64]!r}.")
    response = call.subrequest("POST", headers={_ENABLED: _STATES[state]})
    if response.status == HTTPStatus.PRECONDITION_FAILED:
        response.discard()
        raise not_implemented("versioning")
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    return Response(HTTPStatus.OK)


def list_versions(call: S3Call, details: Details | None = None) -> Response:
    query = call.query
    key_marker, id_marker = query.get("key-marker", ""), query.get("version-id-marker")
    if id_marker == "" and call.settings.minio.ignores_empty_version_marker:
        id_marker = None
    if id_marker is not None and not key_marker:
        raise invalid_argument("version-id-marker", id_marker, "version-id-marker requires key-marker.")
    if id_marker == "":
        raise invalid_argument("version-id-marker", id_marker, "version-id-marker must not be empty.")
    prefix, delimiter = query.get("prefix", ""), query.get("delimiter", "")
    limit = limit_of(call, "max-keys", call.settings.max_bucket_listing)
    is_encoded = is_url_encoded(call)
    marker, position = swift_marker(call, key_marker), ""
    if not marker:
        marker, position = key_marker, _position(call, key_marker) if id_marker == _NULL else id_marker or ""
    try:
        parse_id(_NULL if not position or call.may_be_imported(position) else position)
    except BadRequest:
        raise invalid_argument("version-id-marker", id_marker, "The version id is not valid.") from None
    rows, next_marker = _page(
        call, max(limit, 1) + 1, prefix, SHORT_PAGE, marker=marker, version_marker=position, delimiter=delimiter
    )
    page = rows[:limit]
    is_truncated = 0 < limit < len(rows)
    if HAS_IMPORTED_IDS in call.known_sysmeta and any(call.header(name) != value for name, value in OWN_IDS.items()):
        _choose_shown_ids(rows)

    encode = quoted if is_encoded else str
    head: list[tuple[str, Content]] = [
        ("Name", call.bucket),
        ("Prefix", encode(prefix)),
        ("KeyMarker", encode(key_marker)),
        ("VersionIdMarker", id_marker or ""),
    ]
    if is_truncated:
        last = page[-1]
        head.append(("NextKeyMarker", encode(last["name"] if "name" in last else last["subdir"])))
        if "name" in last:
            head.append(("NextVersionIdMarker", _position_of(last)))
    elif next_marker and limit:
        is_truncated = True
        head.append(("NextKeyMarker", encode(s3_marker(call, next_marker))))
    head += [
        ("MaxKeys", limit),
        *([("Delimiter", encode(delimiter))] if delimiter else []),
        *([("EncodingType", "url")] if is_encoded else []),
        ("IsTruncated", is_truncated),
    ]
    text = "".join([element(name, value) for name, value in head]) + _shown(
        call, page, restore_statuses(call), details, is_encoded=is_encoded
    )
    body = f'{HEAD}<ListVersionsResult xmlns="{NAMESPACE}">{text}</ListVersionsResult>'.encode()
    return Response(HTTPStatus.OK, {"content-type": "application/xml"}, body)


def version_pages(call: S3Call, prefix: str, marker: str = "") -> Iterator[list[Row]]:
    """Yields the rows of all versions with a prefix, in pages. The caller may delete them meanwhile. Raises S3Error."""
    position, limit = "", call.settings.max_bucket_listing
    while True:
        rows, next_marker = _page(call, limit, prefix, SHORT_PAGE, marker=marker, version_marker=position)
        yield rows
        if len(rows) == limit:
            marker, position = rows[-1]["name"], _position_of(rows[-1])
        elif next_marker:
            marker, position = next_marker, ""
        else:
            return


def _page(
    call: S3Call, limit: int, prefix: str, headers: Mapping[str, str] | None = None, /, **others: str
) -> tuple[list[Row], str]:
    """Returns the rows of one page of the versions listing, and the next marker if it ends early. Raises S3Error."""
    parameters = {"limit": str(limit), "prefix": prefix, WRITE_TIMES: "true", **others}
    query = "&".join([f"{name}={quoted(value)}" for name, value in parameters.items() if value])
    response = call.subrequest(
        "GET", query=f"versions&format=json&{query}", headers=headers, facts={keys.ACCEPTS_ROWS: True}
    )
    if not response.is_success:
        raise call.failure(response)
    try:
        return rows_of(response), unquote(response.headers.get(NEXT_MARKER, ""))
    except ValueError, BodyTooLarge:
        raise S3Error("InternalError") from None


def _choose_shown_ids(rows: list[Row]) -> None:
    """Gives each row with an imported id the key _SHOWN_ID. Of several versions with one id, that names the oldest."""
    taken = set()
    for row in reversed(rows):
        if ID_PARAMETER in row and (identity := (row["name"], row[ID_PARAMETER])) not in taken:
            taken.add(identity)
            row[_SHOWN_ID] = shown_id(row["version_id"], row[ID_PARAMETER])


def _position_of(row: Row) -> str:
    """Returns the marker that continues the listing after a version. The id `null` does not give its position."""
    return str(row.get("position", row["version_id"]))


def written_at(call: S3Call, key: str, version_id: str) -> Timestamp:
    """Returns when a version or delete marker was written, or ZERO if the null version is gone. Raises S3Error."""
    position = _position(call, key) if version_id == _NULL else version_id
    return ZERO if position == _NULL else Timestamp.parse(position)


def _written(row: Row) -> str:
    """Returns when a version was written. The row's own time changes with its tags or its ACL."""
    position = row.get("written") or _position_of(row)
    return str(row["last_modified"]) if position == _NULL else Timestamp.parse(position).isoformat


def _position(call: S3Call, key: str) -> str:
    """Returns the position of a key's null version, or else of the one that was imported as that, or else `null`."""
    position, imported, limit = "", _NULL, call.settings.max_bucket_listing
    while True:
        rows, _ = _page(call, limit, key, marker=key if position else "", version_marker=position)
        own = [row for row in rows if row.get("name") == key]
        # An object from before versioning is the oldest version, however many have followed it.
        is_long = len(own) == limit and not position
        oldest = _page(call, 1, key, marker=f"{key}\x01", reverse="true")[0] if is_long else []
        for row in (*own, *oldest):
            if row["version_id"] == _NULL:
                return _position_of(row)
        imported = next((row["version_id"] for row in reversed(own) if row.get(ID_PARAMETER) == _NULL), imported)
        if len(own) < limit:
            return imported
        position = _position_of(own[-1])


def _shown(
    call: S3Call, rows: list[Row], restored: dict[str, str], details: Details | None, *, is_encoded: bool
) -> str:
    """Renders the versions, delete markers and common prefixes of a page."""
    encode = quoted if is_encoded else escaped
    further: Iterator[str] = iter(())
    if details is not None:
        objects = [row for row in rows if "name" in row and not row["content_type"].startswith(_DELETED_TYPE)]
        further = iter(details([(row["name"], row["version_id"]) for row in objects]))
    versions, prefixes = [], []
    for row, shown_owner in zip(rows, owner_elements(call, [owner_of_row(row) for row in rows]), strict=True):
        if "subdir" in row:
            prefixes.append(f"<CommonPrefixes><Prefix>{encode(row['subdir'])}</Prefix></CommonPrefixes>")
            continue
        common = (
            f"<Key>{encode(row['name'])}</Key><VersionId>{row.get(_SHOWN_ID) or row['version_id']}</VersionId>"
            f"<IsLatest>{'true' if row['is_latest'] else 'false'}</IsLatest>"
            f"<LastModified>{document_time(_written(row))}</LastModified>{shown_owner}"
        )
        if row["content_type"].startswith(_DELETED_TYPE):
            versions.append(f"<DeleteMarker>{common}</DeleteMarker>")
        else:
            storage_class = storage_classes.of_row(row)
            versions.append(
                f"<Version>{common}<ETag>&quot;{etag_of_row(row)}&quot;</ETag><Size>{row['bytes']}</Size>"
                f"<StorageClass>{storage_class}</StorageClass>{restored.get(storage_class, '')}"
                f"{next(further, '')}</Version>"
            )
    return "".join(versions + prefixes)


OPERATIONS = {
    ("GET", "bucket", "versioning"): versioning,
    ("PUT", "bucket", "versioning"): switch,
    ("GET", "bucket", "versions"): list_versions,
}
