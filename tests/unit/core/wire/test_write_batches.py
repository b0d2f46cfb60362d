"""The frames of write channels, and the requests that records can express."""

import struct

import pytest

from objstore.core.wire.write_batches import BadFrame, FrameScanner, lane_item, record_item, request_pieces
from objstore.core.wire.write_records import record_headers

FRAME = b"".join(
    request_pieces([7], [lane_item("sd0/0", [record_item(8, 2, "[]"), record_item(9, 1, "null")])], [b"ab", b"c"])
)


@pytest.mark.parametrize("step", [1, 3, 8, len(FRAME), len(FRAME) + 5, 1000])
def test_frames_may_arrive_in_any_pieces(step):
    scanner, data = FrameScanner(), FRAME * 3
    frames = [frame for start in range(0, len(data), step) for frame in scanner.feed(data[start : start + step])]
    assert frames == [([[7], [["sd0/0", [[8, 2, []], [9, 1, None]]]]], b"abc")] * 3


@pytest.mark.parametrize(
    "data", [struct.pack("<II", 1, 1 << 24), struct.pack("<II", 1, 0) + b"{", struct.pack("<II", 1, 0) + b"\xff"]
)
def test_a_long_or_malformed_frame_is_refused(data):
    with pytest.raises(BadFrame):
        FrameScanner().feed(data)


@pytest.mark.parametrize(
    "headers, expected",
    [
        ([("Host", "h"), ("X-Object-Meta-A", " b ")], {"x-object-meta-a": "b"}),
        ([("X-Delete-At", "5")], None),
        ([("If-None-Match", "*")], None),
        ([("X-Backend-Replication", "true")], None),
        ([("X-Object-Meta-A", "1"), ("x-object-meta-a", "2")], None),
    ],
)
def test_only_ordinary_requests_become_records(headers, expected):
    assert record_headers(headers) == expected
