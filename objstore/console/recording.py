"""The records of the requests to the console's own API. The proxy records the requests that the console forwards."""

import time
import uuid

from objstore.cluster.activity.node_records import NodeRecords
from objstore.cluster.local.servers import ServerFile
from objstore.core.activity.record import CONSOLE, RequestRecord
from objstore.core.activity.redaction import redacted_target
from objstore.http.status import CLIENT_CLOSED_REQUEST, error_name
from objstore.http.wsgi.environ import RAW_TARGET, Environ, ExchangeOutcome, on_finish
from objstore.http.wsgi.request_notes import REQUEST_NOTES, RequestNotes
from objstore.proxy.middleware.monitoring.activity.recorder import NodeRecorder
from objstore.runtime.config.cluster import FILE_NAME, load_cluster
from objstore.runtime.disk import presence
from objstore.runtime.process import shutdown

_TEXT_MAX = 2048


def recorder_beside(proxy: ServerFile) -> NodeRecorder | None:
    """Returns a recorder for the proxy's node, or None if that has no swift.conf. Raises ConfigError."""
    if not presence.exists(proxy.swift_dir / FILE_NAME):
        return None
    settings = load_cluster(proxy.swift_dir).recording
    recorder = NodeRecorder(NodeRecords.beside(proxy.swift_dir, settings, proxy.settings.recon_cache_path))
    shutdown.register(recorder.flush)
    return recorder


def record_when_finished(recorder: NodeRecorder, environ: Environ, action: str) -> None:
    """Gives a request its notes, and records it after its response, unless a handler has cleared their action."""
    notes = environ[REQUEST_NOTES] = RequestNotes()
    notes.action = action
    begun = RequestRecord(
        time.time(),
        uuid.uuid4().hex,
        CONSOLE,
        action,
        client=environ.get("REMOTE_ADDR", ""),
        method=environ["REQUEST_METHOD"],
        path=redacted_target(environ.get(RAW_TARGET, ""))[:_TEXT_MAX],
        user_agent=environ.get("HTTP_USER_AGENT", "")[:256],
    )

    def finished(outcome: ExchangeOutcome) -> None:
        status = outcome.status if outcome.is_complete else int(CLIENT_CLOSED_REQUEST)
        record = begun._replace(
            user=notes.user,
            status=status,
            error=error_name(status),
            received_bytes=outcome.bytes_received,
            sent_bytes=outcome.bytes_sent,
            duration_s=outcome.elapsed_s,
            first_byte_s=outcome.first_byte_s,
            rule=notes.rule,
            detail=notes.detail[:_TEXT_MAX],
        )
        if notes.action or record.error:
            recorder.add([record])

    on_finish(environ, finished)
