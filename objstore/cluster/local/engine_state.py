"""The storage engines of the nodes in one directory, as `objstore engine` reads and changes them, directly or by an
agent."""

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.ini_editor import read_text
from objstore.cluster.local import conversion_report
from objstore.cluster.local.conversion_report import ROWS_MAX, DriveReport
from objstore.cluster.local.engine_settings import EngineStage, may_follow, swift_conf_lock, with_stages
from objstore.cluster.local.identity import drive_paths
from objstore.cluster.local.servers import ServerFile, recon_directories, scan_servers
from objstore.cluster.local.traffic_settings import replace_swift_conf
from objstore.cluster.strict_json import Fields
from objstore.config.cluster import FILE_NAME, load_cluster
from objstore.core.errors import DomainError
from objstore.core.policy import FILE_ENGINE
from objstore.runtime.concurrency.timed_calls import call_on_drives
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import control
from objstore.storage.drive import DriveDirectories

_START = "start it with:"
_DRIVES_S = 2.0


class EngineChangeRefused(DomainError):
    """The change of an engine cannot begin or continue."""


@dataclass(frozen=True, slots=True)
class EngineState:
    """The state of the nodes in one directory.

    stages: The stage of each policy in swift.conf, by index.
    drives: The reports of the converters that are running.
    stranded: The policies with the file engine that have packed objects on a drive.
    pids: The running servers and daemons.
    obstacle: Why the nodes cannot enter another stage now, or "".
    is_reported: Whether every node that should be converting has a current report.
    """

    stages: Mapping[int, EngineStage]
    drives: tuple[DriveReport, ...] = ()
    stranded: frozenset[int] = frozenset()
    pids: frozenset[int] = frozenset()
    obstacle: str = ""
    is_reported: bool = True

    @property
    def is_stopped(self) -> bool:
        """Whether the obstacle lasts until an operator starts something."""
        return _START in self.obstacle

    def is_converted(self, policy_index: int) -> bool:
        """Returns whether the converters have moved all objects of a policy."""
        drives = [each for each in self.drives if each.policy == policy_index]
        is_finished = all(each.progress.is_finished for each in drives)
        return self.stages[policy_index].moves_objects and self.is_reported and is_finished

    def to_json(self) -> bytes:
        policies = [{**row, "is_stranded": row["index"] in self.stranded} for row in _stage_rows(self.stages)]
        return json.dumps(
            {
                "policies": policies,
                "drives": [each.to_json() for each in self.drives],
                "processes": [{"pid": pid} for pid in sorted(self.pids)],
                "obstacle": self.obstacle,
                "is_reported": self.is_reported,
            }
        ).encode()


def state_of(body: bytes) -> EngineState:
    """Parses the output of EngineState.to_json(). Raises BadFields."""
    fields = Fields.parse(body, "engines")
    return EngineState(
        stages_of(body),
        tuple(map(DriveReport.parse, fields.objects("drives", ROWS_MAX))),
        frozenset(row.number("index") for row in fields.objects("policies", ROWS_MAX) if row.truth("is_stranded")),
        frozenset(row.number("pid") for row in fields.objects("processes", ROWS_MAX)),
        fields.text("obstacle"),
        fields.truth("is_reported"),
    )


def encode_stages(stages: Mapping[int, EngineStage]) -> bytes:
    return json.dumps({"policies": _stage_rows(stages)}).encode()


def stages_of(body: bytes) -> dict[int, EngineStage]:
    """Parses the output of encode_stages(). Raises BadFields."""
    rows = Fields.parse(body, "engines").objects("policies", ROWS_MAX)
    return {row.number("index"): EngineStage(row.text("engine"), row.text("convert_to")) for row in rows}


def _stage_rows(stages: Mapping[int, EngineStage]) -> list[dict[str, Any]]:
    return [{"index": index, "engine": each.engine, "convert_to": each.convert_to} for index, each in stages.items()]


def read_state(directory: ClusterDirectory) -> EngineState:
    """Raises ConfigError or OSError."""
    stages = {policy.index: EngineStage.of(policy) for policy in load_cluster(directory.etc).policies}
    stranded = stranded_policies(scan_servers(directory), stages)
    try:
        status = control.send_command(directory.run, {"do": "status"})
    except control.NotRunning:
        obstacle = f"not running; {_START} objstore up {directory.root}"
        return EngineState(stages, stranded=stranded, obstacle=obstacle, is_reported=False)
    pids = frozenset(row["pid"] for row in status["processes"] if row["pid"] and row["role"] != "supervisor")
    drives, is_reported = current_reports(directory, stages, status)
    return EngineState(stages, drives, stranded, pids, _obstacle(status), is_reported)


