"""The receiving side of SSYNC, which requests the offered objects that this drive lacks, and stores them.

The objects go through the ordinary handlers, a few at a time (ssync_overlap.py), so they are verified, synced and
committed like any upload. Small ones may arrive as records instead (ssync_records.py), and the session may then cover
many partitions. It holds the replication lock of the first one only. The lock keeps a replica from confirming itself,
and such a session confirms nothing.
"""

from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from functools import partial

from objstore.core.errors import (
    BadRequest,
    ClientDisconnected,
    ClientTooSlow,
    Conflict,
    DeviceUnavailable,
    DomainError,
    LockTimeout,
    Promised,
)
from objstore.core.http.headers import is_true
from objstore.core.wire.fragments import SSYNC_INDEX, parse_index
from objstore.core.wire.replication import records, ssync
from objstore.core.wire.replication.ssync import BadLine, Offer, Purpose, Subrequest, WantedParts, read_line
from objstore.http.body import RequestBody
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, Response, plain
from objstore.object.context import ObjectContext
from objstore.object.handlers.ssync_offers import needed_fragments, needed_parts
from objstore.object.handlers.ssync_overlap import OverlappingWrites
from objstore.object.handlers.ssync_pace import ReceivingPace
from objstore.object.handlers.ssync_records import RecordReceiver
from objstore.object.handlers.ssync_requests import DetachableBody, LimitedBody, request_of
from objstore.runtime.concurrency.stalls import unless_stalled
from objstore.storage.address import ObjectAddress, is_partition
from objstore.storage.drive import ReplicationSlots
from objstore.storage.engine import StoredPartition
from objstore.storage.resolve import NOTHING, LiveSet

OFFERS_PER_BATCH = 500
"""The number of objects that are looked up in one call to a native thread."""
OFFERS_MAX = 1 << 22
_ACCEPTABLE = dict.fromkeys(("POST", "DELETE"), (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT))
"""The statuses that do not count as failures.

For DELETE, the tombstone was written although there was no object, or it is not needed. For POST, there is no object to
change, or the change has arrived by another route since it was offered.
"""

Handler = Callable[[Request], Response]


@dataclass(frozen=True, slots=True)
class _Session:
    device: str
    partition: str
    policy_index: int
    purpose: Purpose
    has_records: bool
    fragment_index: int | None

    def is_switch(self, line: str) -> bool:
        return self.has_records and line.startswith(records.PARTITION)

    def switched(self, line: str) -> _Session:
        """Returns the session for the partition that a :PARTITION: line names. Raises BadLine."""
        return replace(self, partition=str(records.number_in(line, records.PARTITION, records.PARTITION_MAX)))


@dataclass(slots=True)
class _Outcome:
    """The results of the subrequests so far. `first` describes the first failure."""

    successes: int = 0
    failures: int = 0
    first: str = ""


