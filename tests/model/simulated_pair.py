"""Lets objstore's own code pair two simulated clusters, follow the other site and fail over.

That code expects the directory of `objstore up`. The stand-ins here replace the cluster's configuration register, the
scan of the drives for accounts, the users, the cluster key, and the TCP connection of the messages between the sites.
"""

import json
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from objstore.admin.node.site import SiteGuard
from objstore.admin.site import buckets, follower, identities, operations, pairing, store
from objstore.client import site_messages
from objstore.cluster.strict_json import Fields
from objstore.runtime.config.site import SITE_ENTRY
from tests.model.driver import ACCOUNT, Response


@dataclass(frozen=True)
class SimDirectory:
    """The part of a ClusterDirectory that a site needs. copies: The directories of all nodes and proxies."""

    etc: Path
    copies: tuple[Path, ...]

    @property
    def run(self) -> Path:
        return self.etc

    def value(self, name: str) -> str | None:
        path = self.etc / "config.json"
        return json.loads(path.read_text())["config"]["entries"][name]["value"] if path.exists() else None

    def store(self, name: str, value: Callable[[Any], str], *_: object) -> dict:
        text = json.dumps({"config": {"entries": {name: {"value": value(self)}}}})
        for directory in self.copies:
            (directory / "config.new").write_text(text)
            (directory / "config.new").replace(directory / "config.json")
        assert name == SITE_ENTRY
        return {"nodes": []}


def install(request: Callable[[str, str, str, dict, bytes], Response]) -> None:
    """request: Sends a request to the cluster with an IP address."""
    store.read_record = lambda directory: SimpleNamespace(config=directory)
    store.calling_as = nullcontext
    store.store_entry = SimDirectory.store
    buckets.cluster_buckets = lambda directory: SimpleNamespace(creators=[f"{ACCOUNT}/"], notes=[])
    identities.ConfigurationItem.read = lambda *_: {}
    follower.is_multi_node = lambda directory: False
    follower.cluster_safeguards = pairing.cluster_safeguards = lambda directory: []
    site_messages.exchange_once = lambda address, method, target, headers, body, **_: request(
        address[0], method, target, headers, body
    )


def guarded(app: Any, directory: SimDirectory) -> Any:
    return SiteGuard(app, directory)


def act(directory: SimDirectory, **request: object) -> dict:
    """Does what `objstore site` does."""
    return operations.act(directory, Fields.parse(json.dumps(request).encode(), "request"), "model")
