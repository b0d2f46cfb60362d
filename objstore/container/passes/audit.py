"""The container-auditor, which runs the shared audit pass (daemon/database_auditor.py) over container databases."""

from __future__ import annotations

import logging
from functools import partial

from objstore.config.settings import reads
from objstore.daemon.context import DaemonContext
from objstore.daemon.database_auditor import ContainerAuditorSettings, DatabaseAuditor
from objstore.daemon.database_formats import FormatUpkeep
from objstore.db.connection import IDLE_CONNECTIONS_PER_PASS
from objstore.db.container.broker import KIND
from objstore.db.database import Databases
from objstore.inventory.audits import has_peers
from objstore.inventory.formats import PeerConfirmation


@reads(ContainerAuditorSettings)
def factory(surroundings: DaemonContext[ContainerAuditorSettings]) -> DatabaseAuditor:
    logger = logging.getLogger(f"objstore.{surroundings.name}")
    cluster, verify_s = surroundings.cluster, surroundings.settings.verify_s
    databases = Databases(KIND, logger, idle_connections=IDLE_CONNECTIONS_PER_PASS, stored_format=cluster.stored_format)
    confirmation = PeerConfirmation.of(cluster, KIND.server)
    return DatabaseAuditor(
        surroundings.name,
        databases,
        surroundings.devices,
        logger,
        verify_s=verify_s,
        clock=surroundings.clock,
        formats=FormatUpkeep(confirmation),
        has_peers=partial(has_peers, confirmation.ring),
    )
