"""The recon filter, which reports on a storage server's node, drives, rings and daemons at GET /recon/<what>[/<type>].

The responses are JSON with Swift's keys, so that swift-recon and other tools can read them. Daemon results come from
the recon cache (backend/daemon/recon.py). Everything else is collected on request, in a native thread, because a
failing drive can stall a stat(). An unknown path returns 404. See doc/formats/servers.md.
"""

import hashlib
import json
import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from objstore import __version__
from objstore.backend.daemon import recon
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import Response
from objstore.proxy.middleware.monitoring.recon_drives import ReconDrives
from objstore.runtime.clock import Clock, SystemClock
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.settings import Settings, boolean, reads, setting, text
from objstore.runtime.disk import presence
from objstore.runtime.green import ThreadPool
from objstore.runtime.host import procfs

_THREADS = 4
"""Further concurrent requests wait, so that a stalled drive cannot exhaust the threads of the process."""
_DATABASE_REPLICATION = ("replication_time", "replication_stats", "replication_last")

ReconReport = Callable[[], object]


@dataclass(frozen=True)
class ReconSettings(Settings):
    """Serves GET /recon/… on a storage server, for monitoring tools."""

    recon_cache_path: str = setting("/var/cache/swift", text, "The directory in which daemons record their results.")
    devices: str = setting(
        "/srv/node", text, "The directory under which the drives are mounted, one subdirectory each."
    )
    mount_check: bool = setting("yes", boolean, "Report a drive as unmounted if it is not a mount point.")


class ReconReports:
    """All reports, by their path below /recon/. Each report blocks briefly and may raise OSError."""

    def __init__(self, settings: ReconSettings, swift_dir: Path, clock: Clock) -> None:
        self._cache = Path(settings.recon_cache_path)
        self._devices = Path(settings.devices)
        self._drives = ReconDrives(self._devices, settings.mount_check)
        self._swift_dir = swift_dir
        self._clock = clock
        self.by_path: dict[str, ReconReport] = {**self._node_reports(), **self._daemon_reports()}

    def _node_reports(self) -> dict[str, ReconReport]:
        return {
            "version": lambda: {"version": __version__},
            "time": lambda: self._clock.now().seconds,
            "mem": procfs.memory,
            "load": procfs.load,
            "sockstat": procfs.sockets,
            "mounted": lambda: [{"device": device, "path": path} for device, path in procfs.mounts()],
            "devices": lambda: {str(self._devices): self._drives.names()},
            "unmounted": self._drives.unmounted,
            "diskusage": self._drives.usage,
            "quarantined": self._drives.quarantined,
            "damaged": self._drives.damaged,
            "ringmd5": lambda: _digests(presence.matching(self._swift_dir, "*.ring.gz")),
            "swiftconfmd5": lambda: _digests([self._swift_dir / "swift.conf"]),
        }

    def _daemon_reports(self) -> dict[str, ReconReport]:
        object_replication = (*_DATABASE_REPLICATION, "object_replication_time", "object_replication_last")
        found = {
            "async": self._cached("object", "async_pending", "async_pending_last"),
            "replication": self._cached("object", *object_replication),
            "replication/object": self._cached("object", *object_replication),
            "reconstruction/object": self._cached("object", "object_reconstruction_last", "object_reconstruction_time"),
            "updater/object": self._cached(
                "object", "object_updater_sweep", "object_updater_stats", "object_updater_last"
            ),
            "updater/container": self._cached("container", "container_updater_sweep"),
            "auditor/object": self._cached("object", "object_auditor_stats_ALL", "object_auditor_stats_ZBF"),
            "expirer/object": self._cached("object", "object_expiration_pass", "expired_last_pass"),
            "sharding": self._cached("container", "sharding_stats", "sharding_time", "sharding_last"),
            "relinker": self._cached("relinker", "devices", "workers"),
            "driveaudit": self._cached("drive", "drive_audit_errors"),
        }
        for kind in ("account", "container", "object"):
            found[f"replicated/{kind}"] = self._cached(kind, recon.REPLICATED_UNTIL, recon.HORIZON_SURVEY)
        for kind in ("account", "container"):
            found[f"replication/{kind}"] = self._cached(kind, *_DATABASE_REPLICATION)
            found[f"auditor/{kind}"] = self._cached(
                kind,
                f"{kind}_audits_passed",
                f"{kind}_auditor_pass_completed",
                f"{kind}_audits_since",
                f"{kind}_audits_failed",
            )
        return found

    def _cached(self, kind: str, *keys: str) -> ReconReport:
        return partial(self._from_cache, recon.recon_file(self._cache, kind), keys)

    @staticmethod
    def _from_cache(file: Path, keys: tuple[str, ...]) -> dict[str, object]:
        known = recon.read(file)
        return {key: known.get(key) for key in keys}


class Recon:
    def __init__(self, app: WSGIApp, reports: ReconReports, logger: logging.Logger) -> None:
        self._app = app
        self._reports = reports.by_path
        self._logger = logger
        self._threads: ThreadPool | None = None

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        path: str = environ["PATH_INFO"]
        if not path.startswith("/recon/") and path != "/recon":
            return self._app(environ, start_response)
        return self._respond(path)(environ, start_response)

    def _respond(self, path: str) -> Response:
        report = self._reports.get(path.removeprefix("/recon").strip("/"))
        if report is None:
            return _text(HTTPStatus.NOT_FOUND, f"Invalid path: {path}")
        if self._threads is None:  # The pool is created late, because threads do not survive the fork.
            self._threads = ThreadPool(_THREADS)
        try:
            found = self._threads.run(report)
        except (OSError, ValueError) as error:
            self._logger.error("path=%r reason=%r: cannot produce the recon report", path, str(error))
            return _text(HTTPStatus.INTERNAL_SERVER_ERROR, "Internal server error.")
        return Response(HTTPStatus.OK, {"content-type": "application/json"}, json.dumps(found).encode())


def _text(status: int, message: str) -> Response:
    return Response(status, {"content-type": "text/plain"}, message.encode("latin-1", "replace"))


def _digests(files: Iterable[Path]) -> dict[str, str]:
    """Returns the MD5 of each file. Missing files are omitted."""
    found = {}
    for file in files:
        try:
            found[str(file)] = hashlib.md5(file.read_bytes(), usedforsecurity=False).hexdigest()
        except FileNotFoundError:
            continue
    return found


@reads(ReconSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Recon]:
    settings = settings_for(ReconSettings, global_conf, local_conf)
    reports = ReconReports(settings, swift_dir_of(global_conf), SystemClock())
    return lambda app: Recon(app, reports, logging.getLogger("recon"))
