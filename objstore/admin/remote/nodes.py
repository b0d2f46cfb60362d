"""The node operations of a remote cluster, through its console's API. LocalNodes is the equivalent for a directory."""

from dataclasses import dataclass

from objstore.admin.nodes import JoinToken
from objstore.admin.remote.client import ConsoleClient
from objstore.cluster.strict_json import Fields

_TEXT_MAX = 4096


@dataclass(frozen=True, slots=True)
class RemoteNodes:
    """The node operations of a remote cluster. Every method raises the errors of ConsoleClient."""

    console: ConsoleClient

    def stop(self, node: str, *, is_killed: bool) -> None:
        self.console.request(_nothing, "POST", "nodes", node, fields={"action": "stop", "is_killed": is_killed})

    def start(self, node: str) -> None:
        self.console.request(_nothing, "POST", "nodes", node, fields={"action": "start"})

    def new_token(self) -> JoinToken:
        return self.console.request(
            lambda response: JoinToken(response.text("token"), response.text("holder")), "POST", "node-tokens"
        )

    def take_over(self, *, is_lost: bool) -> str:
        return self.console.request(_text, "POST", "holder", fields={"is_lost": is_lost})

    def rotate_key(self) -> str:
        return self.console.request(_text, "POST", "cluster-keys")

    def pause(self, *, is_paused: bool) -> None:
        self.console.request(_nothing, "POST", "steps", fields={"is_paused": is_paused})


def _text(response: Fields) -> str:
    return response.text("text", _TEXT_MAX)


def _nothing(_: Fields) -> None:
    """Ignores a response that only confirms success."""