class _Failed(Exception):
    """An error that ends the session with an :ERROR: line."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(text)
        self.status = status


@dataclass
class SsyncHandler:
    """The handler of SSYNC.

    verbs: The handlers of PUT, POST and DELETE.
    receiver: Stores records.
    pace: None if sessions never pause for clients.
    """

    context: ObjectContext
    slots: ReplicationSlots
    verbs: Mapping[str, Handler]
    receiver: RecordReceiver
    pace: ReceivingPace | None
    _sessions: int = field(default=0, init=False)

    def __call__(self, request: Request) -> Response:
        path = request.backend_path(2, 2)
        policy_index = self.context.policy_index(request)
        self.slots.devices.path(path.device)  # An unavailable drive gets 507 first.
        purpose = Purpose.of(request.header)
        if self._sessions >= self.context.settings.replication_concurrency and not purpose.is_urgent:
            return plain(HTTPStatus.SERVICE_UNAVAILABLE, "Too many concurrent SSYNC sessions")
        has_records = is_true(request.header(records.HEADER)) and not any(purpose)
        index = request.header(SSYNC_INDEX)
        fragment_index = None if index is None else parse_index(SSYNC_INDEX, index)
        session = _Session(path.device, path.partition, policy_index, purpose, has_records, fragment_index)
        return Response(HTTPStatus.OK, {"content-type": HTML}, self._stream(session, request.body))

    def _stream(self, session: _Session, body: RequestBody) -> Iterator[bytes]:
        """Yields the response, and ends it with an error as soon as the drive is out of service.

        A write that has started then completes in the background. It no longer holds up the sender, or occupies one of
        the sessions that all drives of this server share.
        """
        pace = None if session.purpose.is_urgent else self.pace
        source = DetachableBody(body, pace.of_session(session.device)) if pace else DetachableBody(body)
        pieces = self._run_session(session, source)

        def check() -> None:
            if not source.is_reading:
                self.context.threads.check(session.device)

        self._sessions += not session.purpose.is_urgent
        try:
            while piece := unless_stalled(partial(next, pieces, b""), check, cleanup=pieces.close):
                try:
                    yield piece
                except BaseException:
                    pieces.close()
                    raise
        except DeviceUnavailable as error:
            source.detach()
            yield ssync.encode_error(HTTPStatus.INSUFFICIENT_STORAGE, str(error))
            raise BadRequest(f"SSYNC {session.device}/{session.partition}: {error}") from None
        finally:
            source.detach()
            self._sessions -= not session.purpose.is_urgent

    def _run_session(self, session: _Session, body: DetachableBody) -> Generator[bytes]:
        yield b"\r\n"
        with ExitStack() as stack:
            try:
                if session.has_records:
                    is_ready = self._try_lock(session, stack)
                    yield ssync.encode(records.READY if is_ready else records.BUSY)
                    if not is_ready:
                        return
                elif not session.purpose.is_urgent:
                    self._lock(session, stack, self.context.settings.replication_lock_timeout)
                wanted = (self._missing_records if session.has_records else self._missing)(session, body)
                yield ssync.encode(ssync.MISSING_START, *wanted, ssync.MISSING_END)
                self._updates(session, body)
            except ClientDisconnected, ClientTooSlow:
                raise
            except (_Failed, BadLine, DomainError, OSError) as error:
                yield ssync.encode_error(getattr(error, "status", 0), str(error))
                # The rest of the request stays unread, so the connection must not be reused.
                raise BadRequest(f"SSYNC {session.device}/{session.partition}: {error}") from None
        yield ssync.encode(ssync.UPDATES_START, ssync.UPDATES_END)

    def _try_lock(self, session: _Session, stack: ExitStack) -> bool:
        try:
            self._lock(session, stack, min(self.context.settings.replication_lock_timeout, records.BUSY_AFTER_S))
        except LockTimeout:
            return False
        return True

    def _lock(self, session: _Session, stack: ExitStack, timeout_s: float) -> None:
        settings, device = self.context.settings, session.device
        slot = self.slots.receiving(device, settings.replication_concurrency_per_device, timeout_s)
        stack.enter_context(self.context.threads.holding(device, slot))
        if is_partition(session.partition):
            lock = self._partition(session).replicating(timeout_s)
            stack.enter_context(self.context.threads.holding(device, lock))

    def _missing(self, session: _Session, body: DetachableBody) -> list[str]:
        """Reads all offers, and returns the lines that request the missing objects."""
        _expect(body, ssync.MISSING_START)
        wanted: list[str] = []
        offers: list[Offer] = []
        for _ in range(2 if session.purpose.is_urgent else OFFERS_MAX):
            line = read_line(body)
            if line != ssync.MISSING_END:
                offers.append(self._offer(session, line))
            if len(offers) == OFFERS_PER_BATCH or (offers and line == ssync.MISSING_END):
                wanted += [each.line() for each in self._compare_offers(session, offers)]
                offers = []
            if line == ssync.MISSING_END:
                return wanted
        raise BadLine("too many offers in one session")

    def _missing_records(self, session: _Session, body: DetachableBody) -> list[str]:
        """Works like _missing(), with many offers in each line."""
        _expect(body, ssync.MISSING_START)
        wanted: list[str] = []
        for _ in range(OFFERS_MAX // records.OFFERS_PER_LINE * 2):
            line = read_line(body)
            if line == ssync.MISSING_END:
                return wanted
            partition, offers = records.parse_offers(line)
            session, hashes = replace(session, partition=partition), [offer[:32] for offer in offers]
            if not (self._fits(session, min(hashes)) and self._fits(session, max(hashes))):
                raise BadLine(f"an offer does not belong in partition {partition}")
            if session.policy_index in self.context.schemes:
                wanted.append(records.encode_wanted(self._needed_fragments(session, list(map(Offer.parse, offers)))[0]))
                continue
            found = self.context.threads.read(session.device, self._partition(session).live_sets, hashes)
            wanted.append(records.encode_wanted(map(_needed_of, offers, found, strict=False)))
        raise BadLine("too many offers in one session")

    def _offer(self, session: _Session, line: str) -> Offer:
        offer = Offer.parse(line)
        if not is_partition(session.partition) or not self._fits(session, offer.hash_hex):
            raise BadLine(f"{offer.hash_hex} does not belong in partition {session.partition}")
        return offer

    def _compare_offers(self, session: _Session, offers: list[Offer]) -> list[WantedParts]:
        partition = self._partition(session)
        hashes = [offer.hash_hex for offer in offers]
        if session.policy_index in self.context.schemes:
            wanted, aborted = self._needed_fragments(session, offers)
        else:
            found = self.context.threads.read(session.device, partition.live_sets, hashes)
            wanted, aborted = [needed_parts(offer, live) for offer, live in zip(offers, found, strict=True)], set()
        if session.purpose.is_confirming:
            stored = [each for each, want in zip(hashes, wanted, strict=True) if want is None and each not in aborted]
            intact = self.context.threads.run(session.device, partition.confirm, stored)
            damaged = [WantedParts(hash_hex, True, True) for hash_hex in stored if hash_hex not in intact]
            return [want for want in wanted if want is not None] + damaged
        return [want for want in wanted if want is not None]

    def _needed_fragments(self, session: _Session, offers: list[Offer]) -> tuple[list[WantedParts | None], set[str]]:
        partition = ObjectAddress(session.device, session.partition, session.policy_index, "", "")
        engine = self.context.engine(partition)
        return self.context.threads.run(
            session.device, needed_fragments, engine, partition, offers, session.fragment_index
        )

    def _updates(self, session: _Session, body: DetachableBody) -> None:
        _expect(body, ssync.UPDATES_START)
        outcome = _Outcome()
        with OverlappingWrites(body, lambda problem: self._count(session, outcome, problem)) as writes:
            while (line := read_line(body)) != ssync.UPDATES_END:
                if session.is_switch(line):
                    session = session.switched(line)
                elif session.has_records and line.startswith(records.RECORDS):
                    writes.finish()
                    for problem in _store_frame(self.receiver, session, line, body):
                        self._count(session, outcome, problem)
                else:
                    sub = ssync.read_subrequest(line, body)
                    writes.start(sub, partial(self._store, session, sub))
            writes.finish()
        if outcome.failures:
            raise _Failed(
                HTTPStatus.INTERNAL_SERVER_ERROR,
                f"{outcome.failures} failures, {outcome.successes} successes; first: {outcome.first}",
            )

    def _store(self, session: _Session, sub: Subrequest, content: LimitedBody) -> str | None:
        """Executes one subrequest. Returns the error, or None if it was stored or was not needed."""
        try:
            request = request_of(
                sub,
                session.device,
                session.partition,
                session.policy_index,
                content,
                is_erasure_coded=session.policy_index in self.context.schemes,
            )
            _, address = self.context.locate_for_change(request)
            if not self._fits(session, address.hash_hex):
                return f"{sub.path!r} does not belong in partition {session.partition}"
            response = self.verbs[sub.method](request)
        except ClientDisconnected, ClientTooSlow:
            raise
        except DeviceUnavailable as error:
            raise _Failed(HTTPStatus.INSUFFICIENT_STORAGE, str(error)) from None
        except Promised as error:
            return str(error)
        except Conflict:
            return None  # The stored version is at least as new.
        except DomainError as error:
            return f"{sub.method} {sub.path!r}: {error}"
        except Exception:  # The subrequest boundary: the session continues.
            self.context.logger.exception("method=SSYNC path=%r: unexpected error", sub.path)
            return f"{sub.method} {sub.path!r}: internal error"
        is_acceptable = response.status < HTTPStatus.MULTIPLE_CHOICES or response.status in _ACCEPTABLE.get(
            sub.method, ()
        )
        return None if is_acceptable else f"{sub.method} {sub.path!r}: {response.status}"

    def _count(self, session: _Session, outcome: _Outcome, problem: str | None) -> None:
        if problem is None:
            outcome.successes += 1
            return
        settings = self.context.settings
        outcome.failures += 1
        outcome.first = outcome.first or problem
        self.context.logger.warning("method=SSYNC device=%s: %s", session.device, problem)
        is_hopeless = outcome.failures > settings.replication_failure_ratio * max(1, outcome.successes)
        if outcome.failures >= settings.replication_failure_threshold and is_hopeless:
            raise _Failed(HTTPStatus.INTERNAL_SERVER_ERROR, f"too many failures; first: {outcome.first}")

    def _partition(self, session: _Session) -> StoredPartition:
        engine = self.context.engines[session.policy_index]
        return engine.partition(session.device, session.policy_index, session.partition)

    def _fits(self, session: _Session, hash_hex: str) -> bool:
        return self.context.placement.fits(session.policy_index, session.partition, hash_hex)


def _store_frame(receiver: RecordReceiver, session: _Session, line: str, body: DetachableBody) -> list[str | None]:
    """Stores the frame that begins with this line. Returns the error of each record, or None."""
    frame = LimitedBody(body, records.number_in(line, records.RECORDS, records.FRAME_BYTES_MAX)).read()
    try:
        return receiver.store(session.device, session.policy_index, frame)
    except DeviceUnavailable as error:
        raise _Failed(HTTPStatus.INSUFFICIENT_STORAGE, str(error)) from None


def _needed_of(offer: str, live: LiveSet) -> WantedParts | None:
    """Works like needed_parts(), but parses the offer only if necessary. Raises BadLine."""
    return WantedParts(offer[:32], True, True) if live == NOTHING else needed_parts(Offer.parse(offer), live)


def _expect(body: DetachableBody, expected: str) -> None:
    line = read_line(body)
    if line != expected:
        raise BadLine(f"expected {expected}, got {line[:80]!r}")
