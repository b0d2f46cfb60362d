"""Makes a proxy wake the drives before a client's request, and a storage server wake them for it (wire/wake.py)."""

from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from pathlib import Path

from objstore.backend.peers.waker import ROUND_EVERY_S, WAIT_MAX_S, DriveWaker
from objstore.core.wire import wake
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import Response
from objstore.runtime import green
from objstore.runtime.disk import wake_stamps
from objstore.runtime.disk.drive_health import DRIVES, quiet_for_s

_PROBED_EVERY_S = 30.0
"""A drive is not probed again within this time, however many processes ask."""
_POLL_S = 0.02
_READS = ("GET", "HEAD", "OPTIONS")
_MONITORING = ("/healthcheck", "/metrics", "/info", "/favicon.ico", "/robots.txt")
_MONITORING_PREFIXES = ("/health/", "/minio/health/", "/minio/v2/metrics/", "/minio/metrics/", "/auth/")


def waking_for_clients(app: WSGIApp, waker: DriveWaker) -> WSGIApp:
    """Wraps a proxy, so that a request takes no timestamp, lease or promise while a drive spins up."""
    monotonic = green.monotonic
    running: dict[int, Environ] = {}

    def keep_awake() -> None:
        """A slow upload needs its bucket's drives only at its end."""
        while True:
            green.sleep(ROUND_EVERY_S / 3)
            if any(each["REQUEST_METHOD"] not in _READS for each in running.values()):
                waker.keep_awake()

    def call(environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if monotonic() >= waker.due_s and needs_drives(environ):
            waker.wake()
        running[key := id(environ)] = environ
        try:
            return app(environ, start_response)
        finally:
            del running[key]

    green.spawn(keep_awake)
    return call


def needs_drives(environ: Environ) -> bool:
    """Returns False for the requests that monitoring repeats. A signed request with such a path names a key."""
    path, authorization = environ["PATH_INFO"], environ.get("HTTP_AUTHORIZATION", "")
    if environ["REQUEST_METHOD"] not in _READS:
        return True
    if path == "/minio/admin/v3/info":
        return False
    if authorization.startswith("AWS") or "signature=" in environ.get("QUERY_STRING", "").lower():
        return True
    if path == "/":
        return "text/html" in environ.get("HTTP_ACCEPT", "")  # A browser may want the index of a website.
    return path not in _MONITORING and not path.startswith(_MONITORING_PREFIXES)


class WakeHandler:
    """Wraps a storage server. Requests that arrive together share one attempt to wake its drives.

    root: As Devices.root spells it, because the breakers are found by their paths.
    names: Returns the names of the server's drives in `root`.
    """

    def __init__(self, app: WSGIApp, root: Path, names: Callable[[], Collection[str]], recon_cache: Path) -> None:
        self._app = app
        self._root = root.absolute()
        self._names = names
        self._recon_cache = recon_cache
        self._readers, self._writers = green.ThreadPool(1), green.ThreadPool(1)
        self._attempt: tuple[green.Future, float] | None = None

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if environ["REQUEST_METHOD"] != wake.METHOD:
            return self._app(environ, start_response)
        if self._attempt is None or self._attempt[0].is_set:
            self._attempt = green.Future(), green.monotonic() + WAIT_MAX_S
            green.spawn(self._wake, self._attempt[0])
        done, until_s = self._attempt
        with suppress(green.TimedOut):
            done.wait(wake.HOLD_S)
        is_waking = not done.is_set and green.monotonic() < until_s
        return Response(HTTPStatus.ACCEPTED if is_waking else HTTPStatus.NO_CONTENT)(environ, start_response)

    def _wake(self, done: green.Future) -> None:
        try:
            ages = self._readers.run(self._ages, self._names())
            drives = [drive for name in ages if (drive := DRIVES.find(f"{self._root}/{name}")) is not None]
            for drive in drives:
                if (age_s := ages[drive.name]) is None or age_s > _PROBED_EVERY_S:
                    drive.wake(age_s)
            if not self._writers.busy:
                self._writers.start(wake_stamps.touch, self._recon_cache, wake_stamps.ACTIVITY)
            while any(drive.is_waking for drive in drives):
                green.sleep(_POLL_S)
        finally:
            done.set()

    def _ages(self, names: Collection[str]) -> dict[str, float | None]:
        return {name: quiet_for_s(self._recon_cache, name) for name in names}
