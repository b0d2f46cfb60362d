"""The wait of a planned switch, at the standby: first while the active site serves clients, and then while it pauses.

The pause lasts until the standby has everything. It is requested only after the standby has shown that it can catch up
within seconds, so a switch that cannot succeed refuses no write.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import NamedTuple

from objstore.admin.site import channel
from objstore.admin.site.channel import SiteUnreachable
from objstore.admin.site.store import SiteError, SiteReport, SiteStore, change_pairing, read_pairing
from objstore.runtime.config.site import PAUSED, STANDBY, SitePairing
from objstore.runtime.config.site_roles import SiteRole

CATCH_UP_S = 10.0
"""The default for the time in which the standby must get what was acknowledged before the command."""
_POLL_S, _SPARE_S = 0.2, 30.0
"""A request outlasts the command's own deadline, so the other site does not resume during the switch."""
_PROBLEMS_SHOWN = 3
TIMEOUT_ADVICE = "repeat the command later, or allow more time with --timeout"


class _Contact(NamedTuple):
    role: SiteRole
    report: SiteReport
    now_s: float

    @property
    def quiet_s(self) -> float | None:
        """The time since which the other site has acknowledged no write, or None if it is serving clients."""
        return self.report.quiet_s if self.role.role in (PAUSED, STANDBY) else None


class Handover:
    """The methods block, and raise SiteError."""

    def __init__(self, store: SiteStore, pairing: SitePairing, author: str) -> None:
        self._store, self._pairing, self._author = store, pairing, author
        self._problem = ""

    def drained_epoch(self, catch_up_s: float, pause_s: float) -> int:
        """Makes the other site pause, and returns its epoch when all that it has acknowledged is here."""
        first = self._contact()
        if first.role.role != STANDBY:
            self._catch_up(first.now_s, catch_up_s)
        with self._requesting("until_s", pause_s):
            for other, received_s in self._polls(pause_s, first.now_s):
                if other.quiet_s is not None and received_s > other.quiet_s:
                    return other.role.epoch
            raise SiteError(f"the other site has not handed over within {pause_s:g} s ({self._problem})")

    def _catch_up(self, began_s: float, limit_s: float) -> None:
        """Returns when this site has what the other acknowledged before `began_s`."""
        if self._store.report(self._pairing).received_s is None:
            raise SiteError("the first copy is not complete, as objstore site status shows")
        with self._requesting("hurry_until_s", limit_s):
            if not any(received_s > began_s for _, received_s in self._polls(limit_s, began_s)):
                raise SiteError(f"this site has not caught up within {limit_s:g} s ({self._problem}); {TIMEOUT_ADVICE}")

    def _polls(self, limit_s: float, began_s: float) -> Iterator[tuple[_Contact, float]]:
        """Yields the other site's state and this one's recovery point, for as long as the limit can be met."""
        give_up_s = time.monotonic() + limit_s
        while time.monotonic() < give_up_s:
            try:
                other = self._contact()
            except SiteUnreachable as error:
                self._problem = str(error)
            else:
                ours, theirs = self._store.report(self._pairing), other.report
                yield other, ours.received_s or 0.0
                problems = [*ours.problems, *theirs.problems, *theirs.behind][:_PROBLEMS_SHOWN]
                self._problem = "; ".join(problems) or "the other site is still sending"
                if theirs.measured_s > began_s and theirs.backlog_s > limit_s:
                    needs = f"needs up to {theirs.backlog_s:.0f} s to send the rest"
                    raise SiteError(f"at its bandwidth limit, the other site {needs}; {TIMEOUT_ADVICE}")
            time.sleep(_POLL_S)

    def _contact(self) -> _Contact:
        reply = channel.call(self._pairing, {"do": "hello"})
        report = SiteReport.parse(reply["report"], self._pairing.id)
        return _Contact(SiteRole(*reply["role"]), report, reply.get("now_s", time.time()))  # 0.4 sends no time.

    @contextmanager
    def _requesting(self, field: str, duration_s: float) -> Iterator[None]:
        """Sets a time in the pairing, which both followers act on. A failure withdraws the request."""
        self._set(field, time.time() + duration_s + _SPARE_S)
        try:
            yield
        except BaseException:
            with suppress(SiteError):
                self._set(field, 0.0)
            raise

    def _set(self, field: str, until_s: float) -> None:
        directory = self._store.directory
        with suppress(SiteError):  # The follower may change another field at the same moment.
            change_pairing(directory, read_pairing(directory), self._author, **{field: until_s})
            return
        change_pairing(directory, read_pairing(directory), self._author, **{field: until_s})
