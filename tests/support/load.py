"""Clients that write, read and delete through several machines while a test changes the cluster."""

import random
import threading
from contextlib import contextmanager

from tests.support.cluster import PATIENCE_S

CLIENTS = 4
PAUSE_S = 1.0
"""Each client's pause between two objects. Without it, the passes that a test waits for grow ever longer."""


class Load:
    """Each request goes to a random machine. Every object has a name of its own."""

    USER = "load:load"

    def __init__(self, machines, clients=CLIENTS):
        self._machines = list(machines)
        self.written = {}
        self.errors = []
        self._is_over = threading.Event()
        self._threads = [threading.Thread(target=self._client, args=(number,)) for number in range(clients)]

    @contextmanager
    def running(self):
        for thread in self._threads:
            thread.start()
        try:
            yield self
        finally:
            self._is_over.set()
            for thread in self._threads:
                thread.join(PATIENCE_S)

    def _client(self, number):
        chance = random.Random(number)
        for count in range(1 << 30):
            if self._is_over.wait(PAUSE_S):
                return
            name, body = f"/load/{number}-{count}", b"%d" % count * chance.choice((1, 1000, 30000))
            self._expect(201, "PUT", name, body)
            found = self._expect(200, "GET", name)
            if found != body:
                self.errors.append(f"GET {name}: another body")
            if count % 5 == 0:
                self._expect(202, "POST", name)
            if count % 3 == 0:
                self._expect(204, "DELETE", name)
            else:
                self.written[name] = body

    def _expect(self, expected, method, name, body=None):
        machine = random.choice(self._machines)
        try:
            status, _, found = machine.request(method, name, body, user=self.USER)
        except OSError as error:
            status, found = None, error
        if status != expected:
            self.errors.append(f"{method} {name} by {machine.name}: {status} {found!r}")
        return found
