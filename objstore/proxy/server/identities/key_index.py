"""The cluster's index of chosen access keys, which says in whose directory to look for a key.

    /.iam/<NUL>keys/<NUL>index        {"<account's name in ARNs>": {"<key ID>": <time of the claim>}}

The index grants nothing, because only a directory has secrets. An outdated copy is therefore harmless, and a worker
reads the index again only for a key that it cannot find. An account claims an ID here before it stores the key.
"""

import json
import random
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace

from objstore.proxy.authz.iam.service import AccessKeyTaken, DirectoryChangeRefused, IdentitiesUnavailable
from objstore.proxy.server.register import VALUE_BYTES_MAX, RegisterUnavailable, RegisterValue, SealedRegisters
from objstore.proxy.server.services import Services
from objstore.runtime import green
from objstore.runtime.concurrency.single_flight import FlightAborted, SingleFlight

CLAIM_S = 600
"""A claim holds for this long without a key in the directory. The change that made it has ended long before."""
_CLAIMS_MAX = 20_000
"""The limit for one account, which keeps it from filling the index."""
_NAME, _GENERATION = "index", "iam:keys"
_RETRY_S, _PAUSE_S = 0.25, 0.05
_Claims = dict[str, dict[str, int]]


@dataclass(frozen=True, slots=True)
class _Copy:
    owners: Mapping[str, str] = field(default_factory=dict)
    etag: str = ""
    read_s: float = float("-inf")
    stamp: int = -1


class ChosenKeyIndex:
    def __init__(self, services: Services, registers: SealedRegisters) -> None:
        self._services = services
        self._registers = registers
        self._copy = _Copy()
        self._failing_until_s = 0.0
        self._reads: SingleFlight[None] = SingleFlight()

    def last_owner(self, key_id: str) -> str | None:
        """Returns the account that had claimed an ID when the index was last read."""
        return self._copy.owners.get(key_id)

    def owner(self, key_id: str, age_s_max: float) -> str | None:
        """Returns the account that had claimed an ID at most age_s_max ago. Raises IdentitiesUnavailable."""
        now_s, stamp = self._services.clock.monotonic(), self._services.generations.current(_GENERATION)
        # A read that is already in flight may have begun too early. The one after it begins after this call did.
        for _ in range(2):
            if self._copy.stamp == stamp and self._copy.read_s > now_s - age_s_max:
                break
            if now_s < self._failing_until_s:
                raise _unavailable("the last read has failed")
            try:
                self._reads.run(_NAME, self._refresh)
            except FlightAborted:
                raise _unavailable("the read was interrupted") from None
        return self.last_owner(key_id)

    def claim(
        self, owner: str, key_ids: Collection[str], keys_of: Callable[[str], Collection[str]], give_up_s: float
    ) -> None:
        """Reserves IDs for an account, and drops its lapsed claims.

        keys_of: Returns the chosen IDs that an account's directory has now.
        Raises DirectoryChangeRefused and IdentitiesUnavailable.
        """
        try:
            while green.monotonic() < give_up_s:
                stored, now_s = self._registers.read(_NAME), int(self._services.clock.now().seconds)
                assert stored is not None
                data = _with_claims(_parsed(stored), owner, key_ids, keys_of, now_s)
                if not stored.etag:
                    self._registers.create_container()
                if self._registers.write(_NAME, data, stored.etag):
                    return
                green.sleep(random.uniform(0, _PAUSE_S))
        except RegisterUnavailable as error:
            raise _unavailable(str(error)) from None
        finally:
            self._services.generations.bump(_GENERATION)
        raise _unavailable("it is changed too often")

    def _refresh(self) -> None:
        clock, known = self._services.clock, self._copy
        read_s, stamp = clock.monotonic(), self._services.generations.current(_GENERATION)
        was_failing = self._failing_until_s > 0
        if was_failing:
            self._failing_until_s = float("inf")  # During an outage, only one request at a time waits for the servers.
        try:
            stored = self._registers.read(_NAME, known.etag)
        except BaseException as error:
            self._failing_until_s = clock.monotonic() + _RETRY_S
            if not isinstance(error, RegisterUnavailable):
                raise
            if not was_failing:
                self._services.logger.error("%s", _unavailable(str(error)))
            raise _unavailable(str(error)) from None
        self._failing_until_s = 0.0
        if stored is not None:
            known = _Copy({key_id: owner for owner, own in _parsed(stored).items() for key_id in own}, stored.etag)
        self._copy = replace(known, read_s=read_s, stamp=stamp)


def _parsed(stored: RegisterValue) -> _Claims:
    claims: _Claims = json.loads(stored.data or b"{}")
    return claims


def _with_claims(
    claims: _Claims, owner: str, key_ids: Collection[str], keys_of: Callable[[str], Collection[str]], now_s: int
) -> bytes:
    """Returns the index with further claims. Raises DirectoryChangeRefused."""
    claims.setdefault(owner, {})
    for account, own in claims.items():
        if account == owner or not own.keys().isdisjoint(key_ids):
            lapsed = {key_id for key_id, claimed_s in own.items() if claimed_s < now_s - CLAIM_S}
            for key_id in lapsed.difference(keys_of(account)) if lapsed else ():
                del own[key_id]
            if account != owner and (taken := own.keys() & key_ids):
                raise AccessKeyTaken(min(taken))
    claims[owner] |= dict.fromkeys(key_ids, now_s)
    data = json.dumps({account: own for account, own in claims.items() if own}, separators=(",", ":")).encode()
    if len(claims[owner]) > _CLAIMS_MAX or len(data) > VALUE_BYTES_MAX:
        why = f"An account can have {_CLAIMS_MAX} chosen access keys, and their index {VALUE_BYTES_MAX >> 20} MiB."
        raise DirectoryChangeRefused(why, is_too_large=True)
    return data


def _unavailable(why: str) -> IdentitiesUnavailable:
    return IdentitiesUnavailable(f"the index of chosen access keys is unavailable: {why}")
