"""Derives the claims of bucket names from the containers, after a table of names has lost rows.

No container records whether it has claimed its name, so every one with a valid name gets a claim. If several accounts
have that name, a container with access settings precedes one without, and then the oldest comes first.
"""

from collections import defaultdict
from collections.abc import Iterator

from objstore.admin.check.context import CheckContext
from objstore.admin.check.listings import ListingState
from objstore.core.names import SYSTEM_ACCOUNT
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_update import ContainerUpdate
from objstore.proxy.authz.bucket_access import bucket_access
from objstore.proxy.s3.protocol.target import is_bucket_name, is_reserved
from objstore.proxy.server.filter_services import bucket_names

_CONTAINERS = "SELECT path FROM replicas WHERE path LIKE '%/%' UNION SELECT path FROM containers"
_SWIFT_ACLS = ("x-container-read", "x-container-write")


def is_table_of_names(path: str) -> bool:
    return path.startswith(f"{bucket_names.ACCOUNT}/")


def missing_claims(context: CheckContext, table: str) -> Iterator[ContainerUpdate]:
    """Yields a row for each name of this table whose containers have no claim."""
    owners = defaultdict[str, list[ListingState]](list)
    for (path,) in context.spool.rows(_CONTAINERS):
        name = path.partition("/")[2]
        is_bucket = not path.startswith(SYSTEM_ACCOUNT) and is_bucket_name(name) and not is_reserved(name)
        if is_bucket and bucket_names.table_of(name) == table and not context.scanned(path).is_deleted:
            owners[name].append(context.scanned(path))
    for name, some in owners.items():
        accounts = {each.path.partition("/")[0]: _rank(context, each) for each in some}
        claimed = {row.partition("/")[2] for row in context.listings.names_with_prefix(table, f"{name}/")}
        if claimed.isdisjoint(accounts):
            account = min(accounts, key=accounts.__getitem__)
            # With the time of the container's creation, the claim loses against any later release.
            yield bucket_names.claim_row(name, account, accounts[account][1])


def _rank(context: CheckContext, container: ListingState) -> tuple[bool, Timestamp]:
    """A container whose own database is lost may have had access settings."""
    if container.newest is None:
        return False, context.started
    has_access = bucket_access(container.sysmeta, container.path.partition("/")[2]) is not None
    is_private = not has_access and container.metadata.keys().isdisjoint(_SWIFT_ACLS)
    return is_private, Timestamp.parse(container.newest.put_timestamp)
