"""Selects the requests that use majorities although the proxy or a policy has `consistency = available`.

Versions and multipart uploads are only correct with the rules of strong consistency. Such a proxy therefore has a
second set of services, handlers and cached info with these rules, which serves:

- every request for a bucket with versions, or for one of its hidden containers;
- every request with MAJORITIES in its environ: the steps of an upload, and the change that gives a bucket versions.

The parts of a completed object in a bucket without versions are thus read from one replica, like any plain object.

The ordinary info shows whether a bucket has versions. It is cached under a long lease (core/wire/consistency/lease.py),
for which the change that gives a bucket versions waits. A bucket never loses them.
"""

from collections.abc import Callable

from objstore.core.bucket_move import hidden_containers
from objstore.core.entries import may_have_entries
from objstore.core.info import ContainerInfo, ObjectInfo
from objstore.core.names import RESERVED, ClientPath
from objstore.core.quota import HeldClaim
from objstore.http.wsgi.environ import MAJORITIES, Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.services import Services

Handler = Callable[[Request, ClientPath], Response]
VERSIONS_ARE_NEW = "Versioning was enabled during the request. Try again."
"""The refusal of an ordinary handler that finds versions after it was selected."""


class MixedInfos(InfoCache):
    """The InfoService of such a proxy. It caches the ordinary info itself, and takes the other from `strong`."""

    def __init__(self, services: Services) -> None:
        super().__init__(services)
        self.strong = InfoCache(services.with_majorities())

    def needs_majorities(self, environ: Environ, account: str, container: str) -> bool:
        if MAJORITIES in environ:
            return True
        bucket = _bucket_of(container)
        return may_have_entries(account, bucket) and self._has_versions(self.container_leased(environ, account, bucket))

    def either(self, ordinary: Handler, strong: Handler) -> Handler:
        """Returns a handler that passes each request for a container or an object to one of these."""

        def respond(request: Request, path: ClientPath) -> Response:
            is_strong = self.needs_majorities(request.environ, path.account or "", path.container or "")
            return (strong if is_strong else ordinary)(request, path)

        return respond

    def container(self, environ: Environ, account: str, container: str, *, fresh: bool = False) -> ContainerInfo:
        # A bucket's own info decides, so that it is not fetched twice if it cannot be cached.
        is_undecided = MAJORITIES not in environ and not container.startswith(RESERVED)
        if is_undecided or not self.needs_majorities(environ, account, container):
            found = super().container(environ, account, container, fresh=fresh)
            if not self._has_versions(found):
                return found
        return self.strong.container(environ, account, container, fresh=fresh)

    def is_counted(self, environ: Environ, account: str, container: str, obj: str) -> bool:
        return InfoCache.is_counted(self._cache_for(environ, account, container), environ, account, container, obj)

    def claim_quota(self, environ: Environ, account: str, container: str, size_bytes: int) -> HeldClaim:
        cache = self._cache_for(environ, account, container)
        return InfoCache.claim_quota(cache, environ, account, container, size_bytes)

    def object(self, environ: Environ, account: str, container: str, obj: str) -> ObjectInfo:
        return InfoCache.object(self._cache_for(environ, account, container), environ, account, container, obj)

    def stored_object(self, environ: Environ, account: str, container: str, obj: str) -> ObjectInfo:
        return InfoCache.stored_object(self._cache_for(environ, account, container), environ, account, container, obj)

    def _cache_for(self, environ: Environ, account: str, container: str) -> InfoCache:
        return self.strong if self.needs_majorities(environ, account, container) else self

    def _has_versions(self, info: ContainerInfo) -> bool:
        """Returns whether a bucket without strong consistency has versions.

        A bucket whose deletion is undecided may get its versions back.
        """
        return (info.has_versions or info.had_entries) and info.policy_index not in self._services.strong_policies


def _bucket_of(container: str) -> str:
    """Returns the bucket of a hidden container, and any other name unchanged."""
    bucket = container.rpartition(RESERVED)[2]
    return bucket if bucket != container and container in hidden_containers(bucket) else container
