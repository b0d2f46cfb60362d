"""Reads of erasure-coded objects: conditions, ranges, and servers or fragments that fail."""

import email
import hashlib
from itertools import combinations

import pytest

from objstore.backend.peers.local.archive_slice import read_slice
from objstore.object.handlers import read
from objstore.proxy.server.read.object_body import BodyLost
from objstore.storage.erasure.layout import fragment_size
from tests.integration.proxy.server.erasure.conftest import LARGE, SEGMENT, SMALL, Site, body_of, running
from tests.support.storage_nodes import STRONG

BODY = body_of(LARGE)
ETAG = hashlib.md5(BODY).hexdigest()


@pytest.fixture(scope="module")
def stored(coded_nodes):
    site = Site(coded_nodes)
    assert site.put(BODY, {"x-object-meta-colour": "blue", "content-type": "a/b"}).status == 201
    return site


@pytest.mark.long
@pytest.mark.parametrize("method", ["GET", "HEAD"])
def test_the_headers_describe_the_object_and_no_fragment(stored, method):
    headers = stored.proxy.request(method, stored.path).headers
    assert (headers["etag"], headers["content-length"], headers["x-object-meta-colour"]) == (ETAG, str(LARGE), "blue")
    assert not [name for name in headers if "-ec-" in name or "fragment" in name or "versions" in name]


def test_a_healthy_read_asks_only_for_the_data_fragments(stored):
    stored.nodes.seen.clear()
    assert stored.proxy.get(stored.path).body == BODY
    asked = [(node, method) for kind, node, method, *_ in stored.nodes.seen if kind == "object" and method != "TIMES"]
    assert sorted(asked) == sorted((node, "GET") for node in stored.holders[:2])


@pytest.mark.long
@pytest.mark.parametrize("without", list(combinations(range(4), 2)), ids=str)
def test_an_object_is_read_with_any_two_servers_away(stored, without):
    assert stored.get(without=without).body == BODY
    assert stored.get({"range": "bytes=19999-20000"}, without).body == BODY[19999:20001]


def test_an_object_is_unavailable_with_three_servers_away(stored):
    assert stored.get(without=(0, 1, 3)).status == 503


@pytest.mark.parametrize(
    "text, start, stop",
    [
        ("0-0", 0, 1), ("9999-10000", 9999, 10001), ("20000-39999", 20000, 40000), ("5-", 5, LARGE),
        ("-3", LARGE - 3, LARGE), ("-999999", 0, LARGE), (f"{LARGE - 1}-999999", LARGE - 1, LARGE),
        ("999999-,30000-130000", 30000, 130001),
    ],
)  # fmt: skip
def test_a_range_returns_exactly_its_bytes(stored, text, start, stop):
    answer = stored.proxy.get(stored.path, {"range": f"bytes={text}"})
    assert (answer.status, answer.body) == (206, BODY[start:stop])
    assert answer.headers["content-range"] == f"bytes {start}-{stop - 1}/{LARGE}"


@pytest.mark.parametrize("text, size", [("59990-60010", 21), ("69999-70000", 2), ("60000-60010", 11), ("-7", 7)])
def test_a_short_range_fetches_only_its_bytes_in_one_round(stored, monkeypatch, text, size):
    sent = []
    monkeypatch.setattr(read, "read_slice", lambda *a, **k: sent.append(read_slice(*a, **k)) or sent[-1])
    stored.nodes.seen.clear()
    assert len(stored.proxy.get(stored.path, {"range": f"bytes={text}"}).body) == size
    assert sum(len(body) for _, body in sent) == size
    assert [len(stored.nodes.asked("object", method)) for method in ("GET", "HEAD")] == [2, 0]


@pytest.mark.long
def test_a_short_range_survives_a_damaged_block_and_a_missing_drive(site):
    site.put(BODY)
    assert site.get({"range": "bytes=100000-115000"}, without=[1]).body == BODY[100000:115001]
    site.damage(0, 5)
    assert site.get({"range": "bytes=100000-100099"}).body == BODY[100000:100100]


