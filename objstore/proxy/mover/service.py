"""The proxy's implementation of MoveService (http/wsgi/moves.py)."""

from __future__ import annotations

from objstore.core.bucket_move import BucketMove, MoveInProgress, hidden_containers
from objstore.core.object_row import ObjectRow
from objstore.http.client.api import PeerError
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.moves import ConvertedName, StoredRecord
from objstore.proxy.mover.conversion import ConversionFailed, ObjectConverter
from objstore.proxy.moves.forms import Names
from objstore.proxy.moves.records import MoveRecords


class ProxyMoves:
    def __init__(self, records: MoveRecords, converter: ObjectConverter) -> None:
        self._records = records
        self._converter = converter

    def read(self, environ: Environ, account: str, container: str) -> StoredRecord:
        return self._records.read(environ, account, container)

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
        try:
            return self._converter.convert(environ, names, source, target, row)
        except PeerError as error:
            raise ConversionFailed(str(error)) from error
