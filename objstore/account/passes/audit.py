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
    databases, verify_s = Databases(KIND, logger), surroundings.settings.verify_s
    return DatabaseAuditor(
        surroundings.name, databases, surroundings.devices, logger, verify_s=verify_s, clock=surroundings.clock
    )
