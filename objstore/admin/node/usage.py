"""Connects a proxy worker with the usage ledger and the limits of its directory."""

from objstore.cluster.directory import ClusterDirectory
from objstore.http.wsgi.environ import WSGIApp
from objstore.proxy.middleware.limits.throttle.edge import Throttling
from objstore.proxy.middleware.limits.throttle.table import LimitFile
from objstore.proxy.middleware.monitoring import usage
from objstore.proxy.middleware.monitoring.activity.feed import RequestFeed
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.process import shutdown
from objstore.runtime.shared_memory import pacing
from objstore.storage.db.usage_ledger import UsageLedger, UsageRows
lazy from objstore.admin.reports.stored_buckets import cluster_buckets


def count_usage(directory: ClusterDirectory, feed: RequestFeed) -> None:
    """Starts counting, unless that is turned off. Call it before the pipeline is built. Raises ConfigError."""

    def stored() -> UsageRows:
        return cluster_buckets(directory).sizes

    if names_max := load_cluster(directory.etc).usage_names_max:
        meter = usage.begin(usage.UsageMeter(UsageLedger(directory.usage_ledger), names_max, stored))
        feed.subscribe(meter.count)
        shutdown.register(meter.save)


def with_limits(app: WSGIApp, directory: ClusterDirectory) -> WSGIApp:
    shared = pacing.create()
    return Throttling(app, LimitFile(directory, shared).current, shared).__call__
