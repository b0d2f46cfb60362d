"""The account-auditor, which runs the shared audit pass (daemon/database_auditor.py) over account databases."""

from __future__ import annotations

import logging

from objstore.config.settings import reads
from objstore.daemon.context import DaemonContext
from objstore.daemon.database_auditor import AccountAuditorSettings, DatabaseAuditor
from objstore.db.account.broker import KIND
from objstore.db.database import Databases


@reads(AccountAuditorSettings)
def factory(surroundings: DaemonContext[AccountAuditorSettings]) -> DatabaseAuditor:
    logger = logging.getLogger(f"objstore.{surroundings.name}")
    return DatabaseAuditor(surroundings.name, Databases(KIND, logger), surroundings.devices, logger)
