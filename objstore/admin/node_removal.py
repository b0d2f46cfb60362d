"""Stopping a node of a single-machine cluster when it leaves the rings, and starting it when it returns."""

import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local import removed_nodes
from objstore.cluster.local.servers import is_in_rings
from objstore.cluster.rebalance.changes import AddDrives, Change, RemoveNode
from objstore.core.errors import DomainError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import control

_JOURNAL_ENTRY = re.compile(r'did="(node remove|drive add) ([^\s"]+)')


class NotReloaded(DomainError):
    """The rings were changed, but the running processes do not match them yet."""


@contextmanager
def updating_node_processes(directory: ClusterDirectory, change: Change) -> Iterator[None]:
    """Stops or starts the affected node after the block has changed the rings. Raises NotReloaded or OSError."""
    if is_multi_node(directory) or not isinstance(change, RemoveNode | AddDrives):
        yield
        return
    node = change.node.name
    if isinstance(change, RemoveNode):
        # Write the marker first. It has no effect while the rings include the node, and a later crash cannot lose it.
        removed_nodes.mark(directory, node, Fs())
        yield
        _reload(directory, node)
        return
    yield
    if removed_nodes.is_marked(directory, node):
        removed_nodes.unmark(directory, node, Fs())
        _reload(directory, node)


def mark_earlier_removals(directory: ClusterDirectory) -> None:
    """Marks the nodes that an earlier release removed, which left only an entry in the journal."""
    if is_multi_node(directory):
        return
    with suppress(OSError):  # Without a journal, such a node is started as before.
        journal = directory.log_file("changes", "-").read_text(errors="replace")
        last_change = {node: change for change, node in _JOURNAL_ENTRY.findall(journal)}
        for node in directory.node_names():
            is_unmarked = last_change.get(node) == "node remove" and not removed_nodes.is_marked(directory, node)
            if is_unmarked and not is_in_rings(directory, node):
                removed_nodes.mark(directory, node, Fs())


def _reload(directory: ClusterDirectory, node: str) -> None:
    try:
        reply = control.send_command(directory.run, {"do": "reload", "node": node})
    except control.NotRunning:
        return
    if not reply.get("ok"):
        raise NotReloaded(
            f"the rings were changed, but the processes of {node} were not: {reply.get('error')}; correct that, then "
            f"restart the cluster with: objstore down {directory.root} && objstore up {directory.root}"
        )
