"""The times at which a daemon first found data that nothing refers to, and whose deletion nothing records.

Such an orphan is only deleted if it is found again after a waiting time. That leaves time for a replica to return, or
for an operator to restore a file. The loss of these times only delays the deletion.
"""

from dataclasses import dataclass, field

ORPHAN_WAIT_S = 7 * 86400.0
_FORGOTTEN_S = 90 * 86400.0
"""A time is dropped this long after its wait has ended, because another node has probably deleted the orphan."""
_ORPHANS_MAX = 100_000
"""Further orphans begin to wait when earlier ones have been deleted."""


@dataclass(slots=True)
class OrphanTimes:
    """first_s: The Unix time for each orphan's id."""

    wait_s: float = ORPHAN_WAIT_S
    first_s: dict[str, float] = field(default_factory=dict)

    @classmethod
    def from_json(cls, stored: object) -> OrphanTimes:
        """Takes an earlier result of current(), and ignores whatever is malformed."""
        items = stored.items() if isinstance(stored, dict) else ()
        return cls(first_s={orphan: at for orphan, at in items if isinstance(at, int | float)})

    def has_waited(self, orphan: str, now_s: float) -> bool:
        """Records that something is an orphan now. Returns whether it also was one at least `wait_s` ago."""
        first_s = self.first_s.get(orphan)
        if first_s is not None and self._is_recent(first_s, now_s):
            return now_s - first_s >= self.wait_s
        if first_s is not None or len(self.first_s) < _ORPHANS_MAX:
            self.first_s[orphan] = int(now_s)
        return not self.wait_s

    def forget(self, orphan: str) -> None:
        """Records that something is in use after all, or has been deleted."""
        self.first_s.pop(orphan, None)

    def current(self, now_s: float) -> dict[str, float]:
        """Drops the outdated times, and returns the others."""
        self.first_s = {orphan: at for orphan, at in self.first_s.items() if self._is_recent(at, now_s)}
        return dict(self.first_s)

    def _is_recent(self, first_s: float, now_s: float) -> bool:
        return 0 <= now_s - first_s < self.wait_s + _FORGOTTEN_S
