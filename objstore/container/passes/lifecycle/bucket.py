"""The settings of a bucket that a scan depends on, as a quorum of its replicas has them."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from objstore.authz.removal import is_unavailable
from objstore.consistency.quorum import majority
from objstore.core.errors import DomainError
from objstore.core.http.headers import is_true
from objstore.core.lifecycle.rules import LifecycleRules, stored_lifecycle
from objstore.core.names import quoted
from objstore.http.wsgi.environ import INFO, Environ, InfoService
from objstore.peers.node_client import NodeClient, Reply
from objstore.ring.model import Ring
from objstore.wire import container_info


class RulesNotApplied(DomainError):
    """The rules of a bucket cannot be applied now. The message states why."""


@dataclass(frozen=True, slots=True)
class LifecycleBucket:
    """A bucket with enabled rules. A removal proceeds only while a fresh read of the bucket gives an equal value.

    partition: Its partition in the container ring.
    has_versions: Whether versioning is enabled or suspended.
    is_versioning_enabled: Whether an expired object is kept as a version.
    """

    account: str
    name: str
    partition: int
    rules: LifecycleRules
    has_versions: bool
    is_versioning_enabled: bool

    @property
    def path(self) -> str:
        return f"/v1/{self.account}/{self.name}"


@dataclass(frozen=True, slots=True)
class BucketReader:
    """Reads the settings of buckets. `peers` is a client of the container servers, and `ring` returns their ring."""

    peers: NodeClient
    ring: Callable[[], Ring]

    def read(self, environ: Environ, account: str, name: str, partition: int) -> LifecycleBucket | None:
        """Reads a bucket's settings, bypassing the cache. Returns None if it is gone or has no enabled rule.

        environ: The result of InternalClient.services().

        Raises RulesNotApplied.
        """
        infos: InfoService = environ[INFO]
        info = infos.container(environ, account, name, fresh=True)
        if is_unavailable(info):
            raise RulesNotApplied(f"too few container servers responded (status {info.status})")
        try:
            rules = stored_lifecycle(info.sysmeta)
        except ValueError as error:
            raise RulesNotApplied(f"the stored rules cannot be read ({error}); set them again") from None
        if rules is None or not rules.enabled or not info.exists:
            return None
        if info.has_legacy_versions:
            raise RulesNotApplied("the container has X-Versions-Location or X-History-Location; remove that header")
        self._confirm(quoted(f"/{partition}/{account}/{name}"), partition, rules)
        has_versions, is_enabled = bool(info.sysmeta.get("versions-container")), info.sysmeta.get("versions-enabled")
        return LifecycleBucket(account, name, partition, rules, has_versions, is_true(is_enabled))

    def _confirm(self, path: str, partition: int, rules: LifecycleRules) -> None:
        """Raises RulesNotApplied unless a majority of the primaries has these rules.

        With `consistency = available`, the proxy returns the settings of a single replica if no other responds.
        """
        primaries = self.ring().primaries(partition)
        count = 0
        for reply in self.peers.request_all(primaries, "HEAD", path):
            if isinstance(reply, Reply):
                with suppress(ValueError):
                    count += stored_lifecycle(container_info.decode(reply.status, reply.headers).sysmeta) == rules
        if count < majority(len(primaries)):
            raise RulesNotApplied(f"only {count} of {len(primaries)} container replicas confirm the rules")
