"""The rules by which a site changes its role when it learns the other's. This module is pure.

Only a command makes a standby active, in a new epoch. Everything else follows from what the sites tell each other.
"""

from typing import Any, NamedTuple

from objstore.runtime.config.site import ACTIVE, PAUSED, STANDBY, SitePairing


class SiteRole(NamedTuple):
    """What a site tells the other about its SitePairing. wants_pause: A planned switch is waiting."""

    role: str
    epoch: int
    diverged_s: float | None
    wants_pause: bool

    @classmethod
    def of(cls, pairing: SitePairing, now_s: float) -> SiteRole:
        return cls(pairing.role, pairing.epoch, pairing.diverged_s, pairing.role == STANDBY and now_s < pairing.until_s)


def is_superseded(own: SitePairing, other: SiteRole) -> bool:
    """Returns whether the other site became active later. If both did so in one epoch, the primary wins."""
    return other.role in (ACTIVE, PAUSED) and (other.epoch, not own.is_primary) > (own.epoch, own.is_primary)


def role_changes(own: SitePairing, other: SiteRole, other_received_s: float | None) -> dict[str, Any]:
    """Returns the fields of the pairing that must change."""
    changes: dict[str, Any] = {"epoch": max(own.epoch, other.epoch)}
    if own.role != STANDBY and is_superseded(own, other):
        is_planned = own.role == PAUSED and other.diverged_s is None
        lost_from_s = (other_received_s or 0.0) if other.diverged_s is None else other.diverged_s
        lost_s = None if is_planned else lost_from_s
        changes |= {"role": STANDBY, "until_s": 0.0, "diverged_s": lost_s, "lost_s": lost_s}
    elif own.role != STANDBY and other.role == STANDBY:
        changes["role"] = PAUSED if other.wants_pause else ACTIVE
        if other.epoch == own.epoch and other.diverged_s is None:
            changes["diverged_s"] = None
    return {name: value for name, value in changes.items() if getattr(own, name) != value}
