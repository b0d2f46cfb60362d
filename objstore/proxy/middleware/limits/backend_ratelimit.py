"""The backend_ratelimit filter, which limits the requests per second to each drive, in total and per method.

The filter runs in the pipelines of storage servers and rejects excess requests immediately with 529. The proxy treats
529 as a busy replica and tries another one, so an overloaded drive serves some requests well instead of all requests
badly. Each worker counts separately. A drive that has been idle accepts a burst, up to a buffer.

While the server runs, the rates are reloaded from backend-ratelimit.conf next to swift.conf (section
[backend_ratelimit], with the same keys). Without that file, the filter's own section applies. See
doc/formats/servers.md.
"""

import logging
import os
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from objstore.http.status import TOO_MANY_BACKEND_REQUESTS
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import plain
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.errors import ConfigError, ConfigProblem, with_location
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.settings import Settings, decimal, reads, setting, text
from objstore.runtime.disk import presence
from objstore.runtime.green import monotonic

FILE_NAME = "backend-ratelimit.conf"
SECTION = "backend_ratelimit"
_METHODS = ("DELETE", "GET", "HEAD", "POST", "PUT", "REPLICATE", "UPDATE")
_SUFFIX = "requests_per_device_per_second"
_CLOCKS_MAX = 4096
"""The limit on tracked (drive, method) pairs. No node has enough drives to reach it."""
_log = logging.getLogger("objstore.backend-ratelimit")


@dataclass(frozen=True)
class BackendRatelimitSettings(Settings):
    """Requests beyond these rates are rejected with 529. Each worker counts separately, and 0 means no limit."""

    requests_per_device_per_second: float = setting(
        "0", decimal(0), "Maximum requests per second to a drive, of all methods."
    )
    delete_requests_per_device_per_second: float = setting(
        "0", decimal(0), "Maximum DELETE requests per second to a drive."
    )
    get_requests_per_device_per_second: float = setting("0", decimal(0), "Maximum GET requests per second to a drive.")
    head_requests_per_device_per_second: float = setting(
        "0", decimal(0), "Maximum HEAD requests per second to a drive."
    )
    post_requests_per_device_per_second: float = setting(
        "0", decimal(0), "Maximum POST requests per second to a drive."
    )
    put_requests_per_device_per_second: float = setting("0", decimal(0), "Maximum PUT requests per second to a drive.")
    replicate_requests_per_device_per_second: float = setting(
        "0", decimal(0), "Maximum REPLICATE requests per second to a drive."
    )
    update_requests_per_device_per_second: float = setting(
        "0", decimal(0), "Maximum UPDATE requests per second to a drive."
    )
    requests_per_device_rate_buffer: float = setting(
        "1", decimal(0), "The burst that an idle drive accepts, in seconds of its rate."
    )
    backend_ratelimit_conf_path: str = setting(
        "",
        text,
        f"A file with these rates, which is reloaded when it changes. If empty, {FILE_NAME} next to swift.conf is "
        "used.",
    )
    config_file_reload_interval: float = setting("60", decimal(0), "Seconds between checks of that file for changes.")

    def rates(self) -> dict[str, float]:
        """Returns the non-zero limits in requests per second, by method. The key '' is the limit for all methods."""
        named = {method: getattr(self, f"{method.lower()}_{_SUFFIX}") for method in _METHODS}
        return {method: rate for method, rate in {"": getattr(self, _SUFFIX), **named}.items() if rate}


class DriveRateLimiter:
    """A pure rate limiter that tracks, for each drive and method, the time at which the next request is allowed."""

    def __init__(self, rates: dict[str, float], buffer_s: float) -> None:
        self._rates = rates
        self._buffer_s = buffer_s
        self._due_s: dict[tuple[str, str], float] = {}

    def admits(self, device: str, method: str, now_s: float) -> bool:
        """Returns whether a request is within the limits, and counts it if so."""
        keys = [(device, name) for name in ("", method) if name in self._rates]
        if any(self._due_s.get(key, now_s) > now_s for key in keys):
            return False
        for key in keys:
            earliest_s = now_s - self._buffer_s
            self._due_s[key] = max(self._due_s.get(key, earliest_s), earliest_s) + 1 / self._rates[key[1]]
        if len(self._due_s) > _CLOCKS_MAX:
            self._due_s = {key: due_s for key, due_s in self._due_s.items() if due_s > now_s}
        return True


