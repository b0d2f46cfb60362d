"""Appends messages to a Redis stream or list with redis-py. The calls block."""

import socket
import ssl
from collections.abc import Sequence
from functools import partial
from typing import Any

from redis import Connection, ConnectionPool, Redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from objstore.cluster.event_targets.addresses import TargetAddress
from objstore.jobs.notify.senders.interface import EventMessage, SendFailure, all_or_none
from objstore.runtime.net.client_tls import authorities_file, client_context

_PORT = 6379


class RedisSender:
    def __init__(self, address: TargetAddress, timeout_s: float) -> None:
        self._options = address.options
        tls: dict[str, Any] = {}
        if address.is_tls:
            with authorities_file(address.authorities) as path:
                tls = {"connection_class": _TlsConnection, "context": client_context(path)}
        pool = ConnectionPool(
            host=address.parts.hostname or "",
            port=address.parts.port or _PORT,
            db=int(address.path or 0),
            username=address.user or None,
            password=address.secret or None,
            socket_timeout=timeout_s,
            socket_connect_timeout=timeout_s,
            retry=Retry(NoBackoff(), 0),
            **tls,
        )
        self._client = Redis(connection_pool=pool)

    def send(self, messages: Sequence[EventMessage]) -> list[SendFailure | None]:
        return all_or_none(messages, partial(self._append, messages), self.close)

    def close(self) -> None:
        self._client.connection_pool.disconnect()

    def _append(self, messages: Sequence[EventMessage]) -> None:
        commands = self._client.pipeline(transaction=False)
        for message in messages:
            if "stream" in self._options:
                commands.xadd(self._options["stream"], {"key": message.key, "event": message.body})
            else:
                commands.rpush(self._options["list"], message.body)
        commands.execute()


class _TlsConnection(Connection):
    """A connection with our own TLS context. The library's context always trusts the system's authorities too."""

    def __init__(self, context: ssl.SSLContext, **options: Any) -> None:
        super().__init__(**options)  # type: ignore[no-untyped-call]
        self._context = context

    def _connect(self) -> socket.socket:
        with super()._connect() as plain:  # type: ignore[no-untyped-call]
            return self._context.wrap_socket(plain, server_hostname=self.host)
