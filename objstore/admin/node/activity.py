"""Connects a proxy worker's records to the audit log, to traces and to the access logs of buckets."""

import logging

from objstore.cluster.activity import node_records
from objstore.cluster.activity.node_records import NodeRecords
from objstore.http.wsgi.environ import WSGIApp
from objstore.http.wsgi.internal_client import InternalClient
from objstore.proxy.middleware.monitoring.activity.audit_targets import AuditShipper
from objstore.proxy.middleware.monitoring.activity.bucket_logs import BucketLogWriter
from objstore.proxy.middleware.monitoring.activity.feed import RequestFeed
from objstore.proxy.middleware.monitoring.activity.recorder import NodeRecorder
from objstore.runtime import green
from objstore.runtime.clock import SystemClock

STOP_S = 5.0
"""The time for each destination at a graceful stop, so that a hung one does not keep the process alive."""
_log = logging.getLogger("objstore.activity")


class ProxyActivity:
    """`app` is the proxy's whole pipeline."""

    def __init__(self, feed: RequestFeed, records: NodeRecords, app: WSGIApp) -> None:
        client = InternalClient(app, "objstore records")
        self._feed = feed
        self._records = records
        self._recorder = NodeRecorder(records)
        self._bucket_logs = BucketLogWriter(client, records.settings.bucket_log_interval_s)
        self._shipper = AuditShipper(records, client, SystemClock())
        self._stop = green.Future()

    def start(self, *, serves_targets: bool) -> None:
        """Subscribes to the feed. One worker of a node `serves_targets`."""
        node_records.begin(self._records)
        self._feed.subscribe(self._recorder.add, self._recorder.is_wanted)
        self._feed.subscribe(self._bucket_logs.add, lambda: False)
        if serves_targets:
            green.spawn(self._shipper.run, self._stop)

    def stop(self) -> None:
        """Passes on the records of the last requests."""
        self._stop.set()
        self._feed.flush()
        tasks = {"audit log": green.spawn(self._finish_audit_log), "bucket logs": green.spawn(self._bucket_logs.close)}
        until_s = green.monotonic() + STOP_S
        for name, task in tasks.items():
            try:
                with green.deadline(max(0.0, until_s - green.monotonic())):
                    task.join()
            except green.TimedOut:
                _log.error("destination=%r: the last records may be lost, because it did not respond", name)

    def _finish_audit_log(self) -> None:
        self._recorder.flush()
        for target in self._records.settings.audit_targets:
            self._shipper.ship(target)
