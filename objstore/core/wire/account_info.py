"""The state of an account: the headers of an account server's response to HEAD and GET of an existing account.

    X-Account-Container-Count, X-Account-Object-Count, X-Account-Bytes-Used
    X-Account-Storage-Policy-<name>-Container-Count, …      the same for each policy, whose name is in lower case
    X-Timestamp, X-Put-Timestamp                            the creation of the database, and the last PUT
    X-Account-Meta-…, X-Account-Sysmeta-…                   the stored metadata

A request with X-Backend-Objstore-For-Clients: yes gets usage in which hidden containers are part of the container that
they belong to (storage/db/account/hidden_containers.py).

A plain 404 means that this server has no record of the account. A 404 with X-Account-Status: Deleted means that the
account was deleted, and clients get 410. The distinction matters, because a wrong 404 makes updaters quarantine
containers. The same header accompanies the 403 for a PUT of a deleted account, and the 204 for an account's DELETE.
"""

from collections.abc import Mapping

from objstore.core.http.headers import is_true, title
from objstore.core.info import AccountInfo
from objstore.core.names import wsgi_of
from objstore.core.wire.header_values import Header, count, headers_with_prefix
from objstore.core.wire.incomplete import LACKS_ROWS
from objstore.core.wire.request import DAMAGED

STATUS = "x-account-status"
DELETED: Mapping[str, str] = {STATUS: "Deleted"}
_FOR_CLIENTS = "x-backend-objstore-for-clients"
FOR_CLIENTS = (title(_FOR_CLIENTS), "yes")
_PREFIX, _OF_POLICY = "x-account", "x-account-storage-policy-"


def is_deleted(headers: Mapping[str, str]) -> bool:
    return headers.get(STATUS, "").lower() == "deleted"


def is_for_clients(header: Header) -> bool:
    return is_true(header(_FOR_CLIENTS))


def usage(containers: int, objects: int, bytes_used: int, policy_name: str | None = None) -> dict[str, str]:
    """Returns the usage headers of an account, or of its containers with one policy."""
    prefix = _PREFIX if policy_name is None else wsgi_of(f"{_OF_POLICY}{policy_name.lower()}")
    return {
        f"{prefix}-container-count": str(containers),
        f"{prefix}-object-count": str(objects),
        f"{prefix}-bytes-used": str(bytes_used),
    }


def decode(status: int, headers: Mapping[str, str]) -> AccountInfo:
    return AccountInfo(
        status=status,
        container_count=count(headers, "x-account-container-count"),
        object_count=count(headers, "x-account-object-count"),
        bytes_used=count(headers, "x-account-bytes-used"),
        meta=headers_with_prefix(headers, "x-account-meta-"),
        sysmeta=headers_with_prefix(headers, "x-account-sysmeta-"),
        policy_usage={name: count(headers, f"{_OF_POLICY}{name}") for name in headers_with_prefix(headers, _OF_POLICY)},
        is_damaged=DAMAGED in headers,
        lacks_rows=LACKS_ROWS in headers,
    )
