"""The proxy's implementation of ReplicationTargetService. All targets are in one register (proxy/server/register.py).

/.replication/<NUL>targets/<NUL>all
"""

import hmac
import random
from collections.abc import Callable, Mapping

from objstore.core.bucket_replication.targets import ReplicationTarget, dump_targets, load_targets
from objstore.http.wsgi.environ import WSGIApp
from objstore.http.wsgi.replication_targets import TargetsUnavailable
from objstore.proxy.server.register import VALUE_BYTES_MAX, RegisterUnavailable, SealedRegisters
from objstore.proxy.server.services import Services
from objstore.runtime import green

_NAME = "all"
_CHANGE_S, _PAUSE_S = 30.0, 0.05


class StoredReplicationTargets:
    """There is one instance per worker. `proxy` is the bare proxy application."""

    def __init__(self, services: Services, proxy: WSGIApp) -> None:
        secrets, prefix = services.cluster.secrets, services.cluster.limits.auto_create_account_prefix
        key = hmac.digest(secrets.prefix + b"\0" + secrets.suffix, b"objstore replication targets", "sha256")
        self._registers = SealedRegisters(proxy, [key], f"{prefix}replication", "targets", "REPL")
        self._clock = services.clock
        self._known: tuple[float, str, Mapping[str, ReplicationTarget]] = (float("-inf"), "", {})
        """The time at which the last read began, and the ETag and the targets that it found."""

    def all(self, age_s_max: float = 0.0) -> Mapping[str, ReplicationTarget]:
        now_s, (read_s, etag, targets) = self._clock.monotonic(), self._known
        if read_s <= now_s - age_s_max:
            try:
                if (stored := self._registers.read(_NAME, etag)) is not None:
                    etag, targets = stored.etag, load_targets(stored.data)
            except (RegisterUnavailable, ValueError) as error:
                raise TargetsUnavailable(f"cannot read the targets of replication: {error}") from None
            self._known = now_s, etag, targets
        return targets

    def change[T](self, apply: Callable[[dict[str, ReplicationTarget]], T]) -> T:
        give_up_s = green.monotonic() + _CHANGE_S
        try:
            while green.monotonic() < give_up_s:
                targets, etag = self._for_change()
                before = dict(targets)
                result = apply(targets)
                if targets == before or self._write(dump_targets(targets), etag):
                    return result
                green.sleep(random.uniform(0, _PAUSE_S))
            raise RegisterUnavailable("they are changed too often")
        except RegisterUnavailable as error:
            raise TargetsUnavailable(f"cannot change the targets of replication: {error}") from None
        finally:
            self._known = (float("-inf"), *self._known[1:])

    def _for_change(self) -> tuple[dict[str, ReplicationTarget], str]:
        stored = self._registers.read(_NAME)
        assert stored is not None
        try:
            return load_targets(stored.data), stored.etag
        except ValueError as error:
            raise RegisterUnavailable(str(error)) from None

    def _write(self, data: bytes, etag: str) -> bool:
        if len(data) > VALUE_BYTES_MAX:
            raise RegisterUnavailable(f"they would exceed {VALUE_BYTES_MAX >> 20} MiB")
        if not etag:
            self._registers.create_container()
        return self._registers.write(_NAME, data, etag)
