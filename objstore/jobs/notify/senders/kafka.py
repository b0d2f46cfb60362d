"""Produces messages to a Kafka topic with confluent-kafka. All in-sync replicas must confirm them. The calls block."""

import logging
from collections.abc import Sequence
from functools import partial
from typing import Any

from confluent_kafka import KafkaException, Producer

from objstore.cluster.event_targets.addresses import TargetAddress
from objstore.jobs.notify.senders.interface import EventMessage, SendFailure
from objstore.runtime.net.client_tls import default_authorities

_SILENT = logging.Logger("kafka", logging.CRITICAL + 1)
"""The library would write every failed connection to standard error. The daemon reports failures itself."""


class KafkaSender:
    def __init__(self, address: TargetAddress, timeout_s: float) -> None:
        self._address = address
        self._timeout_s = timeout_s
        self._producer: Any = None
        self._last_error = ""

    def send(self, messages: Sequence[EventMessage]) -> list[SendFailure | None]:
        results: list[SendFailure | None] = [SendFailure("Kafka did not confirm the message in time")] * len(messages)

        def note(index: int, error: Any, _: object) -> None:
            results[index] = None if error is None else SendFailure(f"Kafka: {error.str()}{self._last_error}")

        try:
            if self._producer is None:
                self._producer = Producer(self._configuration())
            for index, message in enumerate(messages):
                self._producer.produce(self._address.path, message.body, message.key, on_delivery=partial(note, index))
            self._producer.flush(self._timeout_s + 2)
        except (KafkaException, BufferError) as error:
            results = [SendFailure(f"Kafka: {error}")] * len(messages)
        found = list(results)
        if any(found):
            self.close()
        return found

    def close(self) -> None:
        producer, self._producer, self._last_error = self._producer, None, ""
        if producer is not None:
            producer.purge()
            producer.flush(0)

    def _configuration(self) -> dict[str, Any]:
        address = self._address
        configuration: dict[str, Any] = {
            "bootstrap.servers": address.hosts,
            "client.id": "objstore",
            "acks": "all",
            "enable.metrics.push": False,
            "max.in.flight": 1,
            "message.timeout.ms": int(self._timeout_s * 1000),
            "security.protocol": ("SASL_" if address.user else "") + ("SSL" if address.is_tls else "PLAINTEXT"),
            "error_cb": self._note_error,
            "logger": _SILENT,
        }
        if address.user:
            configuration["sasl.mechanism"] = address.options.get("mechanism", "PLAIN").upper()
            configuration |= {"sasl.username": address.user, "sasl.password": address.secret}
        if authorities := address.authorities or (address.is_tls and default_authorities()):
            configuration["ssl.ca.pem"] = authorities
        return configuration

    def _note_error(self, error: Any) -> None:
        """Keeps the first cause, because a message that fails only reports its timeout."""
        self._last_error = self._last_error or f" ({error.str()})"