class BackendRatelimit:
    """The filter. `load` returns the current settings, and raises ConfigError or OSError."""

    def __init__(
        self,
        app: WSGIApp,
        settings: BackendRatelimitSettings,
        file: Path,
        load: Callable[[], BackendRatelimitSettings],
        now: Callable[[], float] = monotonic,
    ) -> None:
        self._app = app
        self._file = file
        self._load = load
        self._now = now
        self._interval_s = settings.config_file_reload_interval
        self._checked_s = now()
        self._seen: tuple[int, ...] | None = None
        self._refused: dict[str, int] = {}
        self._apply(settings)
        self._reload()

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        now_s = self._now()
        if now_s - self._checked_s >= self._interval_s:
            self._checked_s = now_s
            self._log_refusals()
            self._reload()
        if self._limits:
            device = _device_of(environ["PATH_INFO"])
            if device and not self._limiter.admits(device, environ["REQUEST_METHOD"], now_s):
                if device in self._refused or len(self._refused) < _CLOCKS_MAX:
                    self._refused[device] = self._refused.get(device, 0) + 1
                return plain(TOO_MANY_BACKEND_REQUESTS)(environ, start_response)
        return self._app(environ, start_response)

    def _apply(self, settings: BackendRatelimitSettings) -> None:
        rates = settings.rates()
        self._limits = bool(rates)
        self._limiter = DriveRateLimiter(rates, settings.requests_per_device_rate_buffer)

    def _reload(self) -> None:
        """Reloads the rates if the file has changed. If that fails, the current rates stay in effect."""
        seen = self._signature()
        if seen == self._seen:
            return
        self._seen = seen
        try:
            settings = self._load()
        except (ConfigError, OSError) as error:
            _log.error("file=%s: cannot load the file, keeping the previous rates: %s", self._file, error)
            return
        self._apply(settings)
        _log.info("file=%s rates=%s: rates loaded", self._file, settings.rates())

    def _signature(self) -> tuple[int, ...] | None:
        try:
            status = os.stat(self._file)
        except OSError:
            return None
        return status.st_mtime_ns, status.st_size, status.st_ino

    def _log_refusals(self) -> None:
        for device, count in self._refused.items():
            _log.warning("device=%r refused=%d within_s=%g: too many requests", device, count, self._interval_s)
        self._refused = {}


def _device_of(path: str) -> str:
    """Returns the drive in a path, or '' if it has no drive and partition, as in /healthcheck and /recon/load/."""
    parts = path.split("/", 3)
    return parts[1] if len(parts) > 2 and parts[2] and parts[1] != "recon" else ""


def load_rates(own: Mapping[str, str], file: Path) -> BackendRatelimitSettings:
    """Returns the settings of the filter's section (`own`), overridden by those in the file. Raises ConfigError."""
    pairs = dict(own)
    if presence.is_file(file):
        ini = read_ini(file)
        if SECTION not in ini.sections:
            raise ConfigError([ConfigProblem(str(file), SECTION, "", "", f"a section [{SECTION}]")])
        pairs |= ini.own_pairs(SECTION)
    settings, problems = BackendRatelimitSettings.from_pairs(pairs)
    if problems:
        raise ConfigError(with_location(problems, str(file), SECTION))
    return settings


@reads(BackendRatelimitSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], BackendRatelimit]:
    settings = settings_for(BackendRatelimitSettings, global_conf, local_conf)
    file = Path(settings.backend_ratelimit_conf_path or swift_dir_of(global_conf) / FILE_NAME)
    own = {key: value for key, value in {**global_conf, **local_conf}.items() if key in BackendRatelimitSettings.keys()}
    load_rates(own, file)  # Refuse to start with an invalid file.
    return lambda app: BackendRatelimit(app, settings, file, lambda: load_rates(own, file))
