"""A cluster that one peer has founded grows to three replicas while clients use it, and outlives that peer."""

import json
import random
import threading
from contextlib import ExitStack, contextmanager
from functools import partial

import pytest

from objstore.ring.formats.ring_file import load
from tests.cluster.test_configuration import done, first_decision, login, s3
from tests.s3.signing import Signer
from tests.support.cluster import PATIENCE_S, until
from tests.support.peer_nodes import Peer, wait_until_settled
from tests.support.ports import PortBlock

pytestmark = [pytest.mark.cluster, pytest.mark.long]

GROWTH_S = 10 * PATIENCE_S
FORM = {"content-type": "application/x-www-form-urlencoded"}


class Load:
    """A client that changes objects through one node, and reads and lists each through another at once."""

    def __init__(self, signer):
        self.signer, self.stored, self.wrong, self.count = signer, {}, [], 0
        self._chance = random.Random(1)

    def step(self, peers):
        chance, self.count = self._chance, self.count + 1
        here, there, name = chance.choice(peers), chance.choice(peers), f"key{chance.randrange(40):02}"
        if name in self.stored and chance.random() < 0.2:
            self.expect(204, here, "DELETE", f"/bucket/{name}")
            del self.stored[name]
        else:
            headers = {} if name in self.stored else {"if-none-match": "*"}
            self.stored[name] = chance.randbytes(chance.choice((10, 10, 5000, 1_500_000)))
            self.expect(200, here, "PUT", f"/bucket/{name}", self.stored[name], headers)
        self.check(there, name)

    def check(self, peer, name):
        body = self.expect(200 if name in self.stored else 404, peer, "GET", f"/bucket/{name}")
        listing = self.expect(200, peer, "GET", f"/bucket?prefix={name}")
        if body != self.stored.get(name, body) or (f"<Key>{name}</Key>".encode() in listing) != (name in self.stored):
            self.wrong.append(f"{peer.name} has an outdated {name}")

    def expect(self, status, peer, *request):
        found, _, body = s3(peer, self.signer, *request)
        if found != status:
            self.wrong.append(f"{peer.name}: {request[:2]}: {found} {body[:200]}")
        return body

    @contextmanager
    def running(self, peers):
        def run():
            try:
                while not is_over.wait(0.1):
                    self.step(peers)
            except ConnectionError as error:
                self.wrong.append(str(error))

        is_over, thread = threading.Event(), threading.Thread(target=run)
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()


def call_iam(signer, peer, action):
    status, _, body = s3(peer, signer, "POST", "/", f"Action={action}&Version=2010-05-08".encode(), FORM)
    assert status == 200, body
    return body


def replica_counts(peers):
    return {load(path).replica_count for peer in peers for path in peer.directory.etc.glob("*.ring.gz")}


def advice(peer):
    found = json.loads(peer.objstore("status", peer.directory.root, "--json")[1])["advice"]
    return [text for text in found if "ring replicas" in text]


def test_one_replica_becomes_three_under_load_and_the_founder_is_no_longer_needed(tmp_path):
    with ExitStack() as stack:
        ports = PortBlock()
        stack.callback(ports.release)
        founder, second, third = peers = [Peer(tmp_path, n, ports, count=n) for n in (1, 2, 3)]
        for peer in peers:
            stack.callback(peer.close)
        founder.start()
        done(
            founder, "config", "set", *(f"{kind}-replicator.interval=3" for kind in ("account", "container", "object"))
        )
        done(founder, "user", "add", "a:bob", "--key", "k")
        pair = json.loads(done(founder, "user", "add-key", "admin:admin", "--json", "--secrets"))
        client = Load(Signer(pair["id"], pair["secret"]))
        client.expect(200, founder, "PUT", "/bucket")
        iam = partial(call_iam, Signer(pair["id"], pair["secret"], service="iam"))
        iam(founder, "CreateUser&UserName=carol")
        for number in range(30):
            client.stored[f"old{number:02}"] = body = b"%d" % number
            client.expect(200, founder, "PUT", f"/bucket/old{number:02}", body)
        code, output, _ = founder.objstore("ring", "replicas", founder.directory.root, 3, "--yes")
        assert code == 1 and "3 replicas need 3 drives" in output and not advice(founder)

        second.start(), third.start()
        # The advice waits for the moves to both new nodes, and each move takes a minute.
        until(lambda: "3 nodes, but keeps only 1 replica" in "".join(advice(third)), "the advice appears", GROWTH_S, 1)
        assert "object ring: 1 to 3 replicas" in done(third, "ring", "replicas", 3, "--yes")
        founder.crash()
        founder.start()
        for peer in peers:
            until(lambda: s3(peer, client.signer, "GET", "/bucket")[0] == 200, "it serves", 2 * PATIENCE_S, 1)  # noqa: B023
        with client.running(peers):
            until(lambda: replica_counts(peers) == {3}, "the rings have three replicas", GROWTH_S, 1)
            wait_until_settled(peers, GROWTH_S)
        assert client.wrong == [] and client.count > 50 and not advice(third)

        founder.crash()
        for peer in second, third:
            for name in (*client.stored, *(f"key{number:02}" for number in range(40))):
                client.check(peer, name)
            assert b"carol" in iam(peer, "ListUsers")
            iam(peer, f"CreateUser&UserName={peer.name}")
            client.step([second, third])
        assert client.wrong == [] and login(third, "a:bob") == 200
        done(second, "user", "remove", "a:bob")
        done(third, "config", "set", "token_life=600")
        assert first_decision(lambda: login(third, "a:bob")) == 401
        for peer in peers:
            peer.assert_no_traceback()
