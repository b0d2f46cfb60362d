"""The container-auditor, which runs the shared audit pass (daemon/database_auditor.py) over container databases."""

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.database_auditor import ContainerAuditorSettings, DatabaseAuditor
from objstore.backend.inventory.auditor import auditor_of
from objstore.runtime.config.settings import reads
from objstore.storage.db.container.broker import KIND


@reads(ContainerAuditorSettings)
def factory(surroundings: DaemonContext[ContainerAuditorSettings]) -> DatabaseAuditor:
    return auditor_of(KIND, surroundings)
