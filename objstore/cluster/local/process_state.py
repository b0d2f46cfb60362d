"""The processes of one directory, as a command that reloads them reads them, directly or by an agent."""

import json
from dataclasses import dataclass

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.ini_editor import read_text
from objstore.cluster.local.traffic_settings import replace_swift_conf
from objstore.cluster.strict_json import Fields
from objstore.core.errors import DomainError
from objstore.runtime.config.cluster import FILE_NAME, load_cluster
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import control

_START = "start it with:"
_PROCESSES_MAX = 100_000
_POLICIES_MAX = 10_000


class ReloadRefused(DomainError):
    """A change that needs a reload cannot begin or continue."""


@dataclass(frozen=True, slots=True)
class ProcessState:
    """pids: The running servers and daemons. obstacle: Why they cannot be reloaded now, or "".
    policies: The indexes of the policies in swift.conf.
    """

    pids: frozenset[int]
    obstacle: str
    policies: frozenset[int]

    @property
    def is_stopped(self) -> bool:
        """Whether the obstacle lasts until an operator starts something."""
        return _START in self.obstacle

    def to_json(self) -> bytes:
        processes = [{"pid": pid} for pid in sorted(self.pids)]
        policies = [{"index": index} for index in sorted(self.policies)]
        return json.dumps({"processes": processes, "obstacle": self.obstacle, "policies": policies}).encode()


def state_of(body: bytes) -> ProcessState:
    """Parses the output of ProcessState.to_json(). Raises BadFields."""
    fields = Fields.parse(body, "processes")
    pids = frozenset(row.number("pid") for row in fields.objects("processes", _PROCESSES_MAX))
    policies = frozenset(row.number("index") for row in fields.objects("policies", _POLICIES_MAX))
    return ProcessState(pids, fields.text("obstacle"), policies)


def read_state(directory: ClusterDirectory) -> ProcessState:
    """Raises ConfigError or OSError."""
    policies = frozenset(policy.index for policy in load_cluster(directory.etc).policies)
    try:
        status = control.send_command(directory.run, {"do": "status"})
    except control.NotRunning:
        return ProcessState(frozenset(), f"not running; {_START} objstore up {directory.root}", policies)
    pids = frozenset(row["pid"] for row in status["processes"] if row["pid"] and row["role"] != "supervisor")
    return ProcessState(pids, _obstacle(status), policies)


def reload_with(directory: ClusterDirectory, text: str, fs: Fs) -> None:
    """Replaces swift.conf and begins a reload, or restores the file and raises ReloadRefused. Raises OSError."""
    previous = read_text(directory.etc / FILE_NAME)
    replace_swift_conf(directory.etc, text, fs)
    try:
        reply = control.send_command(directory.run, {"do": "reload"})
    except control.NotRunning:
        return  # The next start reads the new file.
    if not reply.get("ok"):
        replace_swift_conf(directory.etc, previous, fs)
        raise ReloadRefused(f"the configuration cannot be reloaded: {reply.get('error')}")


def _obstacle(status: control.Message) -> str:
    """Returns why the supervisor's processes may not all have the same configuration, or ""."""
    for row in status["processes"]:
        if row["state"] == "held":
            return f"node {row['node']} is stopped; {_START} objstore node start --cluster DIR {row['node']}"
    busy = [row for row in status["processes"] if row["state"] != "ready" and row["role"] != "supervisor"]
    if not busy:
        return ""
    return f"{busy[0]['role']}{'' if busy[0]['node'] == '-' else ' of ' + busy[0]['node']} is {busy[0]['state']}"
