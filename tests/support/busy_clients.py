"""Clients that change and verify their own objects in a running cluster, while a test changes the cluster."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

SIZES = (0, 10, 4096, 1 << 16, 200_000, 1_100_000)


class Client:
    """Changes its own objects at random, and checks every response against what it has written."""

    def __init__(self, cluster, name, count, container="c"):
        self._cluster, self._random = cluster, random.Random(name)
        self._paths = [f"/{container}/{name}-{number}" for number in range(count)]
        self._known = {}
        for path in self._paths:
            self._put(path)

    def step(self):
        path = self._random.choice(self._paths)
        self._check(path)
        action = self._random.choice(("put", "post", "delete")) if path in self._known else "put"
        if action == "put":
            self._put(path)
        elif action == "post":
            colour = str(self._random.random())
            assert self._cluster.request("POST", path, None, {"X-Object-Meta-Colour": colour})[0] == 202
            self._known[path] = self._known[path][0], colour
        else:
            assert self._cluster.request("DELETE", path)[0] == 204
            del self._known[path]
        self._check(path)

    def check_all(self):
        for path in self._paths:
            self._check(path)

    def _put(self, path):
        body = self._random.randbytes(self._random.choice(SIZES))
        assert self._cluster.request("PUT", path, body, {"X-Object-Meta-Colour": "new"})[0] == 201
        self._known[path] = body, "new"

    def _check(self, path):
        status, headers, body = self._cluster.request("GET", path)
        found = (body, headers["x-object-meta-colour"]) if status == 200 else status
        assert found == self._known.get(path, 404), path


@contextmanager
def working(clients):
    """Keeps each client busy in a thread. No request may fail."""
    stop = threading.Event()

    def work(client):
        client.step()
        while not stop.wait(0.02):
            client.step()

    with ThreadPoolExecutor(len(clients)) as pool:
        running = [pool.submit(work, client) for client in clients]
        try:
            yield
        finally:
            stop.set()
        for each in running:
            each.result()
    for client in clients:
        client.check_all()
