"""Rebuilds a fragment archive, one segment at a time, from the local archive and those of other members.

A source is accepted only if it has the same version and ETag as the local archive, and each of its fragments is
verified before it is used (storage/erasure/decoder.py). A source that fails or is damaged in mid-archive is replaced by
another one, which continues at the same segment. The memory is that of k + 1 fragments, whatever the size of the
object.
"""

import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from objstore.backend.consistency.quorum import fragment_read_quorum
from objstore.backend.peers.exchange import BackendExchange, wait_for_completed
from objstore.backend.peers.failure import name_of
from objstore.backend.peers.fragment_calls import FragmentCalls, NamedObject, at_main_address
from objstore.core.policy import ErasureScheme
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.fragments import (
    BY_SEALS,
    FRAGMENT_INDEX,
    OBJECT_ETAG,
    OBJECT_LENGTH,
    Fragment,
    Preference,
    preferences_header,
)
from objstore.core.wire.object_read import WRITTEN
from objstore.core.wire.replication.records import ReplicatedRecord
from objstore.http.client.errors import PeerError, PeerTimedOut
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.runtime.checksum import crc32c
from objstore.storage.engine import CRC_HEADER, ETAG
from objstore.storage.erasure.decoder import Decoder, VerifiedFragment
from objstore.storage.erasure.header import BadFragment
from objstore.storage.erasure.layout import Layout

_log = logging.getLogger("objstore.replication")


class CannotRebuild(OSError):
    """Too few intact fragments of an object can be read."""


@dataclass(frozen=True, slots=True)
class LocalArchive:
    """The archive on this drive.

    headers: Its stored metadata.
    read: Returns the bytes for a count and an offset.
    damaged: Quarantines it.
    """

    subject: NamedObject
    fragment: Fragment
    headers: Mapping[str, str]
    read: Callable[[int, int], bytes]
    damaged: Callable[[], None]


def decoder_for(scheme: ErasureScheme, headers: Mapping[str, str]) -> Decoder:
    """Returns the decoder for the object of a fragment with this metadata. Raises CannotRebuild."""
    length = headers.get(OBJECT_LENGTH, "")
    if not (length.isascii() and length.isdigit() and OBJECT_ETAG in headers):
        raise CannotRebuild("the fragment's metadata lacks the length or the ETag of its object")
    return Decoder(Layout(scheme, int(length)), headers[OBJECT_ETAG])


def rebuilt_headers(headers: Mapping[str, str], index: int) -> dict[str, str]:
    """Returns the metadata of another index of the same version. The receiver computes the archive's checksums."""
    kept = {name: value for name, value in headers.items() if name not in (ETAG, CRC_HEADER)}
    return kept | {FRAGMENT_INDEX: str(index)}


def fragment_from(decoder: Decoder, fragments: Sequence[VerifiedFragment], index: int) -> bytes:
    """Returns the fragment with this index, given k of the same segment. Raises BadFragment."""
    same = next((each for each in fragments if each.fragment_index == index), None)
    return decoder.rebuild(fragments, index) if same is None or same.identity is None else bytes(same.data)


def rebuilt_record(scheme: ErasureScheme, sources: Sequence[ReplicatedRecord], index: int) -> ReplicatedRecord:
    """Returns the PUT record of another index of the first source's version. Raises CannotRebuild or BadFragment."""
    first = sources[0]
    decoder, write = decoder_for(scheme, first.headers), (first.timestamp, first.headers[OBJECT_ETAG])
    indexes = {str(each): each for each in range(scheme.fragment_count)}
    bodies = {
        indexes[each.headers[FRAGMENT_INDEX]]: each.body
        for each in sources
        if (each.timestamp, each.headers.get(OBJECT_ETAG)) == write and each.headers.get(FRAGMENT_INDEX) in indexes
    }
    layout, body = decoder.layout, b""
    if len(bodies) != fragment_read_quorum(scheme):
        raise CannotRebuild(f"{first.name!r}: {len(bodies)} fragments were read")
    for number in range(layout.segment_count):
        piece = slice(layout.archive_offset(number), layout.archive_offset(number) + layout.fragment_size(number))
        body += fragment_from(decoder, [decoder.verify(number, i, each[piece]) for i, each in bodies.items()], index)
    return first._replace(headers=rebuilt_headers(first.headers, index), body=body, crc=crc32c(body))


