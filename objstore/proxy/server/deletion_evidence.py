"""The reads with which a daemon proves that data is unused: of a container's replicas, and of a key's drives.

None of them needs the container's listing. This module implements EvidenceService.
"""

from collections.abc import Sequence
from typing import cast

from objstore.backend.peers.deletion_proof import account_existence, container_proof, query_replicas
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.recent_timeouts import RecentTimeouts
from objstore.core.existence import ContainerProof, Existence
from objstore.core.info import ObjectInfo
from objstore.core.timestamp import Timestamp
from objstore.core.wire.request import OF_A_DAEMON
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.proxy.server.entries.reads import KeyReader
from objstore.proxy.server.entries.survey import EntriesUnavailable, KeySurvey
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.moves.forms import Names


class DeletionEvidence:
    def __init__(self, infos: InfoCache) -> None:
        services = self._services = infos.services
        self._client = NodeClient(
            "objstore proxy",
            Timeouts(services.settings.conn_timeout, services.settings.node_timeout),
            headers=OF_A_DAEMON,
            unresponsive=RecentTimeouts(services.clock.monotonic),
            pool=cast(ConnectionPool, services.caller.pool),  # Only tests have another kind.
        )

    def account(self, account: str) -> Existence:
        place = self._services.account_place(account)
        return account_existence(query_replicas(self._client, place.members, place.partition, account), place.members)

    def container(self, account: str, container: str) -> ContainerProof:
        place = self._services.container_place(account, container)
        replies = query_replicas(self._client, place.members, place.partition, account, container)
        return container_proof(replies, place.members, self._services.clock.now())

    def entries(self, environ: Environ, key: Names, policies: Sequence[int]) -> dict[Timestamp, bool] | None:
        services, found = self._services, dict[Timestamp, bool]()
        for index in policies:
            if services.cluster.policies.by_index(index) is None:
                return None
            try:
                for ticks, is_live in KeySurvey(services, environ, key, index).stored_ids().items():
                    found[Timestamp(ticks)] = is_live or found.get(Timestamp(ticks), False)
            except EntriesUnavailable:
                return None
        return found

    def stored(self, environ: Environ, name: Names, policies: Sequence[int]) -> ObjectInfo:
        reader = KeyReader(self._services, environ, name, policies)
        found = reader.read_entry(name[2], "HEAD", reader.headers(), is_agreed=True)
        return ObjectInfo(HTTPStatus.OK if found.is_found else found.status, found.headers)
