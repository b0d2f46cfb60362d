"""The settings that every daemon accepts in its ini section, such as [object-updater]. Each daemon adds its own.

The names are Swift's. As for Swift's daemons, a key in the section overrides the same key in [DEFAULT]. PasteDeploy's
sections behave differently (runtime/config/inifile.py).
"""

from dataclasses import dataclass
from pathlib import Path

from objstore.backend.daemon.audit_record import DAY_S, VERIFY_DAYS
from objstore.runtime.config.priority import PrioritySettings
from objstore.runtime.config.settings import decimal, number, setting, text

RECON_DIRECTORY = "/var/cache/swift"
WORKERS_MAX = 1024
_VERIFY_DAYS_MAX = 100_000
WORKERS_DOC = (
    "Number of processes that share the drives, at most one per drive, when the daemon runs as its own command. "
    "Under `objstore up`, all daemons of a node share one process."
)


@dataclass(frozen=True, slots=True)
class Rate:
    """A daemon's rate limit.

    per_second: The allowed rate. 0 means no limit.
    of: The job counter that is limited (pass_.Counts). "" limits the number of jobs.
    """

    per_second: float = 0.0
    of: str = ""


LOW_CPU_SETTINGS = {"cpu_percent": "0.02"}
"""The value of OF_ONE_MACHINE for auditors, which would otherwise never pause on a node with much data.

AuditorSettings.is_strict() tells it from a value that an operator has chosen.
"""


@dataclass(frozen=True)
class DaemonSettings(PrioritySettings):
    """The base class of a daemon's settings. A subclass changes a default by redeclaring the field."""

    interval: float = setting("300", decimal(0), "Seconds from the start of one pass to the start of the next.")
    concurrency: int = setting("1", number(1, 1024), "Number of concurrent jobs, spread over the drives.")
    cpu_percent: float = setting(
        "0",
        decimal(0),
        "Percent of a core that the daemon may use, averaged over 15 minutes. 0 means no limit. Ignored with --once.",
        advanced=True,
    )
    recon_cache_path: str = setting(RECON_DIRECTORY, text, "Directory for the reports that objstore-recon shows.")

    @property
    def rate(self) -> Rate:
        """The daemon's rate limit. Daemons with a `..._per_second` setting override this."""
        return Rate()

    def is_strict(self, limit: str) -> bool:
        """Returns whether the setting with this name also delays the jobs that are due."""
        return True

    @property
    def worker_count(self) -> int:
        """The number of processes that share the drives when the daemon runs as its own command. Daemons with a setting
        for it override this."""
        return 1

    def concurrency_among(self, workers: int) -> int:
        """Returns the number of concurrent jobs in each of `workers` processes."""
        return self.concurrency

    @property
    def recon_directory(self) -> Path:
        return Path(self.recon_cache_path)


@dataclass(frozen=True)
class AuditorSettings(DaemonSettings):
    """The settings that all auditors share."""

    OF_ONE_MACHINE = LOW_CPU_SETTINGS

    cpu_percent: float = setting(
        "0",
        decimal(0),
        "Percent of a core that the auditor may use, averaged over 15 minutes. 0 means no limit. The 0.02 of a cluster "
        "on one machine yields to verify_days, and any other value is strict. Ignored with --once.",
        advanced=True,
    )
    verify_days: float = setting(
        str(VERIFY_DAYS),
        decimal(0),
        "Days within which all data is verified. The auditor exceeds the limits that you have not changed as far as "
        "that requires, and status reports older data. 0 turns both off.",
    )

    @property
    def verify_s(self) -> float:
        return min(self.verify_days, _VERIFY_DAYS_MAX) * DAY_S

    def is_strict(self, limit: str) -> bool:
        """Only a limit that an operator has changed takes precedence over verify_days."""
        given = LOW_CPU_SETTINGS.get(limit) or self.keys()[limit].metadata["default"]
        return not self.verify_days or bool(getattr(self, limit) != float(given))


def kind_of(daemon: str) -> str:
    """Returns a daemon's server type, such as "object" for object-updater. It determines the ini file and the recon
    file."""
    return daemon.partition("-")[0]
