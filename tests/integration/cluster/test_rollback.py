"""A node whose directory and drives have gone back in time learns that from its witnesses."""

import shutil
import time

import pytest

from objstore.backend.consistency.sync_state import SyncState, SyncStateStore
from objstore.client.errors import ChannelError
from objstore.cluster.agent import rollback
from objstore.cluster.agent.rpc import AgentRefused, AgentRpc, peer_of
from objstore.cluster.agent.service import own_membership
from objstore.cluster.local.servers import recon_directories, scan_servers
from objstore.cluster.trust.cluster_key import ClusterKeyStore
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.fs import Fs
from tests.support.agents import Agents


class Pair:
    """A node whose drive is in sync, and its only witness."""

    def __init__(self, agents):
        self.witness, self.node = agents.first(), agents.join()
        self.blocking = agents.blocking
        self.is_reachable, self.file = True, self.node.directory.root / "cache/counters/own"
        (server,) = (each for each in scan_servers(self.node.directory) if each.role == "container-server")
        (cache := recon_directories(self.node.directory)[server.node]).mkdir(parents=True, exist_ok=True)
        self.states = SyncStateStore(server.devices, cache, "containers", SystemClock())
        self.states.write(Fs(), "d1", SyncState(frozenset("0"), 1, held=frozenset()))
        assert self.states.has("d1", "0")
        self.restart()

    def body_of(self, peer, method, target, body, timeout_s):
        if not self.is_reachable:
            raise ChannelError("no response")
        return rollback.witness(self.witness.directory, Fs(), body)

    def restart(self):
        self.counter = rollback.NodeCounter(self.node.directory, own_membership(self.node.etc, Fs())[0], self, Fs())

    def run(self, count=3):
        return any([self.counter.exchange(advances=True) for _ in range(count)])


@pytest.fixture
def pair(tmp_path):
    with Agents(tmp_path) as agents:
        yield Pair(agents)


@pytest.mark.long_except("restarted")
@pytest.mark.parametrize("kind", ["restarted", "resumed", "alone at first"])
def test_a_rollback_makes_the_drives_count_as_replaced(pair, kind):
    assert not pair.run()
    snapshot, memory = pair.file.read_bytes(), pair.counter._confirmed
    assert not pair.run(1)
    pair.file.write_bytes(snapshot)
    pair.restart()
    if kind == "resumed":
        pair.counter._confirmed = memory
    if kind == "alone at first":
        pair.is_reachable = False
        assert not pair.run(20)
        pair.is_reachable = True
    assert pair.run(1)
    assert (pair.states.has("d1", "0"), pair.states.unheld("d1", [0], 0)) == (False, [0])
    assert not pair.run()


def test_a_process_that_was_paused_asks_for_itself_and_changes_nothing_unless_it_is_behind(pair):
    assert not pair.run()
    snapshot, witnessed = pair.file.read_bytes(), pair.witness.directory.root / "cache/counters" / pair.node.id
    assert not pair.run(2)
    earlier = witnessed.read_bytes()
    pair.is_reachable = False
    assert not pair.run(1) and pair.counter.has_silent_witness and not pair.counter.verify()
    pair.is_reachable = True
    assert pair.counter.verify() and witnessed.read_bytes() == earlier
    assert pair.states.has("d1", "0") and rollback.last_rollback(pair.node.directory, Fs()) is None
    pair.file.write_bytes(snapshot)
    assert pair.counter.verify()
    assert not pair.states.has("d1", "0") and rollback.last_rollback(pair.node.directory, Fs())


def test_a_witness_responds_to_a_machine_that_still_has_the_time_of_its_snapshot(pair):
    membership, keys = own_membership(pair.node.etc, Fs())[0], ClusterKeyStore(pair.node.etc, Fs())
    calls = AgentRpc(keys.signing, membership.node_id, now_ms=lambda: int(time.time() - 86_400) * 1000)
    counter = rollback.NodeCounter(pair.node.directory, membership, calls, Fs())
    assert not pair.blocking(lambda: counter.exchange(advances=True)) and not counter.has_silent_witness
    with pytest.raises(AgentRefused, match="clock is 864.. s behind"):
        pair.blocking(calls.state, peer_of(membership.members.holding))


def test_restarts_lost_messages_and_lost_files_are_no_rollback(pair):
    witnessed = pair.witness.directory.root / "cache/counters"
    assert not pair.run()
    earlier = (witnessed / pair.node.id).read_bytes()
    for event in (
        pair.restart,
        lambda: setattr(pair, "is_reachable", False),
        lambda: setattr(pair, "is_reachable", True),
        lambda: (witnessed / pair.node.id).write_bytes(earlier),
        lambda: shutil.rmtree(witnessed),
        lambda: pair.file.write_bytes(pair.file.read_bytes().replace(b"[", b"[1")),
        pair.file.unlink,
    ):
        event()
        assert not pair.run()
    assert pair.states.has("d1", "0")
