"""The dependencies of the account server's handlers, which are created once per process."""

from dataclasses import dataclass

from objstore.backend.dbserver.server import DatabaseServer
from objstore.core.http import metadata_headers
from objstore.core.names import BackendPath
from objstore.core.timestamp import Timestamp
from objstore.http.wsgi.request import Request
from objstore.storage.db import metadata as meta
from objstore.storage.db.account.broker import AccountBroker

META_PREFIX = "x-account-meta-"
KEPT_PREFIXES = (META_PREFIX, "x-account-sysmeta-")


@dataclass(frozen=True, slots=True)
class AccountService:
    node: DatabaseServer

    def broker(self, path: BackendPath) -> AccountBroker:
        """Returns the broker of the account that a path names. Raises DeviceUnavailable."""
        assert path.account is not None
        return AccountBroker(self.node.database(path, path.account))

    def check_metadata(self, metadata: meta.Metadata) -> None:
        """Raises BadRequest if the metadata exceeds the limits of an account."""
        meta.check_limits(metadata, META_PREFIX, self.node.limits)


def metadata_of(request: Request, timestamp: Timestamp) -> meta.Metadata:
    """Returns the metadata that a request sets, with its timestamp. An empty value removes an item.

    Raises BadRequest.
    """
    return meta.with_timestamp(metadata_headers.stored(request.headers("x-account-"), KEPT_PREFIXES), timestamp)