def current_reports(
    directory: ClusterDirectory, stages: Mapping[int, EngineStage], status: control.Message
) -> tuple[tuple[DriveReport, ...], bool]:
    """Returns the reports of the running converters, and whether none is missing. `status` is the supervisor's."""
    targets = {index: stage.convert_to for index, stage in stages.items() if stage.moves_objects}
    if not targets:
        return (), True
    running = {
        row["pid"] for row in status["processes"] if (row["role"], row["state"]) == (conversion_report.ROLE, "ready")
    }
    reports = [conversion_report.read_report(cache) for cache in recon_directories(directory).values()]
    drives = [each for pid, found in reports if pid in running for each in found]
    current = tuple(each for each in drives if targets.get(each.policy) == each.target)
    is_complete = not drives or {each.policy for each in current} == targets.keys()
    return current, is_complete and all(pid in running for pid, _ in reports)


def _obstacle(status: control.Message) -> str:
    """Returns why the supervisor's processes may not all have the same configuration, or ""."""
    for row in status["processes"]:
        if row["state"] == "held":
            return f"node {row['node']} is stopped; {_START} objstore node start --cluster DIR {row['node']}"
    busy = [row for row in status["processes"] if row["state"] != "ready" and row["role"] != "supervisor"]
    if not busy:
        return ""
    return f"{busy[0]['role']}{'' if busy[0]['node'] == '-' else ' of ' + busy[0]['node']} is {busy[0]['state']}"


def enter_stages(directory: ClusterDirectory, stages: Mapping[int, EngineStage], fs: Fs) -> EngineState:
    """Changes swift.conf and begins a reload. Returns the state before that, whose processes are being replaced.

    Raises EngineChangeRefused, LockTimeout, ConfigError or OSError.
    """
    with swift_conf_lock(directory.etc, fs):
        before = read_state(directory)
        if before.obstacle:
            raise EngineChangeRefused(before.obstacle)
        for index, stage in stages.items():
            _check_stage(before, index, stage)
        if any(stage.convert_to != before.stages[index].convert_to for index, stage in stages.items()):
            for cache in recon_directories(directory).values():
                conversion_report.remove_report(cache)
        reload_with(directory, with_stages(read_text(directory.etc / FILE_NAME), stages), fs)
        return before


def reload_with(directory: ClusterDirectory, text: str, fs: Fs) -> None:
    """Replaces swift.conf and begins a reload, or restores the file and raises EngineChangeRefused. Raises OSError."""
    previous = read_text(directory.etc / FILE_NAME)
    replace_swift_conf(directory.etc, text, fs)
    try:
        reply = control.send_command(directory.run, {"do": "reload"})
    except control.NotRunning:
        return  # The next start reads the new file.
    if not reply.get("ok"):
        replace_swift_conf(directory.etc, previous, fs)
        raise EngineChangeRefused(f"the configuration cannot be reloaded: {reply.get('error')}")


def _check_stage(state: EngineState, policy_index: int, stage: EngineStage) -> None:
    current = state.stages.get(policy_index)
    if current is None:
        raise EngineChangeRefused(f"swift.conf has no policy {policy_index}")
    if not may_follow(current, stage):
        raise EngineChangeRefused(f"policy {policy_index} is now {current}; another command has changed it")
    if current.convert_to and not stage.convert_to and not state.is_converted(policy_index):
        raise EngineChangeRefused(f"policy {policy_index} still has objects to convert")


def stranded_policies(servers: Iterable[ServerFile], stages: Mapping[int, EngineStage]) -> frozenset[int]:
    """Returns the policies with the file engine that have packed records on a responding drive of the servers."""
    policies = [index for index, stage in stages.items() if stage.engine == FILE_ENGINE]

    def packed_on(drive: Path) -> list[int]:
        with suppress(OSError):
            return list(filter(DriveDirectories(str(drive)).has_packed_records, policies))
        return []

    objects = [server for server in servers if server.role == "object-server" and policies]
    calls = {str(drive): partial(packed_on, drive) for server in objects for drive in drive_paths(server)}
    return frozenset(index for found in call_on_drives(calls, _DRIVES_S).values() for index in found)
