"""Publishes persistent messages by AMQP 0-9-1 with py-amqp. The calls block.

The broker must confirm each message. One that reaches no queue counts as failed, because the broker would discard it.
"""

import ssl
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from amqp import Connection, Message

from objstore.cluster.event_targets.addresses import TargetAddress
from objstore.jobs.notify.senders.interface import (
    EventMessage,
    SendFailure,
    all_or_none,
)
from objstore.runtime.net.client_tls import authorities_file, default_authorities

_PORT, _TLS_PORT = 5672, 5671
_PERSISTENT = 2


class AmqpSender:
    def __init__(self, address: TargetAddress, timeout_s: float) -> None:
        self._address = address
        self._timeout_s = timeout_s
        self._connection: Any = None
        self._channel: Any = None

    def send(self, messages: Sequence[EventMessage]) -> list[SendFailure | None]:
        return all_or_none(messages, partial(self._publish, messages), self.close)

    def close(self) -> None:
        connection, self._connection, self._channel = self._connection, None, None
        if connection is not None:
            with suppress(OSError):
                connection.collect()

    def _publish(self, messages: Sequence[EventMessage]) -> None:
        if self._channel is None:
            self._connect()
        options = self._address.options
        for message in messages:
            self._channel.basic_publish(
                Message(message.body, content_type="application/json", delivery_mode=_PERSISTENT),
                exchange=options.get("exchange", ""),
                routing_key=options.get("routing_key", ""),
                mandatory=True,
                timeout=self._timeout_s,
                confirm_timeout=self._timeout_s,
            )

    def _connect(self) -> None:
        address, timeout_s = self._address, self._timeout_s
        port = "" if address.parts.port else f":{_TLS_PORT if address.is_tls else _PORT}"
        with authorities_file((address.authorities or default_authorities()) if address.is_tls else "") as path:
            tls = {"server_hostname": address.parts.hostname, "cert_reqs": ssl.CERT_REQUIRED, "ca_certs": path}
            self._connection = Connection(
                address.hosts + port,
                address.user or "guest",
                address.secret or "guest",
                virtual_host=address.path or "/",
                ssl=tls if address.is_tls else False,
                connect_timeout=timeout_s,
                read_timeout=timeout_s,
                write_timeout=timeout_s,
                confirm_publish=True,
            )
            self._connection.connect()
        self._channel = self._connection.channel()
