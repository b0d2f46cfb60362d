import hashlib
import itertools
import json
import logging
import re

import pytest

from objstore.backend.peers.exchange import BackendCaller, BackendRequest
from objstore.core.errors import BodyTooLarge, ClientDisconnected
from objstore.http.wsgi.subrequest import BytesInput
from objstore.proxy.server.nodes.fault_log import FaultLog
from objstore.proxy.server.nodes.order import WriteCandidates
from objstore.proxy.server.write.replicated_write import ReplicatedWrite, WriteTimeouts
from objstore.proxy.server.write.staged_upload import StagedUpload
from objstore.proxy.server.write.upload import BLOCK_BYTES, StreamedUpload
from objstore.runtime import green
from objstore.runtime.checksum import crc32c, crc_text
from tests.support.limits import Frozen, limiter
from tests.support.peers import REFUSES, SILENT, Breaks, Says
from tests.support.rings import make_ring

RING = make_ring(devices=5, replicas=3)
PRIMARIES = RING.primaries(0)
HANDOFFS = list(RING.handoffs(0))
TIMES = WriteTimeouts(answer_s=0.4, lend_s=0.05, post_quorum_s=0.04)
BODY = bytes(range(256)) * 3000
PART_BYTES = len(BODY) // 3


def takes(status=100, **more):
    """A server that asks for the body, and responds to its end with this status."""
    return Says(status, interim=({},), **more)


@pytest.fixture
def errors():
    return limiter()


def upload_to(peers, errors, slots=PRIMARIES, handoffs=HANDOFFS, doubtful=(), **rules):
    def plan(servers):
        return [BackendRequest("STAGE", f"/0/a/c/o{slot}", []) for slot in range(len(servers))]

    faults = FaultLog(errors, logging.getLogger("test"))
    write = ReplicatedWrite(BackendCaller(peers, 0.1, 0.1), faults, TIMES, plan, 3, **rules)
    upload = StreamedUpload(write, "boundary")
    return upload, upload.open(WriteCandidates(list(slots), iter(handoffs), doubtful))


def uploaded(peers, errors, body=BODY, limit=1 << 40, length=None, **options):
    """Returns the drives that have the body, or None without a quorum."""
    upload, is_open = upload_to(peers, errors, **options)
    assert is_open
    try:
        staged = StagedUpload(upload).stage() if upload.relay(BytesInput(body), limit, length) else None
        return None if staged is None else list(filter(None, staged.holders))
    finally:
        upload.abandon()


def unchunked(data):
    found, data = b"", bytes(data)
    while data:
        size, _, rest = data.partition(b"\r\n")
        count = int(size, 16)
        found += rest[:count]
        data = rest[count + 2 :]
    return found


def documents(asked):
    """(object bytes, footers) of a framed body."""
    matched = re.fullmatch(
        rb"--boundary\r\nX-Document: object body\r\n\r\n(.*)\r\n--boundary\r\nX-Document: object metadata\r\n"
        rb"Content-MD5: ([0-9a-f]{32})\r\n\r\n(.*)\r\n--boundary\r\n",
        unchunked(asked.body),
        re.DOTALL,
    )
    assert hashlib.md5(matched[3]).hexdigest() == matched[2].decode()
    return matched[1], json.loads(matched[3])


def test_every_replica_gets_the_body_and_footers(peers, errors):
    peers.otherwise(takes())
    assert uploaded(peers, errors)
    for asked in peers.requests:
        data, footers = documents(asked)
        assert data == BODY
        assert footers == {"X-Objstore-Body-Crc32c": crc_text(crc32c(BODY))}


def test_others_have_a_turn_after_each_block_of_a_body_that_is_never_waited_for(peers, errors):
    turns_before_block = []
    turns = itertools.count()

    class Ready(BytesInput):
        def readinto(self, buffer):
            turns_before_block.append(next(turns))
            return super().readinto(buffer)

    def other():
        while True:
            next(turns)
            green.sleep(0)

    peers.otherwise(takes())
    upload, _ = upload_to(peers, errors)
    beside = green.spawn(other)
    try:
        assert upload.relay(Ready(bytes(3 * BLOCK_BYTES)), 1 << 40)
    finally:
        beside.kill()
        upload.abandon()
    assert all(later - earlier > 1 for earlier, later in itertools.pairwise(turns_before_block))


