"""The proxy's implementation of MoveService (http/wsgi/moves.py)."""

from collections.abc import Iterator
from contextlib import contextmanager

from objstore.core.bucket_move import BucketMove, MoveInProgress, hidden_containers
from objstore.core.object_row import ObjectRow
from objstore.core.stubs import Stub
from objstore.core.timestamp import Timestamp
from objstore.http.client.errors import PeerError
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.moves import ConvertedName, StoredRecord
from objstore.proxy.server.mover.conversion import ObjectConverter
from objstore.proxy.server.mover.stored_name import ConversionFailed
from objstore.proxy.server.mover.transition import Transitions
from objstore.proxy.server.moves.forms import Names
from objstore.proxy.server.moves.records import MoveRecords


class ProxyMoves:
    def __init__(self, records: MoveRecords, converter: ObjectConverter) -> None:
        self._records = records
        self._converter = converter
        self._transitions = Transitions(converter)

    def read(self, environ: Environ, account: str, container: str) -> StoredRecord:
        return self._records.read_with_shards(environ, account, container)

    def store(self, environ: Environ, account: str, container: str, seen: StoredRecord, move: BucketMove) -> None:
        self._records.store(environ, account, container, seen, move)

    def direct_hidden(self, environ: Environ, account: str, bucket: str, policy_index: int) -> bool:
        have_arrived = True
        for container in hidden_containers(bucket):
            try:
                info = self._records.direct(environ, account, container, policy_index).info
            except MoveInProgress:
                have_arrived = False  # It is sent on when that move has ended.
            else:
                have_arrived = have_arrived and not info.is_moving
        return have_arrived

    def convert(self, environ: Environ, names: Names, source: int, target: int, row: ObjectRow | None) -> ConvertedName:
        with _domain_errors():
            return self._converter.convert(environ, names, source, target, row)

    def transition(self, environ: Environ, names: Names, written: Timestamp | None, storage_class: str) -> bool:
        with _domain_errors():
            return self._transitions.transition(environ, names, written, storage_class)

    def settle(self, environ: Environ, owner: Names, stub: Stub) -> bool:
        with _domain_errors():
            return self._transitions.settle(environ, owner, stub, stub.transition_stamp, is_old=True)


@contextmanager
def _domain_errors() -> Iterator[None]:
    try:
        yield
    except PeerError as error:
        raise ConversionFailed(str(error)) from error
