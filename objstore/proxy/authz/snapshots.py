"""Finds the snapshot that keeps a stored object, for the removal check (proxy/authz/removal.py)."""

from collections.abc import Mapping
from urllib.parse import unquote

from objstore.core.entries import entry_id, key_of
from objstore.core.errors import DomainError
from objstore.core.info import ContainerInfo
from objstore.core.names import RESERVED
from objstore.core.snapshots import (
    ABSENT,
    UNDECIDED,
    KeyPins,
    SnapshotRefused,
    catalog_of,
    plain_state,
    snapshots_container,
)
from objstore.core.version_names import (
    LINK_TARGET,
    NULL,
    NULL_WRITTEN,
    VERSION_ID,
    VERSION_LINK,
    parse_version_name,
)
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import WRITTEN
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import INFO, Environ
from objstore.http.wsgi.response import Response, response_for_error
from objstore.proxy.authz.request_parser import visible_container

_STATUSES = {"NoSuchBucket": HTTPStatus.NOT_FOUND}
_SHOWN_ID = VERSION_ID.lower()


class PinsUnavailable(DomainError):
    def __init__(self) -> None:
        super().__init__("Too few servers have responded to decide whether a snapshot contains the object. Try again.")


def snapshot_objection(
    environ: Environ, names: tuple[str, str, str], info: ContainerInfo, headers: Mapping[str, str]
) -> str | None:
    """Returns a message if a snapshot contains a version, or an object from before versioning. Raises PinsUnavailable.

    names, info, headers: As in ObjectRemoval.
    """
    account, container, key = names
    bucket, states = visible_container(container), {state_of(headers)}
    if NULL_WRITTEN in headers:
        states.add(plain_state(headers[NULL_WRITTEN]))
    if bucket != container:  # This is the old form of a kept key's version, and the key may have a link.
        key, version_id = parse_version_name(key) or (key, "")
        states = {version_id, plain_state(headers.get(NULL_WRITTEN, version_id))}
    elif info.has_versions:
        # The upgrade may have turned a pinned version into the null entry, or the reverse.
        at = entry_id(key) or headers.get(NULL_WRITTEN) or timestamp_in(headers, WRITTEN).normal
        key, states = key_of(key), {at, plain_state(at), *(() if entry_id(key) else states)}
    # A key is pinned before it changes, so the pins are read last.
    shown = stored_headers(environ, account, bucket, key)
    current = shown[_SHOWN_ID] if info.has_versions and shown.get(_SHOWN_ID, NULL) != NULL else state_of(shown)
    pins = KeyPins.load(
        stored_headers(environ, account, snapshots_container(bucket), RESERVED + key).get("content-type", "")
    )
    for snapshot in catalog_of(info.sysmeta).snapshots:
        state = pins.state_in(snapshot.epoch)
        if (current if state in (None, UNDECIDED) else state) in states:
            return f"The snapshot {snapshot.name!r} contains this version. Delete the snapshot first."
    return None


def state_of(headers: Mapping[str, str]) -> str:
    """Returns the state of a key that has these stored headers, which are empty if it does not exist."""
    if VERSION_LINK not in headers:
        return plain_state(timestamp_in(headers, WRITTEN).normal) if headers else ABSENT
    found = parse_version_name(unquote(headers.get(LINK_TARGET, "")).partition("/")[2])
    return found[1] if found is not None else ABSENT


def stored_headers(environ: Environ, account: str, container: str, name: str) -> Mapping[str, str]:
    """Returns the headers of an object, even if it has expired, or {} if there is none. Raises PinsUnavailable."""
    found = environ[INFO].stored_object(environ, account, container, name)
    if not is_success(found.status) and found.status != HTTPStatus.NOT_FOUND:
        raise PinsUnavailable
    return found.headers if is_success(found.status) else {}


def snapshot_refusal(error: SnapshotRefused) -> Response:
    return response_for_error(_STATUSES.get(error.code, HTTPStatus.CONFLICT), error)


def dependence_refusal(info: ContainerInfo, code: str, change: str) -> Response | None:
    """Refuses a change of a bucket on which its snapshots or their schedule depend. `code` is the S3 error."""
    catalog = catalog_of(info.sysmeta)
    if catalog.snapshots:
        why = f"The bucket has the snapshot {catalog.snapshots[0].name!r}. Delete its snapshots before you {change}."
    elif catalog.schedule is not None:
        why = f"The bucket has a schedule for snapshots. Remove it before you {change}."
    else:
        return None
    return snapshot_refusal(SnapshotRefused(code, why))