@pytest.mark.parametrize("length", [None, 0], ids=["chunked", "of length 0"])
def test_an_empty_body_is_stored(peers, errors, length):
    peers.otherwise(takes())
    assert uploaded(peers, errors, body=b"", length=length)
    assert documents(peers.asked(PRIMARIES[0])[0])[0] == b""


def test_a_body_of_known_length_travels_as_one_chunk(peers, errors):
    body = BODY * 4
    peers.otherwise(takes())
    assert uploaded(peers, errors, body=body, length=len(body))
    for asked in peers.requests:
        assert b"%x\r\n%b\r\n" % (len(body), body) in bytes(asked.body)
        assert body in unchunked(asked.body)


@pytest.mark.parametrize(
    ("length", "error"), [(len(BODY) + 1, ClientDisconnected), (len(BODY) - 1, BodyTooLarge)], ids=["short", "long"]
)
def test_a_body_of_another_length_than_announced_is_stored_nowhere(peers, errors, length, error):
    """Its bytes must not be taken for framing, nor framing for its bytes."""
    peers.otherwise(takes())
    with pytest.raises(error):
        uploaded(peers, errors, length=length)
    assert peers.open_count == 0
    assert not any(b"object metadata" in asked.body for asked in peers.requests)


@pytest.mark.parametrize("trouble", [REFUSES, Says(507), SILENT], ids=["refused", "full", "frozen"])
def test_a_handoff_is_lent_before_the_body_goes_out(peers, errors, trouble):
    peers.otherwise(takes()).on(PRIMARIES[1], trouble)
    assert uploaded(peers, errors)
    assert documents(peers.asked(HANDOFFS[0])[0])[0] == BODY


def test_a_frozen_node_is_not_waited_for_once_its_handoff_is_ready(peers, errors):
    peers.otherwise(takes()).on(PRIMARIES[1], SILENT)
    before = green.monotonic()
    assert upload_to(peers, errors)[1]
    assert green.monotonic() - before < 1.8 * TIMES.lend_s


def test_slow_primaries_take_the_place_of_their_handoffs_where_those_do_not_count(peers, errors):
    peers.otherwise(takes())
    for node in PRIMARIES[1:]:
        peers.on(node, takes(interim_after_s=2 * TIMES.lend_s))
    assert uploaded(peers, errors, is_strong=True)
    assert [len(documents(peers.asked(node)[0])[0]) for node in PRIMARIES[:2]] == [len(BODY)] * 2


@pytest.mark.parametrize("trouble", [SILENT, takes(stuck=True), takes(0)], ids=["opening", "body", "end of the body"])
def test_a_node_that_says_nothing_is_left_alone_by_the_next_upload(peers, trouble):
    errors = limiter(answers=Frozen())
    peers.otherwise(takes()).on(PRIMARIES[1], trouble)
    assert uploaded(peers, errors)
    assert [errors.is_limited(node) for node in PRIMARIES] == [False, True, False]


def test_two_full_nodes_of_three_refuse_the_upload_with_503(peers, errors):
    peers.otherwise(Says(507)).on(PRIMARIES[0], takes())
    upload, is_open = upload_to(peers, errors, handoffs=())
    assert not is_open
    assert upload.write.status == 503
    assert peers.open_count == 0


def test_a_sink_that_stops_draining_is_dropped_while_the_quorum_stands(peers, errors):
    peers.otherwise(takes()).on(PRIMARIES[2], takes(stuck=True))
    before = green.monotonic()
    assert uploaded(peers, errors)
    assert green.monotonic() - before < TIMES.answer_s
    assert documents(peers.asked(PRIMARIES[0])[0])[0] == BODY


def test_an_upload_without_a_quorum_of_draining_sinks_fails(peers, errors):
    peers.otherwise(takes(stuck=True)).on(PRIMARIES[0], takes())
    assert uploaded(peers, errors) is None
    assert peers.open_count == 0


