"""The limits of users and buckets, on a simulated clock. Two Throttling objects stand for two workers."""

import io
import random

import pytest

from objstore.core.rate_limits import LimitSubject, RateLimit, limits_in
from objstore.http.wsgi.environ import RAW_TARGET, REMOTE_USER
from objstore.http.wsgi.throttle import ASSUMED_BY, THROTTLE
from objstore.proxy.middleware.limits.throttle.edge import Throttling
from objstore.proxy.middleware.limits.throttle.table import allowances_of
from objstore.runtime.shared_memory.pacing import SharedPacing

MIB = 1 << 20
ALICE, TEAM = LimitSubject("user", "team:alice"), LimitSubject("account", "team")
PHOTOS = LimitSubject("bucket", "AUTH_team/photos")


class Node:
    """Time passes during a wait only if `is_sequential`. Otherwise all requests arrive at the same instant."""

    def __init__(self, limits, *, is_sequential=False):
        self.now_s, self.waits, self._is_sequential, shared = 1000.0, [], is_sequential, SharedPacing()
        self._workers = [
            Throttling(self._app, allowances_of(limits, shared).copy, shared, now=lambda: self.now_s, sleep=self._sleep)
            for _ in range(2)
        ]
        self._count = 0

    def _sleep(self, seconds):
        self.waits.append(seconds)
        self.now_s += seconds * self._is_sequential

    def _app(self, environ, start_response):
        throttle = environ[THROTTLE]
        for _ in range(environ.get("early_items", 0)):
            throttle.pace_item()
        if not (throttle.admits_caller(environ) and throttle.admits_to_bucket(environ)):
            return throttle.response()(environ, start_response)
        assert throttle.admits_caller(environ) and throttle.admits_to_bucket(environ)
        for _ in range(environ.get("items", 0)):
            throttle.pace_item()
        start_response("200 OK", [])
        return environ["respond"](environ["wsgi.input"])

    def ask(self, user="team:alice", path="", body=b"", respond=lambda _: (), **more):
        self._count += 1
        path, seen = path or f"/v1/AUTH_team/photos/{self._count}", []
        environ = {"REQUEST_METHOD": "GET", "PATH_INFO": path, RAW_TARGET: path, "respond": respond, **more}
        environ |= {REMOTE_USER: user, "CONTENT_LENGTH": str(len(body)), "wsgi.input": io.BytesIO(body)}
        self.body = self._workers[self._count % 2](environ, lambda *head: seen.extend(head))
        self.line, self.headers = seen[0], dict(seen[1])
        return int(self.line[:3])

    def served(self, count, **request):
        return sum(self.ask(**request) == 200 for _ in range(count))


@pytest.mark.parametrize(
    ("subject", "asked", "is_limited"),
    [
        (ALICE, {}, True),
        (ALICE, {"user": "team,team:ALICE,.access_key"}, True),
        (ALICE, {"user": "other:role/x", ASSUMED_BY: "team:alice"}, True),
        (ALICE, {"user": "team:bob"}, False),
        (ALICE, {"user": "other:alice"}, False),
        (ALICE, {"user": ""}, False),
        (LimitSubject.of_user("team:role/job"), {"user": "team,team::role/Job"}, True),
        (LimitSubject.of_user("team::role/job"), {"user": "team,team::role/Job"}, True),
        (TEAM, {"user": "team:bob"}, True),
        (TEAM, {"user": ".wsgi.tempurl"}, True),
        (TEAM, {"user": "other:bob"}, False),
        (PHOTOS, {"user": ""}, True),
        (PHOTOS, {"user": "other:bob"}, True),
    ],
)
def test_a_limit_admits_one_second_of_its_subjects_requests_across_workers(subject, asked, is_limited):
    assert Node({subject: RateLimit(requests=8)}).served(30, **asked) == (9 if is_limited else 30)


def test_a_bucket_of_the_same_name_in_another_account_has_no_share_in_the_limit():
    node = Node({PHOTOS: RateLimit(requests=1)})
    assert {node.ask(path=f"/v1/AUTH_other/photos/{number}") for number in range(9)} == {200}


