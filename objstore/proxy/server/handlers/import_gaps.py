"""Refuses the requests whose result could be wrong, because they concern a bucket's gap (core/import_gaps.py)."""

from collections.abc import Callable, Mapping

from objstore.core.entries import key_of
from objstore.core.http.headers import is_true
from objstore.core.import_gaps import IMPORT_GAP, ImportGap
from objstore.core.info import ContainerInfo
from objstore.core.listing import Selection
from objstore.core.names import RESERVED, ClientPath
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import CHANGED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, retry_needed
from objstore.proxy.adapter.subrequests import internal_environ, path_of

_REASON = "Some keys of this bucket have not been moved out of MinIO's files yet. Run `objstore status`."


def absence_refusal(info: ContainerInfo, name: str, found: Mapping[str, str]) -> Response | None:
    """Replaces a 404, unless the headers in `found` show a deletion."""
    is_unknown = _is_in_gap(info, name) and not timestamp_in(found, CHANGED).is_set()
    return retry_needed(_REASON) if is_unknown else None


def write_refusal(
    request: Request, path: ClientPath, info: ContainerInfo, read: Callable[[Request, ClientPath], Response]
) -> Response | None:
    """Admits a write only to a key that the store knows. The move could not add older versions to any other."""
    if not _is_in_gap(info, path.obj or ""):
        return None
    key = path._replace(obj=key_of(path.obj or ""))
    found = read(Request(internal_environ(request.environ, "HEAD", path_of(key))), key)
    return retry_needed(_REASON) if found.status >= HTTPStatus.INTERNAL_SERVER_ERROR else None


def listing_refusal(request: Request, info: ContainerInfo) -> Response | None:
    """Refuses a listing that could lack keys. Reads and deletions need that of one key's entries."""
    if IMPORT_GAP not in info.sysmeta or request.method == "HEAD":
        return None
    query = request.query
    prefix, _ = Selection(0, prefix=query.get("prefix", ""), path=query.get("path")).scope
    after, before = query.get("marker", ""), query.get("end_marker", "")
    if is_true(query.get("reverse")):
        after, before = before, after
    is_short = RESERVED not in prefix and ImportGap.of(info.sysmeta).overlaps(prefix, after, before)
    return retry_needed(_REASON) if is_short else None


def deletion_refusal(info: ContainerInfo) -> Response | None:
    """A bucket with a gap may not be empty."""
    return retry_needed(_REASON) if ImportGap.of(info.sysmeta).prefixes else None


def _is_in_gap(info: ContainerInfo, name: str) -> bool:
    return IMPORT_GAP in info.sysmeta and ImportGap.of(info.sysmeta).covers(name)
