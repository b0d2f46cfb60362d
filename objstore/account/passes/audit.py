"""The account-auditor, which runs the shared audit pass (daemon/database_auditor.py) over account databases."""

from objstore.config.settings import reads
from objstore.daemon.context import DaemonContext
from objstore.daemon.database_auditor import AccountAuditorSettings, DatabaseAuditor
from objstore.db.account.broker import KIND
from objstore.inventory.auditor import auditor_of


@reads(AccountAuditorSettings)
def factory(surroundings: DaemonContext[AccountAuditorSettings]) -> DatabaseAuditor:
    return auditor_of(KIND, surroundings)
