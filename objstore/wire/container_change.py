"""PUT, POST and DELETE of a container: from a proxy or a daemon (>) to a container server (<).

    > X-Account-Host, …                            where the container's row is to be sent (update_targets.py)
    > X-Backend-Storage-Policy-Index               PUT: the policy that its owner wants
    > X-Backend-Storage-Policy-Default             PUT, without the other: what a new container gets; one that is there
                                                     keeps its own
    > X-Backend-No-Timestamp-Update: true          POST: changes metadata alone
    > X-Container-Sysmeta-Objstore-Posted          beside it: the timestamp of a client's POST, for Last-Modified
    < PUT: 201; 202: it was there; 409: it has another policy, or was deleted later
    < POST: 204, 404
    < DELETE: 204, 404; 409: it is not empty, or was put later
    < PUT, DELETE: 404, too, where all account servers say that there is no such account

    > X-Container-Sysmeta-Closed: yes              POST: somebody is about to delete it (proxy/container_deletion.py);
                                                     empty: not any more

    > X-Backend-Objstore-Final: yes                its date is after all that was acknowledged, and stays
    < PUT: 202 where it was deleted later, DELETE: 204 where it was put later. Those came at the same time, and after it
    < PUT, DELETE: X-Objstore-Listed (update_targets.py), and no 404 for want of an account

A row or a shard range makes the container that it is for in an account of the system's own, and with

    > X-Backend-Auto-Create: true
"""

from __future__ import annotations

from collections.abc import Mapping

from objstore.core.headers import is_true, title
from objstore.core.timestamp import Timestamp
from objstore.wire.header_values import Header
from objstore.wire.request import of_policy

POLICY_DEFAULT = "x-backend-storage-policy-default"
_KEEPS_TIMESTAMP = "x-backend-no-timestamp-update"
OF_METADATA = (title(_KEEPS_TIMESTAMP), "true")
"""The header of a POST that makes no container which was deleted meanwhile."""
POSTED = "x-container-sysmeta-objstore-posted"
_FINAL = "x-backend-objstore-final"
FINAL = (title(_FINAL), "yes")
CLOSED, OPEN = ("X-Container-Sysmeta-Closed", "yes"), ("X-Container-Sysmeta-Closed", "")
ABANDONED_S = 60.0
"""What has not been taken back from a deleted container within this time stays, and so does the container."""


def is_closed(headers: Mapping[str, str]) -> bool:
    """headers: of a container server's answer, where metadata is named as it is stored."""
    return is_true(headers.get(CLOSED[0]))


def policy(wanted: int | None, default: int) -> tuple[str, str]:
    """The header of a PUT. wanted: by the owner; None: any."""
    return (title(POLICY_DEFAULT), str(default)) if wanted is None else of_policy(wanted)


def posted(timestamp: Timestamp) -> tuple[str, str]:
    return title(POSTED), timestamp.normal


def keeps_timestamp(header: Header) -> bool:
    return is_true(header(_KEEPS_TIMESTAMP))


def is_final(header: Header) -> bool:
    return is_true(header(_FINAL))


def may_create(header: Header) -> bool:
    return is_true(header("x-backend-auto-create"))
