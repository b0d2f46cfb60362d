"""Appends messages to a Redis stream or list with redis-py. The calls block."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from redis import Redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from objstore.container.passes.notify.addresses import TargetAddress
from objstore.container.passes.notify.senders.interface import EventMessage, SendFailure, all_or_none

_PORT = 6379


class RedisSender:
    def __init__(self, address: TargetAddress, timeout_s: float) -> None:
        self._options = address.options
        self._client = Redis(
            address.parts.hostname or "",
            address.parts.port or _PORT,
            int(address.path or 0),
            username=address.user or None,
            password=address.secret or None,
            ssl=address.is_tls,
            ssl_ca_data=address.authorities or None,
            ssl_check_hostname=True,
            socket_timeout=timeout_s,
            socket_connect_timeout=timeout_s,
            retry=Retry(NoBackoff(), 0),
        )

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
