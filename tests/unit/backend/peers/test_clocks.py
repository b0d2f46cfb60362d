"""backend/peers/clocks.py: detecting from the peers' Date headers that the local clock is ahead."""

import time
from email.utils import formatdate
from types import SimpleNamespace

import pytest

from objstore.backend.peers.clocks import is_confirmed_by_peers, lead_over_machines, seconds_ahead
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Reply
from objstore.core.wire.clock import UNCONFIRMED_CLOCK
from objstore.ring.model import Device, ReplicaLocation
from objstore.runtime.disk.change_tokens import boot_id
from tests.support.clock import SimClock

NOW = 1_800_000_000.0


class Nodes:
    """Servers by port, each with a Date, or none, or no answer (None)."""

    def __init__(self, *dates):
        self.nodes = [
            ReplicaLocation(Device(number, 1, 1, "127.0.0.1", 6200 + number, "127.0.0.1", 6200 + number, "d1", 1.0))
            for number in range(len(dates))
        ]
        self.dates = dates
        self.asked = []

    def request_all(self, nodes, method, path):
        self.asked += nodes
        return [self._answer(node) for node in nodes]

    def _answer(self, node):
        date = self.dates[node.id]
        if date is None:
            return NodeFailure("silent")
        return Reply(node, 200, {} if date == "" else {"date": date})


def at(offset_s):
    return formatdate(NOW + offset_s, usegmt=True)


@pytest.mark.parametrize(
    ("dates", "ahead"),
    [
        ([at(0), at(0), at(0)], 0),
        ([at(-3600)] * 3, 3600),
        ([at(3600)] * 3, 0),
        ([at(-2)] * 3, 0),
        ([at(-3600), at(0), at(0)], 0),
        ([at(-3600), at(-3600), at(0)], 3600),
        ([None, "", "junk", at(-60)], 60),
        ([None, None], 0),
        ([], 0),
        ([at(-60), at(-3600), None], 1830),
    ],
)
def test_the_middle_of_those_that_answer_counts(dates, ahead):
    nodes = Nodes(*dates)
    assert seconds_ahead(nodes, nodes.nodes, lambda: NOW) == ahead


def test_the_wait_for_an_unresponsive_server_is_no_lead():
    nodes, clock = Nodes(at(0), at(0), None), SimClock(NOW)
    respond = nodes.request_all

    def after_the_timeout(asked, method, path):
        if nodes.nodes[2] in asked:
            clock.advance(10)
        return respond(asked, method, path)

    nodes.request_all = after_the_timeout
    assert seconds_ahead(nodes, nodes.nodes, lambda: clock.now().seconds) == 0


def test_one_device_of_each_server_is_asked_and_not_of_endlessly_many():
    nodes = Nodes(*[at(0)] * 100)
    twice = [*nodes.nodes[:3], *nodes.nodes[:3]]
    seconds_ahead(nodes, twice, lambda: NOW)
    assert len(nodes.asked) == 3
    nodes.asked.clear()
    seconds_ahead(nodes, nodes.nodes, lambda: NOW)
    assert len(nodes.asked) == 16


@pytest.mark.parametrize(
    ("peers", "is_confirmed"),
    [
        ([], False),
        ([(0, "own")], False),
        ([(0, "own"), (0, "own")], False),
        ([(0, "own"), (0, "")], True),
        ([(0, "other")], True),
        ([(-3600, ""), (-3600, "")], False),
        ([(0, "other"), (-3600, ""), (-3600, "")], False),
        ([(0, ""), (-3600, "")], True),
    ],
)
def test_only_independent_clocks_confirm_the_time(peers, is_confirmed):
    """Each peer has an offset, and the kernel that it names if its own time is not confirmed."""
    kernels = {"own": {UNCONFIRMED_CLOCK: str(boot_id())}, "other": {UNCONFIRMED_CLOCK: str(boot_id() + 1)}, "": {}}
    nodes = [
        ReplicaLocation(Device(n, 1, 1, f"127.0.0.{n}", 1, f"127.0.0.{n}", 1, "d1", 1.0)) for n in range(len(peers))
    ]

    def request_all(asked, method, path):
        offset_s, kernel = peers[asked[0].id]
        return [Reply(asked[0], 200, {"date": formatdate(time.time() + offset_s, usegmt=True), **kernels[kernel]})]

    assert is_confirmed_by_peers(SimpleNamespace(request_all=request_all), nodes) == is_confirmed


def machines(*offsets_s):
    nodes = Nodes(*(None if each is None else at(each) for each in offsets_s))
    hosts = [f"127.0.0.{number + 1}" for number in range(len(offsets_s))]
    nodes.nodes = [ReplicaLocation(Device(n, 1, 1, host, 1, host, 1, "d1", 1.0)) for n, host in enumerate(hosts)]
    return nodes


@pytest.mark.parametrize(
    ("offsets_s", "lead_s"),
    [
        ((0, 1, -2), 0),
        ((0, 30, 30), -30),
        ((None, 3600, 3600), -3600),
        ((0, -3600, -3600), 3599),
        ((0, 0, 3600), 0),
        ((0, 0, None), 0),
        ((0, 3600, None), None),
        ((None, None, None), None),
        ((0, 3600), -3600),
        ((0, -3600), 0),
        ((0, None), None),
        ((3600,), -3600),
    ],
)
def test_most_machines_outvote_the_local_clock_and_the_later_of_two(offsets_s, lead_s):
    nodes = machines(*offsets_s)
    assert lead_over_machines(nodes, nodes.nodes, lambda: NOW) == lead_s


def test_slow_responses_do_not_outvote_the_local_clock():
    nodes, clock = machines(0, 0, 0), SimClock(NOW - 10)
    respond = nodes.request_all
    nodes.request_all = lambda *arguments: clock.advance(30) or respond(*arguments)
    assert lead_over_machines(nodes, nodes.nodes[:1], lambda: clock.now().seconds) == 0