def test_a_refusal_is_delayed_and_names_the_limit():
    node = Node({ALICE: RateLimit(requests=1)})
    assert node.served(3) == 2 and len(node.waits) == 1
    assert (node.line, node.headers["Retry-After"]) == ("503 Slow Down", "1")
    assert b"The user has reached its limit of 1 requests per second" in b"".join(node.body)


def test_a_refusal_by_one_limit_charges_no_other():
    node = Node({ALICE: RateLimit(requests=1), TEAM: RateLimit(requests=8)})
    assert node.served(30) + node.served(30, user="team:bob") == 9


def test_each_refusal_lets_one_repetition_wait_for_its_turn_but_not_for_long():
    node = Node({ALICE: RateLimit(requests=1)})
    node.served(2)
    statuses = [node.ask(path="/v1/AUTH_team/photos/same") for _ in range(24)]
    assert statuses == [503, 200] * 10 + [503] * 4
    assert node.waits[1:20:2] == list(range(1, 11))


@pytest.mark.parametrize("seed", range(5))
def test_no_pattern_of_requests_and_repetitions_exceeds_the_rate(seed):
    chance, node, began = random.Random(seed), Node({ALICE: RateLimit(requests=16)}), []
    for _ in range(1500):
        node.now_s += chance.choice((0, 0, 0.001, 0.02, 0.05)) + 3 * (chance.random() < 0.005)
        node.waits.clear()
        if node.ask(path=f"/v1/AUTH_team/photos/{chance.randrange(20)}") == 200:
            began.append(node.now_s + sum(node.waits))
    assert len(began) > 300
    assert all(later - first >= (48 - 16) / 16 - 1e-6 for first, later in zip(began, began[48:], strict=False))


def test_the_items_of_a_bulk_request_are_paced_like_requests():
    node = Node({PHOTOS: RateLimit(requests=8)}, is_sequential=True)
    node.ask(early_items=3, items=22)
    assert node.waits == [1 / 8] * 16


def _into(body):
    buffer, pieces = memoryview(bytearray(MIB)), []
    while size := body.readinto(buffer):
        pieces.append(bytes(buffer[:size]))
    return pieces


@pytest.mark.parametrize("read", [_into, lambda body: [body.read()], lambda body: [body.read(9 * MIB)]])
def test_bodies_in_both_directions_share_the_bandwidth_and_stay_intact(read):
    node, data = Node({ALICE: RateLimit(bandwidth=MIB)}, is_sequential=True), random.Random(1).randbytes(3 * MIB)
    assert node.ask(body=data, respond=read) == 200 and b"".join(node.body) == data
    assert sum(node.waits) == pytest.approx(5) and max(node.waits) < 0.051


def test_a_body_that_sends_itself_is_paced():
    class Sink(list):
        def sendfile(self, fd, offset, count):
            self.append((offset, count))

    class File:
        def transfer(self, sink):
            sink.sendfile(3, 7, 3 * MIB)

    node, sink = Node({PHOTOS: RateLimit(bandwidth=MIB)}, is_sequential=True), Sink()
    node.ask(respond=lambda _: File())
    node.body.transfer(sink)
    assert [offset for offset, _ in sink] == [7, *(offset + count for offset, count in sink[:-1])]
    assert sum(count for _, count in sink) == 3 * MIB and sum(node.waits) == pytest.approx(2)


def test_new_requests_are_refused_while_transfers_are_far_behind():
    node = Node({ALICE: RateLimit(bandwidth=MIB)})
    assert node.served(100, respond=lambda _: (bytes(MIB // 32),)) == 65
    assert b"limit of 1 MiB per second" in b"".join(node.body)


def test_entries_that_this_release_does_not_understand_are_skipped():
    entries = {
        "limit.user.team:a.b": "requests=5 later=1 bandwidth=x",
        "limit.group.g": "requests=5",
        "limit.account.team": None,
        "ratelimit.account_ratelimit": "requests=5",
    }
    assert limits_in(entries.items()) == {("user", "team:a.b"): RateLimit(requests=5)}
