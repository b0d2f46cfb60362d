"""The targets of events in a remote cluster, through its console's API. LocalTargets is the local equivalent."""

from dataclasses import asdict, dataclass
from typing import Any

from objstore.admin.remote.client import ConsoleClient
from objstore.cluster.event_targets.addresses import TargetAddress
from objstore.core.events.targets import EventTarget

_LIST_MAX = 10_000


@dataclass(frozen=True, slots=True)
class RemoteTargets:
    """Every method may raise the errors of ConsoleClient."""

    console: ConsoleClient

    def all(self) -> list[dict[str, Any]]:
        return self.console.request(
            lambda response: [each.plain() for each in response.objects("targets", _LIST_MAX)], "GET", "event-targets"
        )

    def add(self, wanted: EventTarget, address: TargetAddress, *, replaces: bool) -> str:
        fields = {name: getattr(wanted, name) for name in ("name", "accounts", "backlog_limit", "when_full")}
        fields |= {**asdict(address), "replace": replaces}
        return self.console.request(lambda response: response.text("arn"), "POST", "event-targets", fields=fields)

    def test(self, name: str) -> None:
        self.console.request(lambda response: None, "POST", "event-tests", fields={"name": name})

    def remove(self, name: str, *, discards: bool) -> int:
        return self.console.request(
            lambda response: response.number("discarded"), "DELETE", "event-targets", name, fields={"discard": discards}
        )