@pytest.mark.parametrize(
    "loss",
    [
        pytest.param(takes(breaks_after=PART_BYTES), id="dies in mid-body"),
        pytest.param(takes(ends_early=Breaks()), id="closes early"),
        pytest.param(takes(ends_early=Says(507)), id="refuses early"),
        pytest.param(takes(ends_at_last=True), id="dies at the end"),
        pytest.param(takes(500), id="fails at the end"),
        pytest.param(takes(422), id="finds the body damaged"),
    ],
)
def test_a_server_that_fails_during_the_body_is_left_behind(peers, errors, loss):
    peers.otherwise(takes()).on(PRIMARIES[1], loss)
    assert uploaded(peers, errors) == [PRIMARIES[0], PRIMARIES[2]]


def test_two_servers_that_die_in_mid_body_fail_the_upload(peers, errors):
    peers.otherwise(takes(breaks_after=PART_BYTES)).on(PRIMARIES[0], takes())
    assert uploaded(peers, errors) is None


def test_no_success_unless_a_quorum_has_the_body_on_its_drives(peers, errors):
    peers.otherwise(takes(503)).on(PRIMARIES[0], takes())
    assert uploaded(peers, errors) is None


def test_a_frozen_server_does_not_hold_up_the_end_of_the_body(peers, errors):
    peers.otherwise(takes()).on(PRIMARIES[1], takes(0))
    before = green.monotonic()
    assert uploaded(peers, errors)
    assert green.monotonic() - before < 1


def test_a_chunked_body_over_the_limit_is_cut_and_stored_nowhere(peers, errors):
    peers.otherwise(takes())
    with pytest.raises(BodyTooLarge):
        uploaded(peers, errors, limit=len(BODY) - 1)
    assert peers.open_count == 0
    assert not any(b"object metadata" in asked.body for asked in peers.requests)


class Vanishing(BytesInput):
    """A client that goes away after its first block."""

    def readinto(self, buffer):
        if self._position:
            raise ClientDisconnected
        return super().readinto(buffer[:1000])


def test_a_client_that_vanishes_leaves_nothing_stored(peers, errors):
    peers.otherwise(takes())
    upload, _ = upload_to(peers, errors)
    with pytest.raises(ClientDisconnected):
        upload.relay(Vanishing(BODY), 1 << 40)
    upload.abandon()
    assert peers.open_count == 0
    assert not any(b"object metadata" in asked.body for asked in peers.requests)


def test_a_node_under_error_limiting_is_asked_when_the_quorum_cannot_be_had_without_it(peers, errors):
    peers.otherwise(takes()).on(PRIMARIES[1], REFUSES)
    assert uploaded(peers, errors, slots=[None, *PRIMARIES[1:]], handoffs=(), doubtful=PRIMARIES[:1])
    assert peers.asked(PRIMARIES[0])


def test_a_node_under_error_limiting_is_left_alone_while_the_others_are_enough(peers, errors):
    peers.otherwise(takes())
    assert uploaded(peers, errors, slots=[None, *PRIMARIES[1:]], handoffs=(), doubtful=PRIMARIES[:1])
    assert not peers.asked(PRIMARIES[0])


def test_nodes_of_the_last_resort_stand_in_for_frozen_ones_when_handoffs_are_not_enough(peers, errors):
    peers.otherwise(takes()).on(PRIMARIES[1], SILENT).on(PRIMARIES[2], SILENT)
    before = green.monotonic()
    assert uploaded(peers, errors, handoffs=(), doubtful=HANDOFFS[:1])
    assert green.monotonic() - before < TIMES.answer_s


def test_a_node_of_the_last_resort_that_completes_the_quorum_ends_the_wait_for_a_frozen_one(peers, errors):
    peers.otherwise(takes()).on(PRIMARIES[1], SILENT)
    before = green.monotonic()
    assert uploaded(peers, errors, slots=[None, *PRIMARIES[1:]], handoffs=(), doubtful=PRIMARIES[:1])
    assert green.monotonic() - before < TIMES.answer_s
