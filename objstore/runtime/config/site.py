"""A cluster's pairing with a second site, which is one entry of the cluster's configuration (doc/formats/site.md).

Servers and daemons read the node's copy in DIR/etc/config.json, and notice a change without a reload.
"""

import json
import math
import os
import time
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path

SITE_ENTRY = "site.pairing"
SITE_PATH = "/.objstore-site"
"""The path of the messages between sites. No bucket can have this name."""
INVITING, JOINING, ACTIVE, PAUSED, STANDBY, LEAVING = "inviting", "joining", "active", "paused", "standby", "leaving"
CHECK_INTERVAL_S = 0.25


@dataclass(frozen=True, slots=True)
class SitePairing:
    """One site's view of the pair. Times are in seconds since 1970.

    role: One of the six roles above, or "" in a cluster without a second site.
    cluster, other_cluster: The IDs of both clusters. url, other_url: Their endpoints.
    authorities, own_authorities: The certificates that verify the other endpoint and this one, or "" for the system's.
    is_primary: This site was the first active one, to which a failback returns.
    epoch: The number of the latest switch that this site knows.
    active_epoch: The latest epoch in which this site was active, or 0.
    until_s: The end of an invitation, or of a standby's request that the active site pause.
    diverged_s: If set, either site may have objects from this time on that the other has never had.
    lost_s: The value of diverged_s when this site last became the standby.
    keys: By cluster ID, the keys from which other clusters derive access keys. They outlast the pairing.
    hurry_until_s: The end of a standby's request that both sites run their rounds without rest, before a switch.
    """

    role: str = ""
    id: str = ""
    secret: str = field(default="", repr=False)
    cluster: str = ""
    other_cluster: str = ""
    url: str = ""
    other_url: str = ""
    authorities: str = field(default="", repr=False)
    own_authorities: str = field(default="", repr=False)
    is_primary: bool = False
    epoch: int = 0
    active_epoch: int = 0
    until_s: float = 0.0
    diverged_s: float | None = None
    keys: Mapping[str, Mapping[str, str]] = field(default_factory=dict, repr=False)
    hurry_until_s: float = 0.0
    lost_s: float | None = None

    @property
    def is_paired(self) -> bool:
        return self.role in (ACTIVE, PAUSED, STANDBY)

    @property
    def refuses_writes(self) -> bool:
        return self.role in (JOINING, PAUSED, STANDBY)

    @property
    def shared_before_s(self) -> float:
        """The other site had all that this one accepted before this time when it began to accept changes itself."""
        if self.role != STANDBY:
            return 0.0
        return min((each for each in (self.diverged_s, self.lost_s) if each is not None), default=math.inf)

    @property
    def target(self) -> str:
        """The name of the other site among the targets of replication."""
        return f"site-{self.id}"

    def foreign_keys(self, purpose: str) -> list[bytes]:
        """purpose: "users" for default access keys, or "iam" for the IDs of IAM keys and roles."""
        return [bytes.fromhex(each[purpose]) for each in self.keys.values()]

    def dump(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def load(cls, text: str | None) -> SitePairing:
        return cls(**{name: value for name, value in json.loads(text or "{}").items() if name in cls.__slots__})


class SiteFile:
    """The pairing in a node's files. While the file is unreadable, the previous result stands."""

    def __init__(self, etc: Path) -> None:
        self._path = etc / "config.json"
        self._pairing = SitePairing()
        self._seen: tuple[int, int] | None = None
        self._next_check_s = 0.0

    def current(self) -> SitePairing:
        """Returns the same object for as long as the file is unchanged."""
        if (now_s := time.monotonic()) >= self._next_check_s:
            self._next_check_s = now_s + CHECK_INTERVAL_S
            try:
                status = os.stat(self._path)
                if (seen := (status.st_ino, status.st_mtime_ns)) != self._seen:
                    entry = json.loads(self._path.read_bytes())["config"]["entries"].get(SITE_ENTRY, {})
                    self._pairing, self._seen = SitePairing.load(entry.get("value")), seen
            except OSError, ValueError, KeyError:
                pass  # Most clusters have no such file, and the node's configuration reports a damaged one.
        return self._pairing
