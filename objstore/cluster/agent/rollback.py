"""Recognizes a machine that was rolled back to a snapshot. Its drives and its records of them then agree on old data.

While clients use a node, it keeps raising a counter for each of a few peers, its *witnesses*. It stores the new value
before it sends it. A witness that remembers a value which the node has not stored therefore proves that the node has
gone back in time, and the node's drives then count as replaced (backend/consistency/sync_state.py).

    DIR/cache/counters/own      <CRC-32> {"series": text, "counts": {witness's ID: [previous value, value]}}
    DIR/cache/counters/<ID>     "<series> <value>", the last that the node with this ID has sent
    DIR/cache/counters/rollback a random text, which changes whenever a rollback is recognized

    > POST /v1/counter          {"node": ID, "series": text, "previous": number, "value": number, "is_query": truth}
    < {"is_behind": truth}

A counter rises by a random step, and only after its witness has confirmed the last one. A node that runs on after its
rollback can thus neither repeat nor overtake the lost values. Without its file, a node begins a new series.
"""

import json
import logging
import secrets
import zlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path

from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.cluster.agent.rpc import AgentRpc, peer_of
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.fan_out import ParallelCaller
from objstore.cluster.local.identity import drive_paths, sync_states
from objstore.cluster.local.servers import recon_directories, scan_servers
from objstore.cluster.state.members import ClusterMember
from objstore.cluster.state.membership import Membership
from objstore.cluster.strict_json import Fields
from objstore.core.errors import DomainError
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs

TARGET = "/v1/counter"
WITNESSES = 3
RESPONSE_S = 2.0
_STEP_MAX = 1 << 16
_LOCK_S = 5 * RESPONSE_S
_OWN, _ROLLBACK = "own", "rollback"
_log = logging.getLogger("objstore.agent")

_Counts = Mapping[str, list[int]]


def witness(directory: ClusterDirectory, fs: Fs, body: bytes) -> bytes:
    """Responds to another node's counter, and remembers it unless that node is behind or only asks.

    Raises BadFields or OSError.
    """
    fields = Fields.parse(body, "counter")
    node, series = fields.hexadecimal("node", 8), fields.hexadecimal("series", 8)
    previous, value = fields.number("previous"), fields.number("value")
    folder, known = _folder(directory), -1
    with suppress(ValueError):
        known_series, text = (fs.content(f"{folder}/{node}") or b"").decode().split()
        known = int(text) if known_series == series else -1
    if known <= previous and known != value and not fields.truth("is_query"):
        fs.make_directories(str(folder))
        fs.replace_unsynced(f"{folder}/{node}", f"{series} {value}".encode())
    return json.dumps({"is_behind": known > previous and known != value}).encode()


