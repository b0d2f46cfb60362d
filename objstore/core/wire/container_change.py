"""PUT, POST and DELETE of a container, from a proxy or a daemon (>) to a container server (<).

    > X-Account-Host, …                            the update targets for the container's row (update_targets.py)
    > X-Backend-Storage-Policy-Index               PUT: the policy that the owner has requested
    > X-Backend-Storage-Policy-Default             PUT without that header: the policy for a new container; an
                                                     existing container keeps its own
    > X-Backend-No-Timestamp-Update: true          POST: change only the metadata
    > X-Container-Sysmeta-Objstore-Posted          with it: the timestamp of a client's POST, for Last-Modified

    < PUT: 201; 202 if it existed; 409 if it has another policy or was deleted later
    < POST: 204, 404
    < DELETE: 204, 404; 409 if it is not empty or has a later PUT
    < PUT, DELETE: also 404 if all account servers report that the account does not exist

Strong consistency adds:

    > X-Container-Sysmeta-Closed: yes              POST: a proxy is about to delete the container
                                                     (proxy/server/consistency/container_deletion.py); empty reopens it
    > X-Backend-Objstore-If-Empty: yes             with it: a container with objects stays open
    > X-Objstore-Closed-At                         DELETE: the timestamp with which its proxy has closed the container
    > X-Backend-Objstore-Final: yes                the timestamp follows all acknowledged changes and will not change
    > X-Account-Host, …                            also in a POST that restores a deleted container with objects

    < PUT: 202 after a later DELETE; DELETE: 204 after a later PUT. The later change was concurrent and follows this one
    < X-Objstore-Closed-At                         the timestamp of that item, if the container is closed after a POST
                                                     or was closed before a DELETE. A POST also gets X-Objstore-Latest
                                                     (consistency/times.py).
    < X-Objstore-Reopened: yes                     with 409: the container was reopened after a DELETE's Closed-At
    < PUT, DELETE: X-Objstore-Listed (update_targets.py), and no 404 for a missing account
"""

from collections.abc import Mapping

from objstore.core.http.headers import is_true, title
from objstore.core.timestamp import Timestamp
from objstore.core.wire.header_values import Header
from objstore.core.wire.request import of_policy

POLICY_DEFAULT = "x-backend-storage-policy-default"
_KEEPS_TIMESTAMP = "x-backend-no-timestamp-update"
OF_METADATA = (title(_KEEPS_TIMESTAMP), "true")
"""The header of a POST that must not revive a container that has been deleted in the meantime."""
POSTED = "x-container-sysmeta-objstore-posted"
_FINAL = "x-backend-objstore-final"
FINAL = (title(_FINAL), "yes")
CLOSED_ITEM = "X-Container-Sysmeta-Closed"
CLOSED, OPEN = (CLOSED_ITEM, "yes"), (CLOSED_ITEM, "")
IF_EMPTY = ("X-Backend-Objstore-If-Empty", "yes")
CLOSED_AT = "x-objstore-closed-at"
REOPENED = "x-objstore-reopened"
ABANDONED_S = 60.0
"""The time within which a proxy rolls back the object that it has stored in a deleted container. An object that remains
restores the container, unless the deletion is confirmed."""
_CONFIRMED_OFFSET = 1 << 63
_CONFIRMED_SUFFIX = f"_{_CONFIRMED_OFFSET:016x}"


def confirmed(deleted_at: Timestamp) -> Timestamp:
    """Returns the timestamp of the DELETE that confirms a deletion. No row revives the container afterwards.

    The mark is part of the timestamp, so that it is stored and replicated with the deletion.
    """
    return Timestamp(deleted_at.ticks, _CONFIRMED_OFFSET)


def is_confirmed(delete_timestamp: str) -> bool:
    return delete_timestamp.endswith(_CONFIRMED_SUFFIX)


def is_closed(headers: Mapping[str, str]) -> bool:
    """Returns whether a container server's response shows a closed container. Names must be spelled as stored."""
    return is_true(headers.get(CLOSED[0]))


def policy(wanted: int | None, default: int) -> tuple[str, str]:
    """Returns the policy header of a PUT. `wanted` is the owner's choice, or None for any policy."""
    return (title(POLICY_DEFAULT), str(default)) if wanted is None else of_policy(wanted)


def posted(timestamp: Timestamp) -> tuple[str, str]:
    return title(POSTED), timestamp.normal


def keeps_timestamp(header: Header) -> bool:
    return is_true(header(_KEEPS_TIMESTAMP))


def is_final(header: Header) -> bool:
    return is_true(header(_FINAL))
