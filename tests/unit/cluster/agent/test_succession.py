"""What a node believes of the holder that hands over to it."""

import base64
import json
import os

import pytest

from objstore.client.errors import ChannelError
from objstore.client.exchange import BoundedResponse
from objstore.cluster.agent.rpc import AgentRpc
from objstore.cluster.agent.succession import CoordinatorUnresponsive, Succession
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.state.members import MembersError
from objstore.cluster.state.membership import Membership, MembersRefused, NotCoordinator
from objstore.cluster.state.ring_install import InstalledRings
from objstore.cluster.strict_json import BadFields
from objstore.core.errors import DomainError
from objstore.ring.builder.file import BuilderFileError
from objstore.runtime.disk.fs import Fs
from tests.support.members import make_member, make_members

ME = make_member(2).id


def taking_over(tmp_path, answer):
    def exchange(_peer, _method, target, *_, **__):
        if isinstance(answer, Exception):
            raise answer
        return BoundedResponse(200, make_members(3).to_json() if target == "/v1/members" else answer, "127.0.0.1")

    membership = Membership(tmp_path, ME, Fs(), make_members(3))
    calls = AgentRpc(lambda: bytes(32), ME, exchange)
    holder, installed = RingCoordinator(tmp_path), InstalledRings(tmp_path, Fs())
    return Succession(tmp_path, membership, holder, installed, calls, Fs()), membership


def handed(files=None, members=None):
    content = {name: base64.b64encode(data).decode() for name, data in (files or {}).items()}
    members = members or make_members(3, term=2, version=2, holder=2)
    return json.dumps({"members": members.to_json().decode(), "files": content}).encode()


OTHERS = make_members(3, term=2, version=2, holder=3)
SAME_TERM = make_members(3, term=1, version=1, holder=2)


@pytest.mark.parametrize(
    ("answer", "error", "reason"),
    [
        pytest.param(b"{", BadFields, "expected JSON", id="cut"),
        pytest.param(b'{"members": "{}", "files": {}}', MembersError, "cluster: expected", id="no members"),
        pytest.param(
            handed({"../../x.builder": b""}), BadFields, "is not a valid name for a ring or builder", id="traversal"
        ),
        pytest.param(
            handed({"swift.conf": b""}), BadFields, "is not a valid name for a ring or builder", id="another file"
        ),
        pytest.param(handed({"object.builder": b"cos\nsystem\n"}), BuilderFileError, "bad builder file", id="a pickle"),
        pytest.param(
            handed(members=make_members(3, term=2, version=2, holder=3)),
            NotCoordinator,
            "handed the coordinator role over to n3",
            id="other",
        ),
        pytest.param(
            handed(members=make_members(3, term=1, version=1, holder=2)), MembersRefused, "two nodes", id="same term"
        ),
        pytest.param(ChannelError("n1: refused"), CoordinatorUnresponsive, "did not hand over .* --lost", id="silent"),
    ],
)
def test_a_hand_over_that_is_none_is_refused_and_nothing_is_taken(tmp_path, answer, error, reason):
    succession, membership = taking_over(tmp_path, answer)
    with pytest.raises(error, match=reason):
        succession.take_over(is_lost=False)
    assert not membership.is_coordinator
    assert [name for name in os.listdir(tmp_path) if not name.endswith("lock")] == []


def test_who_holds_already_need_not_ask(tmp_path):
    succession, membership = taking_over(tmp_path, DomainError("not asked"))
    membership.take_over()
    assert succession.take_over(is_lost=False) == "this node is already the ring coordinator"
