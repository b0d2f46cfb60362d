"""The account server, a WSGI application over account databases. PasteDeploy loads it as egg:objstore#account."""

import logging
from functools import partial

from objstore.account.handlers import change, put, read, replicate
from objstore.account.service import AccountService
from objstore.account.settings import AccountServerSettings
from objstore.backend.dbserver.server import DatabaseServer
from objstore.backend.inventory.databases import database_check_handler
from objstore.core.wire import account_update
from objstore.core.wire.check import CHECK
from objstore.http.wsgi.dispatch import BackendApp, Handler
from objstore.replication.databases.read_repair import DatabaseRepairHandlers
from objstore.runtime.clock import Clock, SystemClock
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.config.settings import reads
from objstore.storage.db.account.broker import KIND

logger = logging.getLogger("objstore.account")


def make_app(settings: AccountServerSettings, cluster: Cluster, clock: Clock) -> BackendApp:
    service = AccountService(DatabaseServer.of(KIND, settings, cluster, clock, logger))
    handlers: dict[str, Handler] = {
        "DELETE": partial(change.delete, service),
        "GET": partial(read.get, service),
        "HEAD": partial(read.head, service),
        "POST": partial(change.post, service),
        "PUT": partial(put.put, service),
    }
    repair = DatabaseRepairHandlers.of(service.node)
    replicating = repair.replicating(partial(replicate.replicate, service))
    own: dict[str, Handler] = {
        account_update.MANY: partial(put.update, service),
        CHECK: database_check_handler(service.node),
    }
    return service.node.app(handlers, replicating, {**repair.handlers, **own}, repair.partitions.is_lost)


@reads(AccountServerSettings)
def app_factory(global_conf: dict[str, str], **local_conf: str) -> BackendApp:
    """Creates the application for PasteDeploy. Raises ConfigError."""
    settings = settings_for(AccountServerSettings, global_conf, local_conf)
    return make_app(settings, load_cluster(swift_dir_of(global_conf)), SystemClock())
