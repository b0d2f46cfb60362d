"""The container-auditor, which runs the shared audit pass (daemon/database_auditor.py) over container databases."""

from __future__ import annotations

import logging

from objstore.config.settings import reads
from objstore.daemon.context import DaemonContext
from objstore.daemon.database_auditor import ContainerAuditorSettings, DatabaseAuditor
from objstore.db.container.broker import KIND
from objstore.db.database import Databases


@reads(ContainerAuditorSettings)
def factory(surroundings: DaemonContext[ContainerAuditorSettings]) -> DatabaseAuditor:
    logger = logging.getLogger(f"objstore.{surroundings.name}")
    databases, verify_s = Databases(KIND, logger), surroundings.settings.verify_s
    return DatabaseAuditor(
        surroundings.name, databases, surroundings.devices, logger, verify_s=verify_s, clock=surroundings.clock
    )
