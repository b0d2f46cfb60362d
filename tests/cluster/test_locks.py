"""Objects as locks: clients acquire and release a lock by creating and deleting it while nodes die. Two never hold
it."""

import hashlib
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import count, cycle

import pytest

from tests.support.cluster import PATIENCE_S, Cluster

pytestmark = pytest.mark.cluster

UNSURE = (409, 500, 503)
"""What does not say whether it was done."""
NO_ANSWER = (503, {}, b"")


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path / "c") as found:
        assert found.request("PUT", "/c")[0] == 201
        yield found


class Client:
    """number: tells it from others. Each body that it writes is another one."""

    def __init__(self, cluster, number):
        self._cluster = cluster
        self.number = number
        self._bodies = map(f"{number}.{{}}".format, count())

    def ask(self, method, name, headers=(), body=b""):
        try:
            return self._cluster.request(method, f"/c/{name}", body, dict(headers))
        except ConnectionError:
            return NO_ANSWER

    def create(self, name):
        """The body that is there now, if it is this client's; None while another one's is."""
        body = next(self._bodies).encode()
        if self.ask("PUT", name, {"If-None-Match": "*"}, body)[0] == 201:
            return body
        # A request with a missing or indeterminate response may still have succeeded.
        status, _, found = self.ask("GET", name)
        return found if status == 200 and found.startswith(f"{self.number}.".encode()) else None

    def delete(self, name, body):
        """What this client has created, and nothing else, until that is sure."""
        etag = hashlib.md5(body).hexdigest()
        while self.ask("DELETE", name, {"If-Match": etag})[0] in UNSURE:
            pass


class Turns:
    """State that the lock's owner changes. It stays correct only under mutual exclusion."""

    def __init__(self):
        self.taken = self.total = 0
        self.collisions = []
        self._holders = set()

    def take(self, client):
        self._holders.add(client.number)
        self.collisions += [set(self._holders)] if len(self._holders) > 1 else []
        before = self.total
        time.sleep(0.001)  # Long enough for another thread to come between.
        self.total = before + 1
        self.taken += 1
        self._holders.remove(client.number)


@pytest.mark.long
@pytest.mark.parametrize(("clients", "seconds"), [(5, 8), (30, 30)], ids=["few", "many"])
def test_clients_take_turns_while_nodes_die(cluster, clients, seconds):
    turns, is_over = Turns(), threading.Event()

    def work(number):
        client, chance = Client(cluster, number), random.Random(number)
        while not is_over.is_set():
            body = client.create("lock")
            if body is None:
                is_over.wait(chance.uniform(0, 0.2))
                continue
            turns.take(client)
            client.delete("lock", body)

    with ThreadPoolExecutor(clients) as pool:
        working = [pool.submit(work, number) for number in range(clients)]
        try:
            began_s = time.monotonic()
            for node in cycle(cluster.nodes):
                with cluster.killed(node):
                    is_over.wait(2)
                elapsed_s = time.monotonic() - began_s
                if elapsed_s >= seconds and turns.taken >= clients:
                    break
                assert elapsed_s < seconds + PATIENCE_S, f"{turns.taken} turns"
        finally:
            is_over.set()
        for each in working:
            each.result()
    assert not turns.collisions
    assert turns.total == turns.taken


@pytest.mark.long
@pytest.mark.parametrize(
    ("clients", "names"),
    [(12, 5), pytest.param(100, 50, marks=pytest.mark.long)],
    ids=["few", "many"],
)
def test_of_all_who_create_a_name_one_does(cluster, clients, names):
    everybody = [Client(cluster, number) for number in range(clients)]
    with ThreadPoolExecutor(clients) as pool:
        for name in range(names):
            answers = pool.map(lambda client, name=name: client.ask("PUT", name, {"If-None-Match": "*"}), everybody)
            assert [status for status, _, _ in answers].count(201) == 1