@pytest.mark.parametrize("text, segments", [("59990-60010", (2, 4)), ("60000-60010", (3, 4)), ("-1", (10, 11))])
def test_servers_without_slices_send_only_the_segments_of_a_range(stored, monkeypatch, text, segments):
    monkeypatch.setattr(read, "read_slice", lambda *_, **__: None)
    stored.nodes.seen.clear()
    assert stored.proxy.get(stored.path, {"range": f"bytes={text}"}).status == 206
    first, stop = (number * fragment_size(stored.nodes.scheme, SEGMENT) for number in segments)
    asked = [environ["HTTP_RANGE"] for environ in stored.nodes.asked("object", "GET")]
    assert asked == ["bytes=-1"] * (2 if text == "-1" else 0) + [f"bytes={first}-{stop - 1}"] * 2


def test_several_ranges_arrive_in_the_requested_order(stored):
    spans = [(150000, 190000), (3, 5), (7, 9), (19990, 100000)]
    answer = stored.proxy.get(stored.path, {"range": "bytes=" + ",".join(f"{a}-{b}" for a, b in spans)})
    message = email.message_from_bytes(f"Content-Type: {answer.headers['content-type']}\r\n\r\n".encode() + answer.body)
    assert [part.get_payload(decode=True) for part in message.get_payload()] == [BODY[a : b + 1] for a, b in spans]
    assert int(answer.headers["content-length"]) == len(answer.body)


@pytest.mark.parametrize(
    "headers, status, size",
    [
        ({"if-match": ETAG}, 200, LARGE),
        ({"if-match": "other"}, 412, 0),
        ({"if-none-match": f'"{ETAG}"'}, 304, 0),
        ({"if-modified-since": "Fri, 01 Jan 2100 00:00:00 GMT"}, 304, 0),
        ({"if-range": f'"{ETAG}"', "range": "bytes=50000-50009"}, 206, 10),
        ({"if-range": '"other"', "range": "bytes=50000-50009"}, 200, LARGE),
        ({"range": "bytes=0-9", "x-backend-ignore-range-if-metadata-present": "X-Object-Meta-Colour"}, 200, LARGE),
        ({"if-match": "blue", "x-backend-etag-is-at": "X-Object-Meta-Colour"}, 200, LARGE),
        ({"range": f"bytes={LARGE}-"}, 416, None),
        ({"range": "bytes=9999999-"}, 416, None),
    ],
)
def test_conditions_apply_to_the_object(stored, headers, status, size):
    answer = stored.proxy.get(stored.path, headers)
    assert answer.status == status
    assert size is None or len(answer.body) == size


@pytest.mark.long
@pytest.mark.parametrize("size", [SMALL, LARGE])
def test_a_damaged_fragment_is_replaced_by_parity(site, size):
    site.put(BODY[:size])
    site.damage(0, 0)
    assert site.get().body == BODY[:size]


@pytest.mark.long
def test_an_object_is_read_if_every_archive_is_damaged_in_another_segment(site):
    # A server would find its own damage if it were asked for the whole archive, or for a part of a small one.
    big = body_of(120 * SEGMENT)
    site.put(big)
    assert site.files(0)[0].stat().st_size > 1 << 20
    for index in range(4):
        site.damage(index, 2 * index + 1)
    assert site.get({"range": "bytes=20000-199999"}).body == big[20000:200000]


@pytest.mark.long
def test_a_body_ends_early_rather_than_with_wrong_bytes(site):
    big = body_of(120 * SEGMENT)
    site.put(big)
    for index in range(3):
        site.damage(index, 5)
    response, received = site.proxy.open("GET", site.path, {"range": "bytes=20000-199999"}), []
    with pytest.raises(BodyLost):
        received.extend(response.body)
    response.close()
    assert b"".join(received) == big[20000:100000]


@pytest.mark.long
@pytest.mark.parametrize("counts", [(2, 2), (4, 2)], ids=str)
def test_a_read_continues_when_two_servers_fail_in_mid_body(tmp_path, counts):
    with running(tmp_path, *counts) as nodes:
        site, big = Site(nodes, **STRONG), body_of(counts[0] * 12 << 20)  # More than the sockets can buffer.
        assert site.put(big).status == 201
        response = site.proxy.open("GET", site.path)
        pieces = iter(response.body)
        received = [next(pieces)]
        nodes.seen.clear()
        for index in (0, 1):
            nodes.cut(site.holders[index], "object")
        assert b"".join([*received, *pieces]) == big
        response.close()
        assert len(nodes.asked("object", "GET")) == 2
