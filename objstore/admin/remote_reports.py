"""How a cluster elsewhere is, by the API of its console: the same JSON values as where its files are."""

from __future__ import annotations

from typing import Any

from objstore.admin.remote import Console, texts
from objstore.cluster.strict_json import Fields

_LIST_MAX = 100_000


def remote_ring_status(console: Console) -> dict[str, Any]:
    """As ring_facts.ring_status()."""

    def read(answer: Fields) -> dict[str, Any]:
        found = answer.plain()
        rings = [
            {name: value for name, value in ring.plain().items() if name != "shares"}
            for ring in answer.objects("rings", _LIST_MAX)
        ]
        return {
            "version": found["version"],
            "rings": rings,
            "notes": texts(answer, "notes"),
            "nodes": [node.plain() for node in answer.objects("nodes", _LIST_MAX)],
            "steps": answer.text("steps", _LIST_MAX),
        }

    return console.ask(read, "GET", "rings")


def remote_node_status(console: Console) -> dict[str, Any]:
    """As status_json(), of the console's own directory."""
    return console.ask(Fields.plain, "GET", "processes")


def remote_cluster_report(console: Console) -> dict[str, Any]:
    """As cluster_report()."""
    return console.ask(
        lambda answer: {name: value for name, value in answer.plain().items() if name in _REPORTED}, "GET", "cluster"
    )


def remote_day(console: Console, step: int) -> tuple[list[dict[str, Any]], list[str]]:
    """(as cluster_day(), sentences about machines whose requests are missing)."""

    def read(answer: Fields) -> tuple[list[dict[str, Any]], list[str]]:
        return [span.plain() for span in answer.objects("spans", _LIST_MAX)], texts(answer, "notes")

    return console.ask(read, "GET", "requests", str(step))


_REPORTED = ("verdict", "reasons", "consistency", "nodes")
