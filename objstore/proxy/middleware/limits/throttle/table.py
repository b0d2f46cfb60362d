"""The limits that a worker applies. They follow the node's copy of the cluster's configuration without a reload."""

import logging
import os
from collections.abc import Mapping
from typing import NamedTuple

from objstore.backend.daemon.pace import Pacer
from objstore.cluster.configuration.record import FILE_NAME, read_record
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.strict_json import BadFields
from objstore.core.rate_limits import LimitSubject, RateLimit, applied_limits
from objstore.runtime.shared_memory.pacing import SharedPacing

BURST_S = 1.0
"""An idle subject may use this many seconds of its rate at once."""
CHECK_INTERVAL_S = 0.25
_log = logging.getLogger("objstore.limits")


class Allowance(NamedTuple):
    """A limit with the state that all workers of the node share."""

    subject: LimitSubject
    limit: RateLimit
    requests: Pacer
    bandwidth: Pacer


Allowances = Mapping[tuple[str, str], Allowance]
"""The allowances by their subjects."""


def allowances_of(limits: Mapping[LimitSubject, RateLimit], shared: SharedPacing) -> Allowances:
    def pacer(subject: LimitSubject, unit: str, rate: int) -> Pacer:
        return Pacer(rate, BURST_S, shared.cell(f"{unit} {subject.entry_name}") if rate else None)

    return {
        each: Allowance(each, limit, pacer(each, "requests", limit.requests), pacer(each, "bytes", limit.bandwidth))
        for each, limit in limits.items()
    }


class LimitFile:
    """The limits in DIR/etc/config.json. While the file is unreadable, the previous ones stay in effect."""

    def __init__(self, directory: ClusterDirectory, shared: SharedPacing) -> None:
        self._directory = directory
        self._path = str(directory.etc / FILE_NAME)
        self._shared = shared
        self._seen: tuple[int, int, int] | None = None
        self._problem = ""
        self._allowances: Allowances = {}

    def current(self) -> Allowances:
        try:
            status = os.stat(self._path)
            seen = status.st_ino, status.st_mtime_ns, status.st_size
            if seen != self._seen:
                config = read_record(self._directory).config
                limits = applied_limits((name, entry.value) for name, entry in config.entries.items())
                self._allowances, self._seen, self._problem = allowances_of(limits, self._shared), seen, ""
        except FileNotFoundError:
            self._allowances, self._seen = {}, None
        except (BadFields, OSError) as error:
            if str(error) != self._problem:
                self._problem = str(error)
                _log.error("cannot read the rate limits, keeping the previous ones: %s", error)
        return self._allowances
