"""A conditional write that only a minority stores succeeds only while its promises exclude its competitors."""

from contextlib import closing

import pytest

from objstore.proxy.server.consistency import conditional_write
from objstore.runtime import green
from objstore.storage.promises import HELD_S
from tests.support.moves import MoveWorld
from tests.support.storage_nodes import StorageNodes, eventually

pytestmark = pytest.mark.usefixtures("low_threshold")

PATH = "/v1/AUTH_a/c/o"
POLICY = "HTTP_X_BACKEND_STORAGE_POLICY_INDEX"


def test_the_proxy_relies_on_a_promise_for_less_time_than_a_server_keeps_it():
    assert conditional_write.EXCLUSIVE_S < HELD_S


@pytest.mark.long
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
@pytest.mark.parametrize("has_expired", [False, True])
def test_a_later_write_stands_in_for_a_promised_one_only_in_time(tmp_path, monkeypatch, method, has_expired):
    with StorageNodes(tmp_path, 3, consistency="strong").decline_write_channels() as nodes:
        first = nodes.proxy()
        first.put("/v1/AUTH_a/c")
        condition = {"If-Match": first.put(PATH, body=b"old").headers["etag"]}
        if has_expired:
            monkeypatch.setattr("objstore.storage.promises.HELD_S", 0.0)
            monkeypatch.setattr(conditional_write, "EXCLUSIVE_S", 0.0)
        arrived, resume = [], green.Future()

        def delay_on_majority(kind, node, environ):
            if (kind, environ["REQUEST_METHOD"]) == ("object", method):
                arrived.append(node)
                if node != 0:
                    resume.wait()
            return False

        nodes.refuses = delay_on_majority
        writing = green.spawn(first.request, method, PATH, condition)
        eventually(lambda: len(arrived) == 3, "the first write has reached all servers")
        nodes.refuses = lambda kind, node, _: (kind, node) == ("object", 0)
        second = nodes.proxy().request(method, PATH, condition if has_expired else {})
        resume.set()
        success = 201 if method == "PUT" else 204
        assert (writing.join().status, second.status) == (503 if has_expired else success, success)


@pytest.mark.sampled
@pytest.mark.parametrize("is_moving", [False, True])
def test_an_upload_whose_promises_have_expired_does_not_succeed_beside_its_competitor(tmp_path, monkeypatch, is_moving):
    with (
        StorageNodes(tmp_path, 3, consistency="strong").decline_write_channels() as nodes,
        closing(MoveWorld(nodes)) as world,
    ):
        first = world.proxy
        first.put("/v1/AUTH_a/c", {"X-Storage-Policy": "silver" if is_moving else "gold"})
        if is_moving:
            world.start("c", "gold")
            world.advance("c")
        condition = {"If-Match": first.put(PATH, body=b"old").headers["etag"]}
        monkeypatch.setattr("objstore.storage.promises.HELD_S", 0.0)
        monkeypatch.setattr(conditional_write, "EXCLUSIVE_S", 0.0)
        admit, statuses = conditional_write.PromisedWrite.admit, []

        def admit_before_competitor(self):
            attempt = admit(self)
            monkeypatch.setattr(conditional_write.PromisedWrite, "admit", admit)
            nodes.refuses = lambda kind, node, environ: (kind, node, environ.get(POLICY)) == ("object", 0, "0")
            statuses.append(nodes.proxy().put(PATH, condition, body=b"competitor").status)
            return attempt

        monkeypatch.setattr(conditional_write.PromisedWrite, "admit", admit_before_competitor)
        statuses.append(first.put(PATH, condition, body=bytes(100_000)).status)
        assert statuses == [201, 503]
        assert first.get(PATH).body == b"competitor"
