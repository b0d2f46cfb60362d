"""Runs operations as generators. Each yields a round of requests, and gets the responses that have arrived.

A round maps replicas to functions. The result of a function is its response. A response is missing if the request was
lost, or if it will be delivered after the round has ended. An operation can also crash at any point.
"""

from dataclasses import dataclass, field


class Unavailable(Exception):
    """The operation ends with 503."""


@dataclass
class _Round:
    operation: object
    waiting: int
    responses: dict = field(default_factory=dict)


class Network:
    """The faults are drawn for each run. With `partitions`, an operation may reach only some of the replicas."""

    def __init__(self, random, count):
        self.random, self._count = random, count
        self.loss = random.choice([0.0, 0.0, 0.1, 0.25])
        self.crashes = random.choice([0.0, 0.0, 0.05, 0.2])
        self.partitions = random.choice([0.0, 0.5, 1.0, 1.0])
        self._reached = {}
        self.now = 0
        self._messages = []

    def start(self, operation, delay=0):
        size, majority = self._count, self._count // 2 + 1
        if self.random.random() < self.partitions:
            size = self.random.choice([1, majority, majority, max(majority, size - 1)])
        self._reached[operation] = self.random.sample(range(self._count), size)
        self._send(lambda: self._resume(operation, None), delay)

    def run(self):
        """Delivers everything."""
        while self._messages:
            message = min(self._messages, key=lambda each: each[0])
            self._messages.remove(message)
            self.now = message[0]
            message[1]()

    def heal(self):
        self.loss = self.crashes = self.partitions = 0.0

    def _send(self, deliver, delay):
        self._messages.append((self.now + delay + self.random.random(), deliver))

    def _resume(self, operation, responses):
        try:
            requests = operation.send(responses)
        except (StopIteration, Unavailable):
            return None
        if self.random.random() < self.crashes:
            for replica in self._reached[operation]:
                if replica in requests and self.random.random() < 0.5:
                    self._send(requests[replica], 0)
            return operation.close()
        current = _Round(operation, len(requests))
        if not requests:
            self._send(lambda: self._resume(operation, {}), 0)
        for replica, request in requests.items():
            self._request(current, replica, request)
        return None

    def _request(self, current, replica, request):
        def end(is_delivered):
            if is_delivered:
                current.responses[replica] = request()
            current.waiting -= 1
            if not current.waiting:
                self._resume(current.operation, current.responses)

        is_away = replica not in self._reached[current.operation]
        is_answered = not is_away and self.random.random() >= self.loss
        if not (is_answered or is_away) and self.random.random() < 0.5:
            self._send(request, self.random.choice([0, 5, 40]) * self.random.random())
        self._send(lambda: end(is_answered), self.random.choice([0, 0, 0, 3, 15]) * self.random.random())
