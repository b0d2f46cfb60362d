"""Creates the client of a target. The blocking clients of brokers each get a native thread of their own."""

import importlib
from collections.abc import Sequence

from objstore.cluster.event_targets.addresses import TargetAddress
from objstore.jobs.notify.senders.interface import EventMessage, EventSender, SendFailure
from objstore.jobs.notify.senders.webhook import WebhookSender
from objstore.runtime import green

_BROKERS = {"kafka": "KafkaSender", "amqp": "AmqpSender", "redis": "RedisSender"}
"""The class for each kind of broker. The kind is also the name of its module and of the package's extra."""


def sender_for(address: TargetAddress, timeout_s: float) -> EventSender:
    """Returns a client that blocks only green threads. Raises ValueError if it cannot be created."""
    if address.kind == "webhook":
        return WebhookSender(address, timeout_s)
    try:
        module = importlib.import_module(f"{__package__}.{address.kind}")
    except ImportError as error:
        raise ValueError(f"{error}; run on every node: pip install 'objstore[{address.kind}]'") from None
    return _InThread(getattr(module, _BROKERS[address.kind])(address, timeout_s))


class _InThread:
    def __init__(self, sender: EventSender) -> None:
        self._sender = sender
        self._thread = green.ThreadPool(1)

    def send(self, messages: Sequence[EventMessage]) -> list[SendFailure | None]:
        return self._thread.run(self._sender.send, messages)

    def close(self) -> None:
        try:
            self._thread.run(self._sender.close)
        finally:
            self._thread.close()
