"""How a cluster is that runs in a directory: what its supervisor, daemons and disks say, and the verdict on it.

For `objstore status` and the browser console.
"""

from __future__ import annotations

import time
from dataclasses import asdict, dataclass
from typing import Any

from objstore.cluster.consistency import consistency
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.servers import recon_directories
from objstore.cluster.status_facts import gather
from objstore.cluster.verdict import Facts, Reason, Verdict, reasons, verdict
from objstore.daemon import recon
from objstore.runtime import control


@dataclass(frozen=True, slots=True)
class Status:
    """supervisor: its answer to "status", with a row for each process. daemons: a row for each of each node. reasons:
    what speaks against OK, the worst first."""

    supervisor: control.Message
    daemons: list[dict[str, Any]]
    facts: Facts
    reasons: list[Reason]

    @property
    def verdict(self) -> Verdict:
        return verdict(self.reasons)

    def to_json(self) -> dict[str, Any]:
        """Any: what JSON has."""
        return {
            **{name: value for name, value in self.supervisor.items() if name != "ok"},
            "daemons": self.daemons,
            "verdict": self.verdict.value,
            "reasons": [asdict(reason) for reason in self.reasons],
        }


def cluster_status(directory: ClusterDirectory, supervisor: control.Message) -> Status:
    """Blocks for status_facts.DEADLINE_S, and somewhat longer where there are other machines. Raises nothing: what
    cannot be found out is a reason."""
    daemons = daemon_rows(directory)
    facts = gather(directory, supervisor["processes"], daemons)
    return Status(supervisor, daemons, facts, reasons(facts, time.time()))


def status_json(directory: ClusterDirectory, supervisor: control.Message) -> dict[str, Any]:
    """Status.to_json(), and `consistency`, for which other machines are asked."""
    status = cluster_status(directory, supervisor)
    return {**status.to_json(), "consistency": consistency(directory, status.reasons)}


def daemon_rows(directory: ClusterDirectory) -> list[dict[str, Any]]:
    """What every daemon of every node says of itself (daemon/runner.py), with its name and node. One whose recon file
    cannot be read is left out."""
    rows = []
    for node, path in recon_directories(directory).items():
        try:
            entries = recon.read(recon.recon_file(path, recon.DAEMONS))
        except OSError:
            continue
        rows += [
            {**entry, "daemon": name, "node": node}
            for name, entry in sorted(entries.items())
            if isinstance(entry, dict)
        ]
    return rows
