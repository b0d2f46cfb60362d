"""Sends each message as one POST. A 2xx status confirms it, whatever its body, and redirects are not followed."""

from collections.abc import Sequence

from objstore.cluster.event_targets.addresses import TargetAddress
from objstore.http.client.external import ServiceClient, ServiceError, ServiceTrust
from objstore.http.client.service_url import parse_url
from objstore.http.status import is_success
from objstore.jobs.notify.senders.interface import EventMessage, SendFailure
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.runtime.net.client_tls import authorities_file

CONCURRENCY = 8
_REJECTIONS = frozenset({400, 409, 413, 415, 422, 500})
"""The statuses that may concern only one message. All others count as a failure of the target."""


class WebhookSender:
    def __init__(self, address: TargetAddress, timeout_s: float) -> None:
        self._address = address
        self._timeout_s = timeout_s
        self._headers = [("User-Agent", "objstore")]
        if address.secret:
            self._headers.append(("Authorization", ("" if " " in address.secret else "Bearer ") + address.secret))
        with authorities_file(address.authorities) as path:
            self._client = ServiceClient(trust=ServiceTrust(path), connect_timeout_s=timeout_s, timeout_s=timeout_s)

    def send(self, messages: Sequence[EventMessage]) -> list[SendFailure | None]:
        results: list[SendFailure | None] = [None] * len(messages)
        outages: list[SendFailure] = []
        by_key: dict[str, list[int]] = {}
        for index, message in enumerate(messages):
            by_key.setdefault(message.key, []).append(index)

        def send_in_order(indexes: list[int]) -> None:
            for index in indexes:
                failure = results[index] = outages[0] if outages else self._post(messages[index])
                if failure is not None and not failure.is_rejected:
                    outages.append(failure)

        bounded_map(CONCURRENCY, send_in_order, list(by_key.values()))
        return results

    def close(self) -> None:
        self._client.close()

    def _post(self, message: EventMessage) -> SendFailure | None:
        address, headers = self._address, [("Content-Type", message.content_type), *self._headers]
        try:
            status = self._client.status_of("POST", address.url, headers, message.body, deadline_s=self._timeout_s)
        except ServiceError as error:
            return SendFailure(str(error).replace(parse_url(address.url).loggable, address.shown))
        return (
            None if is_success(status) else SendFailure(f"POST {address.shown}: status {status}", status in _REJECTIONS)
        )
