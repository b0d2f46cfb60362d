"""The reports of a remote cluster, fetched from its console's API.

They have the same JSON form as the local reports.
"""

from typing import Any

from objstore.admin.remote.client import ConsoleClient, texts
from objstore.cluster.strict_json import Fields

_LIST_MAX = 100_000


def remote_ring_status(console: ConsoleClient) -> dict[str, Any]:
    """Returns the remote equivalent of ring_status()."""

    def read(response: Fields) -> dict[str, Any]:
        found = response.plain()
        rings = [
            {name: value for name, value in ring.plain().items() if name != "shares"}
            for ring in response.objects("rings", _LIST_MAX)
        ]
        return {
            "version": found["version"],
            "rings": rings,
            "notes": texts(response, "notes"),
            "nodes": [node.plain() for node in response.objects("nodes", _LIST_MAX)],
            "steps": response.text("steps", _LIST_MAX),
        }

    return console.request(read, "GET", "rings")


def remote_cluster_report(console: ConsoleClient) -> dict[str, Any]:
    """Returns the remote equivalent of cluster_report()."""
    return console.request(Fields.plain, "GET", "processes")


def remote_day(console: ConsoleClient, step: int) -> tuple[list[dict[str, Any]], list[str]]:
    """Returns the time spans as cluster_day() does, and messages about the nodes whose requests are not included."""

    def read(response: Fields) -> tuple[list[dict[str, Any]], list[str]]:
        return [span.plain() for span in response.objects("spans", _LIST_MAX)], texts(response, "notes")

    return console.request(read, "GET", "requests", str(step))
