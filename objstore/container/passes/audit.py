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
    return DatabaseAuditor(surroundings.name, Databases(KIND, logger), surroundings.devices, logger)
