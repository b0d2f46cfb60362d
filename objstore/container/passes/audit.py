"""The container-auditor, which runs the shared audit pass (daemon/database_auditor.py) over container databases."""

from objstore.config.settings import reads
from objstore.daemon.context import DaemonContext
from objstore.daemon.database_auditor import ContainerAuditorSettings, DatabaseAuditor
from objstore.db.container.broker import KIND
from objstore.inventory.auditor import auditor_of


@reads(ContainerAuditorSettings)
def factory(surroundings: DaemonContext[ContainerAuditorSettings]) -> DatabaseAuditor:
    return auditor_of(KIND, surroundings)
