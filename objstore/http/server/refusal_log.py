"""Logs the callers that a server refuses, with a limit that keeps a network scan from filling the log."""

import logging
import math

from objstore.runtime.green import monotonic

LOG_EVERY_S = 60.0
_LOGGED_MAX = 1000
"""The most addresses that are logged per LOG_EVERY_S. It also bounds the memory."""


class RefusalLog:
    """The refusals of one server. `subject` names what it refuses, such as "connection"."""

    def __init__(self, logger: logging.Logger, subject: str) -> None:
        self._logger = logger
        self._subject = subject
        self._logged: set[str] = set()
        self._unlogged_count = 0
        self._period_s = -math.inf

    def note(self, address: str, reason: str) -> None:
        """Logs the first refusal of an address in each period, and counts the others."""
        if monotonic() - self._period_s >= LOG_EVERY_S:
            if self._unlogged_count:
                self._logger.warning(
                    "further %ss were refused and not logged count=%d", self._subject, self._unlogged_count
                )
            self._period_s, self._logged, self._unlogged_count = monotonic(), set(), 0
        if address in self._logged or len(self._logged) >= _LOGGED_MAX:
            self._unlogged_count += 1
            return
        self._logged.add(address)
        self._logger.warning("%s refused: %s address=%s", self._subject, reason, address)
