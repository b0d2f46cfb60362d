"""Gives versions their imported ids, and translates such an id into the own id (core/imported_ids.py).

A request is translated before any rule sees it, so permissions and locks know only own ids. If several
versions of a key have one imported id, it names the oldest. An import can only append versions, so it cannot take an id
from an existing one. The functions raise OperationRefused.
"""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from objstore.core.entries import whole_key
from objstore.core.http.headers import is_true
from objstore.core.imported_ids import (
    GIVEN_ID,
    HAS_IMPORTED_IDS,
    ID_LENGTH_MAX,
    ID_PARAMETER,
    IMPORTED_ID,
    MISSING_VERSION,
    imported_id,
    is_foreign,
    is_importable,
)
from objstore.core.info import ContainerInfo
from objstore.core.listing import OF_VERSIONS
from objstore.core.names import ClientPath
from objstore.core.row_etag import split
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL, inverted_id, is_plain_time
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import DELETE_MARKER
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.permissions import importer_denial, require
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import NameState, ObjectStore
from objstore.proxy.adapter.terms import WriteTerms
from objstore.proxy.object_layer.entries.key import KeyEntries

_BEFORE_ALL = "9999999999.99998"
"""A marker that precedes every version of its key in a listing."""
_UNREADABLE = "The version with this id is listed, but cannot be read. Run `objstore check`."


class ImportedVersion(NamedTuple):
    """A version or delete marker with an imported id. `found` is None if it is listed, but cannot be read."""

    at: Timestamp
    found: NameState | None


# Writing


def header_problem(request: ObjectRequest) -> str:
    """Returns why the header GIVEN_ID is not valid, or ''."""
    given = request.header(GIVEN_ID)
    if given is None or is_importable(given):
        return ""
    return f"{GIVEN_ID} must have 1 to {ID_LENGTH_MAX} letters, digits or characters of ._+/=~- and be no timestamp."


def take_given_id(store: ObjectStore, request: ObjectRequest) -> None:
    """Makes a PUT or DELETE store the id in its header GIVEN_ID, if it adds a version."""
    given = request.header(GIVEN_ID)
    if given is None or request.version_id or not request.info.keeps_versions:
        return
    require(importer_denial(request, GIVEN_ID))
    flag_bucket(BoundStore.of(store, request), request.path, request.info)
    request.add_terms(WriteTerms(headers={IMPORTED_ID: given}))


def flag_bucket(store: BoundStore, key: ClientPath, info: ContainerInfo) -> None:
    """Makes the requests for a bucket look for imported ids. Call it before one is stored."""
    if HAS_IMPORTED_IDS not in info.sysmeta and not store.set_sysmeta(key, {HAS_IMPORTED_IDS: "true"}):
        raise StoreUnavailable("The bucket could not be prepared for imported version ids.")


# Reading


def with_own_id(
    store: ObjectStore, request: ObjectRequest, read: Callable[[ObjectRequest], SubResponse]
) -> ObjectRequest:
    """Returns a request that names the same version by its own id. `read` executes a HEAD.

    An id that no version has becomes MISSING_VERSION, so that the client is authorized before it learns that.
    """
    asked = request.version_id
    # The daemons mean the null version itself, and so does the Swift API, where it is the current object.
    may_be_imported_null = asked == NULL and request.is_s3 and not request.is_call
    if not (is_foreign(asked) or (may_be_imported_null and _lacks_null_version(request, read))):
        return request
    version = find(BoundStore.of(store, request), request.path, asked)
    if version is None:
        return request if asked == NULL else request.naming(MISSING_VERSION)
    if version.found is None and request.method != "DELETE":  # A lost version can be deleted, as by its own id.
        raise StoreUnavailable(_UNREADABLE)
    return request.naming(version.at.normal)


def with_own_marker(store: ObjectStore, request: ObjectRequest) -> ObjectRequest:
    """Returns a listing of versions whose version_marker is an own id.

    If that version has been deleted, its place is unknown. The listing then repeats its key's versions, and skips none.
    """
    query = request.query
    if not (query.get("marker") and is_foreign(query.get("version_marker", ""))):
        return request
    key = request.path._replace(obj=query["marker"])
    version = find(BoundStore.of(store, request), key, query["version_marker"])
    start = MISSING_VERSION if is_true(query.get("reverse")) else _BEFORE_ALL
    return request.with_parameter("version_marker", start if version is None else version.at.normal)


def imported_id_of(store: ObjectStore, request: ObjectRequest) -> str:
    """Returns the imported id of the version that a request names, or '' if it has none or cannot be read."""
    if not is_plain_time(request.version_id):
        return ""
    try:
        return imported_id(KeyEntries.of(store, request).find(Timestamp.parse(request.version_id))[1].headers)
    except StoreUnavailable:
        return ""


def find(store: BoundStore, key: ClientPath, wanted: str) -> ImportedVersion | None:
    """Returns the version that an imported id names.

    A row only says where to look. It is passed over if its version has a tombstone or is a restored copy, and for no
    other reason, because a later version must not respond in place of a damaged one.
    """
    for at, name in _listed(store, key, wanted):
        try:
            found = store.head(name, if_expired=True)
        except StoreUnavailable:
            return ImportedVersion(at, None)
        if not found.is_there:
            if not found.changed.is_set():
                return ImportedVersion(at, None)
        elif found.headers.get(IMPORTED_ID) != wanted:
            raise StoreUnavailable("The listing and the version disagree about this id. Run `objstore check`.")
        elif imported_id(found.headers):
            return ImportedVersion(at, found)
    return None


def _listed(store: BoundStore, key: ClientPath, wanted: str) -> Iterator[tuple[Timestamp, ClientPath]]:
    """Yields the own ids and the stored names of the rows with an imported id, oldest first."""
    prefix = whole_key(key.obj or "")
    for row in store.rows(key, prefix, reverse=True, more={OF_VERSIONS: "true", ID_PARAMETER: wanted}):
        own_id = inverted_id(row["name"].removeprefix(prefix))
        # The merge of replicas that cannot be repaired returns all rows.
        if is_plain_time(own_id) and split(row["hash"])[1].get(ID_PARAMETER) == wanted:
            yield Timestamp.parse(own_id), key._replace(obj=row["name"])


def _lacks_null_version(request: ObjectRequest, read: Callable[[ObjectRequest], SubResponse]) -> bool:
    response = read(request.of_system("HEAD", NULL, "symlink=get"))
    response.discard()
    if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR and request.method != "DELETE":
        raise StoreUnavailable("The null version could not be read.")
    return response.status == HTTPStatus.NOT_FOUND and DELETE_MARKER not in response.headers