class NodeCounter:
    """The counters of this node. Several processes may use them."""

    def __init__(
        self,
        directory: ClusterDirectory,
        membership: Membership,
        calls: AgentRpc,
        fs: Fs,
        at_once: ParallelCaller = call_with_timeout,
    ) -> None:
        self._at_once = at_once
        self._directory = directory
        self._membership = membership
        self._calls = calls
        self._fs = fs
        self._confirmed: _Counts = {}
        self.has_silent_witness = False

    def exchange(self, *, advances: bool) -> bool:
        """Sends the counters, and returns whether the node was rolled back. Its drives are stale by then. Blocks.

        advances: Whether to raise them first. That needs a write to the node's directory.
        Raises ConfigError, DomainError or OSError.
        """
        folder, witnesses = _folder(self._directory), self._witnesses()
        self._fs.make_directories(str(folder))
        with self._fs.lock_directory(str(folder), _LOCK_S):
            series, stored = self._read()
            counts = {node.id: stored.get(node.id, [0, 0]) for node in witnesses}
            for node_id, count in counts.items():
                if advances and self._confirmed.get(node_id) == count:
                    counts[node_id] = [count[1], count[1] + 1 + secrets.randbelow(_STEP_MAX)]
            # A former witness keeps its counter, because it may become one again.
            if not series or stored != {**stored, **counts}:
                series = self._write(series, {**stored, **counts})
            results = self._send(witnesses, series, counts, is_query=False)
            self.has_silent_witness = len(results) < len(witnesses)
            is_behind = any(results.values())
            self._confirmed = {} if is_behind else {node_id: counts[node_id] for node_id in results}
            if is_behind:
                self._disown_drives()
            return is_behind

    def verify(self) -> bool:
        """Works like exchange(), but returns whether a witness has responded, if there is any.

        It takes the lock only after a rollback, so that processes need not wait for a silent witness in turn.
        """
        witnesses = self._witnesses()
        while (found := self._read())[0] and witnesses:
            results = self._send(witnesses, *found, is_query=True)
            if not any(results.values()):
                return bool(results)
            with self._fs.lock_directory(str(_folder(self._directory)), _LOCK_S):
                if self._read() == found:  # Otherwise another process has overtaken the query.
                    self._disown_drives()
                    break
        return True

    def _disown_drives(self) -> None:
        """The new series comes last, because the witnesses then no longer report the rollback."""
        _log.error("this machine was rolled back to an earlier state, so its drives count as replaced")
        for states, drive in states_of_drives(self._directory):
            states.disown(self._fs, drive)
        self._fs.replace_file(f"{_folder(self._directory)}/{_ROLLBACK}", secrets.token_hex(8).encode())
        self._write("", {})

    def _send(self, witnesses: list[ClusterMember], series: str, counts: _Counts, *, is_query: bool) -> dict[str, bool]:
        """Returns whether this node is behind, by the ID of each witness that responds."""
        calls = {
            node.id: partial(self._is_behind, node, series, counts.get(node.id, [0, 0]), is_query) for node in witnesses
        }
        return {node_id: each for node_id, each in self._at_once(calls, RESPONSE_S).items() if each is not None}

    def _witnesses(self) -> list[ClusterMember]:
        """Returns the nodes whose IDs follow this node's."""
        own = self._membership.node_id
        others = (node for node in self._membership.members.nodes if node.id != own)
        return sorted(others, key=lambda node: (node.id < own, node.id))[:WITNESSES]

    def _is_behind(self, node: ClusterMember, series: str, count: list[int], is_query: bool) -> bool | None:
        """Returns None without a valid response."""
        message = {"node": self._membership.node_id, "series": series, "previous": count[0], "value": count[1]}
        request = json.dumps(message | {"is_query": is_query}).encode()
        try:
            body = self._calls.body_of(peer_of(node), "POST", TARGET, request, timeout_s=RESPONSE_S)
            return Fields.parse(body, "response").truth("is_behind")
        except DomainError, OSError:
            return None

    def _read(self) -> tuple[str, _Counts]:
        """Returns no series if the file is missing or damaged."""
        with suppress(ValueError, TypeError, KeyError, AttributeError):
            checksum, text = (self._fs.content(f"{_folder(self._directory)}/{_OWN}") or b"").split(b" ", 1)
            if int(checksum, 16) == zlib.crc32(text):
                found = json.loads(text)
                return found["series"], found["counts"]
        return "", {}

    def _write(self, series: str, counts: _Counts) -> str:
        """Returns the series, which is a new one in place of none."""
        series = series or secrets.token_hex(8)
        text = json.dumps({"series": series, "counts": counts}).encode()
        self._fs.replace_file(f"{_folder(self._directory)}/{_OWN}", b"%08x %b" % (zlib.crc32(text), text))
        return series


def last_rollback(directory: ClusterDirectory, fs: Fs) -> bytes | None:
    """Returns a value that differs for each rollback, or None if none is recorded. Raises OSError."""
    return fs.content(f"{_folder(directory)}/{_ROLLBACK}")


def states_of_drives(directory: ClusterDirectory) -> Iterator[tuple[SyncStateStore, str]]:
    """Yields each sync state of a directory's servers with the name of its drive. Raises ConfigError."""
    cluster, caches = load_cluster(directory.etc), recon_directories(directory)
    for server in scan_servers(directory):
        for states in sync_states(server, cluster, caches[server.node]) if server.node in caches else ():
            yield from ((states, drive.name) for drive in drive_paths(server))


def _folder(directory: ClusterDirectory) -> Path:
    return directory.root / "cache" / "counters"
