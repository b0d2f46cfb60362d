"""Reads and stores the record of a container's move (core/bucket_move.py)."""

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.bucket_move import MOVE_HEADER, BucketMove, MoveInProgress, move_towards
from objstore.core.errors import DomainError
from objstore.core.info import ContainerInfo
from objstore.core.wire import container_info
from objstore.core.wire.consistency.lease import LEASE_S
from objstore.core.wire.container_change import OF_METADATA
from objstore.core.wire.shard_range import OF_RANGES, decode, may_hold_rows
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.moves import StoredRecord
from objstore.http.wsgi.request import Request
from objstore.proxy.server.consistency.container_write import ContainerWrites
from objstore.proxy.server.consistency.database_timestamps import DatabaseTimestamp
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.listings import fetch, listing_headers
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map

_ATTEMPTS = 4
"""How often a writer starts again because another record of the same step has won."""
_LISTED_SHARDS = "?format=json&states=listing"
_SHARDS_AT_ONCE = 8


class RecordUnavailable(DomainError):
    def __init__(self, container: str, status: int) -> None:
        super().__init__(f"the servers of the container {container!r} are unavailable (status {status})")


class MoveRecords:
    """The records of all containers. There is one instance per worker."""

    def __init__(self, infos: InfoCache, writes: ContainerWrites) -> None:
        self._infos = infos
        self._writes = writes

    def read(self, environ: Environ, account: str, container: str) -> StoredRecord:
        """Reads a container, which need not exist. Raises RecordUnavailable."""
        status, headers = self._infos.container_head(environ, account, container)
        if not (is_success(status) or status == HTTPStatus.NOT_FOUND):
            raise RecordUnavailable(container, status)
        info = container_info.decode(status, headers)
        return StoredRecord(info, container_info.deleted_at(headers), container_info.usage_by_policy(headers))

    def read_with_shards(self, environ: Environ, account: str, container: str) -> StoredRecord:
        """Works like read(), but gets the usage of a moving container from its shards."""
        seen = self.read(environ, account, container)
        if not (seen.info.is_moving and seen.info.is_sharded):
            return seen
        services, request = self._infos.services, Request(environ)
        place, headers = services.container_place(account, container), listing_headers(services, request, [OF_RANGES])
        response = fetch(services, request, place, BackendRequest("GET", place.path + _LISTED_SHARDS, headers))
        if not is_success(response.status) or not isinstance(response.body, bytes):
            raise RecordUnavailable(container, response.status)
        root, usage = f"{account}/{container}", dict[int, tuple[int, int]]()
        shards = [each.name.split("/") for each in decode(response.body) if may_hold_rows(each.name, root)]
        for shard in bounded_map(_SHARDS_AT_ONCE, lambda names: self.read(environ, *names), shards):
            for index, (objects, size_bytes) in shard.usage.items():
                before = usage.get(index, (0, 0))
                usage[index] = before[0] + objects, before[1] + size_bytes
        return seen._replace(usage=usage) if shards else seen

    def store(self, environ: Environ, account: str, container: str, seen: StoredRecord, move: BucketMove) -> None:
        """Stores the record that follows `seen`. It has no effect if the container has gone further in the meantime.

        Raises RecordUnavailable.
        """
        date = DatabaseTimestamp(move.timestamp(seen.deleted_at), is_final=True)
        headers = [OF_METADATA, (MOVE_HEADER, move.dump())]
        status = self._writes.send(Request(environ), "POST", account, container, headers, date).status
        if not (is_success(status) or status == HTTPStatus.NOT_FOUND):
            raise RecordUnavailable(container, status)

    def direct(self, environ: Environ, account: str, container: str, policy_index: int) -> StoredRecord:
        """Starts or reverses a move unless the container is bound for this policy, and returns its new state.

        Raises RecordUnavailable or MoveInProgress.
        """
        for _ in range(_ATTEMPTS):
            seen = self.read(environ, account, container)
            move = move_towards(seen.info.move, seen.info.policy_index, policy_index) if seen.info.exists else None
            if move is None:
                return seen
            self.store(environ, account, container, seen, move)
        raise RecordUnavailable(container, HTTPStatus.CONFLICT)

    def admit(self, environ: Environ, account: str, container: str, policy_index: int) -> bool:
        """Reopens the move for an upload that has outlasted it. Returns whether every proxy now reads this policy."""
        try:
            for _ in range(_ATTEMPTS):
                seen = self.read(environ, account, container)
                move = seen.info.move
                if move is None or move.admits(policy_index):
                    # Another request may have stored this record, and may still be waiting for the leases.
                    green.sleep(LEASE_S)
                    return move is not None
                self.store(environ, account, container, seen, move.reopened(policy_index))
        except RecordUnavailable, MoveInProgress:
            pass
        return False

    def leased(self, environ: Environ, account: str, container: str) -> ContainerInfo:
        """Returns the container's info. This needs no request while the lease lasts."""
        return self._infos.container_leased(environ, account, container)
