"""Assembles the auditor of one kind of database (daemon/database_auditor.py) with the parts that ask its peers."""

import logging
from functools import partial

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.database_auditor import AccountAuditorSettings, ContainerAuditorSettings, DatabaseAuditor
from objstore.backend.daemon.database_formats import ChecksumUpkeep
from objstore.backend.inventory.audits import has_peers
from objstore.backend.inventory.formats import PeerConfirmation
from objstore.http.client.peer_identity import current_identity
from objstore.storage.db.connection import IDLE_CONNECTIONS_PER_PASS
from objstore.storage.db.database import Databases
from objstore.storage.db.kind import DatabaseKind


def auditor_of(
    kind: DatabaseKind, context: DaemonContext[AccountAuditorSettings] | DaemonContext[ContainerAuditorSettings]
) -> DatabaseAuditor:
    logger = logging.getLogger(f"objstore.{context.name}")
    cluster = context.cluster
    confirmation = PeerConfirmation.of(cluster, kind.server, current_identity())
    return DatabaseAuditor(
        context.name,
        Databases(kind, logger, idle_connections=IDLE_CONNECTIONS_PER_PASS),
        context.devices,
        logger,
        verify_s=context.settings.verify_s,
        clock=context.clock,
        checksums=ChecksumUpkeep(confirmation),
        has_peers=partial(has_peers, confirmation.ring),
    )
