"""The account-auditor, which runs the shared audit pass (backend/daemon/database_auditor.py) over account databases."""

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.database_auditor import AccountAuditorSettings, DatabaseAuditor
from objstore.backend.inventory.auditor import auditor_of
from objstore.runtime.config.settings import reads
from objstore.storage.db.account.broker import KIND


@reads(AccountAuditorSettings)
def factory(surroundings: DaemonContext[AccountAuditorSettings]) -> DatabaseAuditor:
    return auditor_of(KIND, surroundings)
