"""The refusals that a caller has met, because it and a peer do not share the cluster key.

To the code that sent the request, such a peer looks like one that is down, which is often no failure. The log and the
count keep a refusal from going unnoticed: a daemon's pass fails if the count has risen (backend/daemon/runner.py).
"""

import logging
import math
from time import monotonic

from objstore.http.client.errors import AuthenticationFailed

LOG_EVERY_S = 60.0
_log = logging.getLogger("objstore.peers")


class PeerRefusals:
    def __init__(self) -> None:
        self.count = 0
        self._logged_s: dict[str, float] = {}

    def note(self, peer: str, reason: str) -> AuthenticationFailed:
        """Counts a refusal, and logs it at most once per LOG_EVERY_S and peer. Returns the error for it."""
        self.count += 1
        if monotonic() - self._logged_s.get(peer, -math.inf) >= LOG_EVERY_S:
            self._logged_s[peer] = monotonic()
            _log.error("peer=%s reason=%r: this server is not used", peer, reason)
        return AuthenticationFailed(f"{peer}: {reason}")
