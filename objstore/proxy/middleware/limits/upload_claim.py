"""The claim of one upload on a quota, by which concurrent uploads count for each other on all nodes.

An upload claims its size, then reads the stored usage, and keeps the claim until its row counts. Any earlier upload is
therefore among the claims, in the usage, or briefly in both. An upload that only the claims of others keep out is not
refused, but waits for their outcome.

A claim expires, and a server that restarts forgets it. An upload therefore confirms its claim just before it is stored,
and claims again if necessary. Servers that have all just started admit none until such an upload has had time to count.
"""

import random
from collections.abc import Callable
from typing import NamedTuple

from objstore.core.names import ClientPath
from objstore.core.quota import HeldClaim, QuotaAllowance, QuotaUnavailable, QuotaUsage, SeenClaims
from objstore.core.uploads import BUCKET_FLAG, hidden_container
from objstore.core.wire.quota_claim import LIFE_S
from objstore.http.wsgi.environ import INFO, Environ, InfoService, WSGIApp
from objstore.proxy.adapter.quota_usage import freed_by_upload
from objstore.runtime import green

WAIT_S = 15.0
"""How long an upload waits for the claims of others. The object servers wait for its body meanwhile."""
_FIRST_PAUSE_S, _PAUSE_MAX_S = 0.01, 0.5
_UNCONFIRMED_S, _AFTER_START_S = 1.0, 3.0
"""A write begins within the first time after a server last had its claim. The second also covers the write itself."""
_CONFIRMATIONS = 3
_SHARD_REPORT_S = 3
"""The counts of a sharded container follow a write within this time."""
_TOO_SLOW = "The quota could not be checked in time. Try again."


class UploadLimits(NamedTuple):
    """The quotas of a container, or those of an account.

    name: The container under whose name the uploads that they count are claimed. It need not exist.
    remaining: Fetches what they still allow, as exactly as is needed to decide on this usage. Before the upload has a
    claim, it gets None for the claims. It raises Damaged or QuotaUnavailable.
    """

    name: str
    remaining: Callable[[QuotaUsage, SeenClaims | None], list[QuotaAllowance]]


class UploadClaim:
    """The caller must call release() after the write."""

    def __init__(self, app: WSGIApp, environ: Environ, path: ClientPath, limits: UploadLimits) -> None:
        self._app, self._environ, self._limits = app, environ, limits
        self._infos: InfoService = environ[INFO]
        self._account, self._container = path.account or "", path.container or ""
        self._held: HeldClaim | None = None
        self._size_bytes, self._claimed_s = 0, 0.0

    def take(self, size_bytes: int) -> list[QuotaAllowance]:
        """Claims room for one object, in place of an earlier claim, and returns the quotas that apply.

        Raises QuotaExceeded, QuotaUnavailable or Damaged.
        """
        give_up_s, pause_s = green.monotonic() + WAIT_S, _FIRST_PAUSE_S
        while (quotas := self._attempt(size_bytes)) is None:
            early_s = _AFTER_START_S - self._held.seen.age_s if self._held else 0.0
            self.release()
            if green.monotonic() >= give_up_s:
                raise QuotaUnavailable("Other uploads may use up the quota, and have not ended yet. Try again.")
            green.sleep(max(0.0, early_s) + random.uniform(0, pause_s))
            pause_s = min(2 * pause_s, _PAUSE_MAX_S)
        return quotas

    def confirm(self) -> None:
        """Makes sure that the claim still holds, for a write that is about to begin. Raises what take() does."""
        for _ in range(_CONFIRMATIONS):
            age_s = green.monotonic() - self._claimed_s
            if self._held is None or age_s < _UNCONFIRMED_S or (age_s < LIFE_S / 2 and self._held.is_live()):
                return
            self.take(self._size_bytes)
        raise QuotaUnavailable(_TOO_SLOW)

    def release(self, is_stored: bool = False) -> None:
        held, self._held = self._held, None
        if held is not None:
            held.release(self._lag_s() if is_stored else 0)

    def _lag_s(self) -> int:
        """Returns how long the counts of the container may lack a stored upload."""
        info = self._infos.container(self._environ, self._account, self._container)
        if info.sysmeta.get(BUCKET_FLAG) and not info.shard_generation:
            info = self._infos.container(self._environ, self._account, hidden_container(self._container))
        return _SHARD_REPORT_S if info.shard_generation else 0

    def _attempt(self, size_bytes: int) -> list[QuotaAllowance] | None:
        """Returns None if the upload fits only without the claims of others, or if the servers may have lost some."""
        self.release()
        self._size_bytes, self._claimed_s = size_bytes, green.monotonic()
        self._held = self._infos.claim_quota(self._environ, self._account, self._limits.name, size_bytes)
        if self._held.seen.age_s < _AFTER_START_S:
            return None
        own = QuotaUsage(size_bytes, 1)
        together = own + self._held.seen.others
        quotas = self._limits.remaining(together, self._held.seen)
        if green.monotonic() - self._claimed_s > LIFE_S / 2:  # The claim must outlast the write.
            raise QuotaUnavailable(_TOO_SLOW)
        if all(quota.takes(together) for quota in quotas):
            return quotas
        info = self._infos.container(self._environ, self._account, self._container)
        freed = freed_by_upload(self._app, self._environ, info)
        for quota in quotas:
            if not quota.after(freed).takes(own):
                raise quota.after(freed).exceeded_by(own)
        return quotas if all(quota.after(freed).takes(together) for quota in quotas) else None
