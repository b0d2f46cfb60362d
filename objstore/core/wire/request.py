"""The parts that all backend requests share.

    METHOD /device/partition/account[/container[/object]]     each name is percent-encoded
    X-Timestamp                                               the time of a change; the latest wins in any order
    X-Backend-Storage-Policy-Index                            the policy of an object or of its row; 0 if absent
    X-Backend-Use-Replication-Network: true                   the request comes from a daemon
    X-Backend-Allow-Reserved-Names: true                      names may contain NUL
    X-Trans-Id                                                the transaction ID, for the logs
    X-Backend-Objstore-Uses-Reserve: yes                      the write is part of a deletion, and may use the reserve

Every server returns 400 for an invalid path or timestamp, 412 for a path that is not UTF-8, and 405 for an unknown
method. It returns 507 if the drive is unmounted, full or failing, and the sender then skips that drive for a while. A
full drive adds `X-Backend-Objstore-Full: yes`, and is not skipped, because it serves reads and deletions. For an
unknown policy, an object server returns 503 and a container server 400. A 503 with
`X-Backend-Objstore-Damaged: yes` says that the drive has lost the requested data, and is no fault of the server.
"""

from objstore.core.http.headers import title

POLICY_INDEX = "x-backend-storage-policy-index"
TRANSACTION = "x-trans-id"
ALLOW_RESERVED = "x-backend-allow-reserved-names"
USES_RESERVE = "x-backend-objstore-uses-reserve"
DRIVE_FULL = "x-backend-objstore-full"
DAMAGED = "x-backend-objstore-damaged"
MAY_END_EARLY = "x-backend-objstore-may-end-early"
"""With this header, a filter accepts a short page of a listing from the proxy (NEXT_MARKER in core/undo.py)."""
_POLICY_INDEX = title(POLICY_INDEX)

RESERVED_TOO = (title(ALLOW_RESERVED), "true")
OF_A_DAEMON = (("X-Backend-Use-Replication-Network", "true"), RESERVED_TOO)
"""The headers of ordinary requests (GET, PUT, DELETE, …) that are not made on behalf of a client."""


def of_policy(index: int) -> tuple[str, str]:
    """Returns the header that names a storage policy."""
    return _POLICY_INDEX, str(index)
