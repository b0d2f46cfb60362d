"""The settings of a bucket that a scan depends on, as a quorum of its replicas has them."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass

from objstore.backend.consistency.quorum import majority
from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.core.errors import DomainError
from objstore.core.http.headers import is_true
from objstore.core.lifecycle.rules import LifecycleRules, stored_lifecycle
from objstore.core.lifecycle.trash import Trash, stored_trash
from objstore.core.names import quoted
from objstore.core.wire import container_info
from objstore.http.wsgi.environ import INFO, Environ, InfoService
from objstore.proxy.authz.removal import is_unavailable
from objstore.ring.model import Ring


class RulesNotApplied(DomainError):
    """The rules of a bucket cannot be applied now. The message states why."""


@dataclass(frozen=True, slots=True)
class LifecycleBucket:
    """A bucket with enabled rules or a trash. A removal proceeds only while a fresh read gives an equal value.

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
    trash: Trash | None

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
            rules, trash = stored = _settings(info.sysmeta)
        except ValueError as error:
            raise RulesNotApplied(f"the stored rules cannot be read ({error}); set them again") from None
        if not (rules.enabled or trash) or not info.exists:
            return None
        if info.has_legacy_versions:
            raise RulesNotApplied("the container has X-Versions-Location or X-History-Location; remove that header")
        if info.has_links:
            raise RulesNotApplied("its versions have the format of an earlier release; run `objstore upgrade`")
        self._confirm(quoted(f"/{partition}/{account}/{name}"), partition, stored)
        has_versions, is_enabled = info.has_versions, is_true(info.sysmeta.get("versions-enabled"))
        return LifecycleBucket(account, name, partition, rules, has_versions, is_enabled, trash)

    def _confirm(self, path: str, partition: int, stored: tuple[LifecycleRules, Trash | None]) -> None:
        """Raises RulesNotApplied unless a majority of the primaries has these rules.

        With `consistency = available`, the proxy returns the settings of a single replica if no other responds.
        """
        primaries = self.ring().primaries(partition)
        count = 0
        for reply in self.peers.request_all(primaries, "HEAD", path):
            if isinstance(reply, Reply):
                with suppress(ValueError):
                    count += _settings(container_info.decode(reply.status, reply.headers).sysmeta) == stored
        if count < majority(len(primaries)):
            raise RulesNotApplied(f"only {count} of {len(primaries)} container replicas confirm the rules")


def _settings(sysmeta: Mapping[str, str]) -> tuple[LifecycleRules, Trash | None]:
    return stored_lifecycle(sysmeta) or LifecycleRules(()), stored_trash(sysmeta)