class ArchiveRebuild:
    """The rebuild of one archive. The caller must close it. Its methods raise CannotRebuild.

    candidates: The other members that may have the version, in the order in which they are tried.
    """

    def __init__(
        self,
        scheme: ErasureScheme,
        local: LocalArchive,
        index: int,
        candidates: Sequence[ReplicaLocation],
        calls: FragmentCalls,
    ) -> None:
        self._decoder = decoder_for(scheme, local.headers)
        self._needed = fragment_read_quorum(scheme)
        self._local = local
        self._index = index
        self._candidates = list(candidates)
        self._calls = calls
        self._has_local = True
        self._sources: dict[int, BackendExchange] = {}
        self._number = 0

    @property
    def size(self) -> int:
        return self._decoder.layout.archive_size

    def start(self) -> None:
        """Opens the sources, so that a lack of them shows before anything is sent."""
        if self._decoder.layout.segment_count:
            self._fill()

    def next_fragment(self) -> bytes:
        """Returns the rebuilt fragment of the next segment."""
        verified: dict[int, VerifiedFragment] = {}
        if self._has_local and (own := self._read_local()) is not None:
            verified[own.fragment_index] = own
        while len(verified) < self._needed:
            self._fill()
            for index in [each for each in self._sources if each not in verified]:
                if (fragment := self._read_remote(index)) is not None:
                    verified[index] = fragment
        try:
            rebuilt = fragment_from(self._decoder, list(verified.values()), self._index)
        except BadFragment as error:
            raise CannotRebuild(f"{self._local.subject.name!r}: {error}") from None
        self._number += 1
        return rebuilt

    def close(self) -> None:
        is_read = self._number == self._decoder.layout.segment_count
        while self._sources:
            _, exchange = self._sources.popitem()
            if is_read:
                exchange.read_body(self._calls.timeout_s, 0)  # The connection can then be reused.
            else:
                exchange.discard()

    def _read_local(self) -> VerifiedFragment | None:
        layout, number = self._decoder.layout, self._number
        data = self._local.read(layout.fragment_size(number), layout.archive_offset(number))
        try:
            return self._decoder.verify(number, self._local.fragment.index, data)
        except BadFragment as error:
            _log.warning("name=%r: the local archive is damaged: %s", self._local.subject.name, error)
            self._has_local = False
            self._local.damaged()
            return None

    def _read_remote(self, index: int) -> VerifiedFragment | None:
        exchange = self._sources[index]
        try:
            data = exchange.connection.read(self._decoder.layout.fragment_size(self._number), self._calls.timeout_s)
            return self._decoder.verify(self._number, index, data)
        except (PeerError, BadFragment) as error:
            _log.warning("name=%r source=%s: %s", self._local.subject.name, name_of(exchange.node), error)
            self._sources.pop(index).discard()
            return None

    def _fill(self) -> None:
        """Opens sources at the current segment until there are k."""
        while (missing := self._needed - self._has_local - len(self._sources)) > 0:
            if missing > len(self._candidates):
                name, count = self._local.subject.name, self._needed - missing + len(self._candidates)
                raise CannotRebuild(f"{name!r}: at most {count} fragments can be read; expected {self._needed}")
            nodes, self._candidates = self._candidates[:missing], self._candidates[missing:]
            self._open(nodes)

    def _open(self, nodes: Sequence[ReplicaLocation]) -> None:
        offset = self._decoder.layout.archive_offset(self._number)
        headers = [preferences_header([Preference(self._local.fragment.timestamp, self._indexes())])]
        # The server then does not read what is verified here anyway.
        headers += [BY_SEALS, ("Range", f"bytes={offset}-")]
        waiting = [self._calls.start_get(node, self._local.subject, headers) for node in nodes]
        deadline_s = green.monotonic() + self._calls.timeout_s
        try:
            while completed := wait_for_completed(waiting, deadline_s):
                for exchange in completed:
                    waiting.remove(exchange)
                    self._accept(exchange)
        finally:
            for exchange in waiting:
                exchange.abort(PeerTimedOut("no response to GET"))

    def _accept(self, exchange: BackendExchange) -> None:
        head, node = exchange.head, exchange.node
        if head is None:
            return
        text = head.headers.get(FRAGMENT_INDEX, "")
        is_same_write = (
            timestamp_in(head.headers, WRITTEN) == self._local.fragment.timestamp
            and head.headers.get(OBJECT_ETAG) == self._local.headers[OBJECT_ETAG]
        )
        indexes = set(map(str, set(range(self._decoder.layout.scheme.fragment_count)) - self._indexes()))
        if head.status == HTTPStatus.PARTIAL_CONTENT and is_same_write and text in indexes:
            self._sources[int(text)] = exchange
            return
        exchange.discard()
        if head.status == HTTPStatus.METHOD_NOT_ALLOWED and node.address != node.replication_address:
            self._candidates.insert(0, at_main_address(node))

    def _indexes(self) -> set[int]:
        """Returns the indexes of the sources in use."""
        return {*self._sources, *([self._local.fragment.index] if self._has_local else [])}
