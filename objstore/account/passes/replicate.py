"""The account-replicator. Accounts add almost nothing to the shared replicator
(replication/databases/replicator.py)."""

from collections.abc import Sequence

from objstore.backend.daemon.context import DaemonContext
from objstore.replication.databases.factory import make_replicator
from objstore.replication.databases.replicator import DatabaseReplicator
from objstore.replication.databases.settings import AccountReplicatorSettings
from objstore.runtime.config.settings import reads
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.account.broker import KIND
from objstore.storage.db.database import Database
from objstore.storage.db.location import Location
from objstore.storage.db.replication.outbound import LocalState


class AccountReplicationHooks:
    """The replicator's hooks for account databases."""

    def prepare(self, database: Database, state: LocalState) -> Sequence[Location]:
        return ()

    def may_go(self, connection: Connection) -> bool:
        """Returns True, because an account reports to no other database before it is removed."""
        return True

    def after_exchange(self, database: Database) -> None:
        pass


@reads(AccountReplicatorSettings)
def factory(surroundings: DaemonContext[AccountReplicatorSettings]) -> DatabaseReplicator:
    return make_replicator(surroundings, KIND, lambda ring: AccountReplicationHooks())
