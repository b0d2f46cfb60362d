"""objstore-object-relinker: does one node's part of the manual procedure for increasing a partition power.

`relink` links every file into its partition under the next power ahead of time. `cleanup` does at once what the object
replicator would do over its next passes. See doc/formats/objects.md.
"""

import argparse
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from objstore.backend.daemon import recon
from objstore.backend.daemon.pace import Pacer
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cli.tool import tool_main, tool_parser
from objstore.core.errors import DeviceUnavailable, DomainError, LockTimeout
from objstore.core.part_power import PowerState
from objstore.core.policy import policy_directory
from objstore.core.wire.identity import cluster_id
from objstore.object.passes.replicate.relink import RelinkJob
from objstore.ring.formats.ring_file import RingFileError
from objstore.ring.identity.drive_label import foreign_label, read_labels
from objstore.ring.policy_rings import policy_ring
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.server import ServerSettings
from objstore.runtime.config.settings import SettingType, boolean, decimal, number
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process.current import CannotDropPrivileges, drop_privileges
from objstore.storage.address import ObjectAddress, is_partition
from objstore.storage.engine import Engine
from objstore.storage.engines import EngineContext, engines_for

NO_POLICY = 2
_STATES = {"relink": "prepared", "cleanup": "increased"}
_WORKERS = SettingType(
    lambda text: None if text == "auto" else max(1, number(0).parse(text)), "auto, or a whole number"
)
_EXAMPLE = """\
example:
  objstore-object-relinker relink --devices /srv/node

Options default to [object-relinker] in CONF. The servers need neither action.
Exit codes: 0 done; 1 errors; 2 no ring is in the action's state; 78 the configuration cannot be used.
"""


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser("objstore-object-relinker", "Relink objects for a higher partition power.", _EXAMPLE)
    add = parser.add_argument
    add("action", choices=tuple(_STATES), help="relink before the increase, cleanup after it")
    add("conf", nargs="?", type=Path, metavar="CONF", help="object server's ini file")
    add("--swift-dir", metavar="DIR", help="directory with the rings")
    add("--devices", metavar="DIR", help="directory with the drives")
    add("--device", action="append", default=[], help="only this drive; repeatable")
    add("--policy", action="append", default=[], help="only this policy; repeatable")
    add("-p", "--partition", action="append", default=[], type=int, help="only this partition; repeatable")
    add("--user", help="run as this user")
    add("--skip-mount-check", dest="mount_check", action="store_const", const="no", help="accept unmounted drives")
    add("--files-per-second", metavar="N", help="rate limit for each drive")
    add("--workers", metavar="N", help="concurrent drives (default: all)")
    add("--stats-interval", metavar="SECONDS", help="time between reports to recon")
    add("--logfile", type=Path, help="append messages here")
    add("--debug", action="store_true", help="report every partition")
    add("--clobber-hardlink-collisions", action="store_true", help="no effect: equal names are no error")
    return parser


def _action_first(words: Sequence[str]) -> Sequence[str]:
    """Moves the action to the front, because CONF may also precede it. An option's value can have the same text."""
    found = [index for index, word in enumerate(words) if word in _STATES]
    index = min(found, key=lambda each: each > 0 and words[each - 1].startswith("-"), default=0)
    return [*words[index : index + 1], *words[:index], *words[index + 1 :]]


@dataclass
class _Run:
    """One run of the command. Each drive has its own thread.

    states: The state of the ring, by the index of each policy to work on.
    """

    arguments: argparse.Namespace
    cluster: Cluster
    devices: Devices
    states: dict[int, PowerState]
    recon_file: Path
    files_per_second: float
    stats_interval_s: float
    say: Callable[[str], None]
    progress: dict[str, dict[str, Any]] = field(default_factory=dict)
    is_stopping: threading.Event = field(default_factory=threading.Event)

    def drive(self, device: str) -> bool:
        """Works on one drive, and returns whether there was no error."""
        powers = {index: state.power for index, state in self.states.items()}
        # Reclaiming tombstones is left to the processes that know the horizon.
        context = EngineContext(
            self.devices, self.cluster.secrets, SystemClock(), Fs(), float("inf"), part_power=powers.get
        )
        engines, errors = engines_for(self.cluster.policies, context), 0
        for index, state in self.states.items():
            entry = {"step": self.arguments.action, "part_power": state.power, "next_part_power": state.next_power}
            try:
                self._policy(engines[index], device, index, entry)
            except (DomainError, OSError) as error:
                errors += 1
                self.say(f"{device}, policy {index}: {error}")
                self._report(device, index, entry | {"stats": {"errors": 1}})
        return not errors

    def _policy(self, engine: Engine, device: str, index: int, entry: dict[str, Any]) -> None:
        path = self.devices.path(device)
        if foreign_label(read_labels(path), cluster_id(self.cluster.secrets)) is not None:
            raise DeviceUnavailable(device, "it belongs to another cluster; check --swift-dir")
        job = RelinkJob(device, device, index, self.states[index], path)
        with Fs().lock(f"{path}/.relink.{policy_directory('objects', index)}.lock", 0.0):
            names = engine.packed(device, index).partitions_with_files()
            present = sorted(map(int, filter(is_partition, names)), reverse=True)
            wanted = [each for each in present if each in self.arguments.partition or not self.arguments.partition]
            is_whole = not self.arguments.partition
            steps = (
                _link(engine, job, wanted) if job.state.name == "prepared" else _clean_up(engine, job, wanted, is_whole)
            )
            stats, pace, reported_s = {"errors": 0, "hash_dirs": 0}, Pacer(self.files_per_second), -float("inf")
            entry |= {"start_time": time.time(), "total_parts": len(wanted), "parts_done": 0, "stats": stats}
            for count in steps:
                stats["hash_dirs"] += count
                if not count:
                    entry["parts_done"] = min(entry["parts_done"] + 1, len(wanted))
                    if self.arguments.debug:
                        self.say(f"{device}, policy {index}: {entry['parts_done']} of {len(wanted)} partitions")
                if time.monotonic() - reported_s >= self.stats_interval_s:
                    reported_s = time.monotonic()
                    self._report(device, index, entry)
                pace.charge(time.monotonic(), count)
                if self.is_stopping.wait(pace.wait_s(time.monotonic())):
                    return
        self._report(device, index, entry | {"parts_done": len(wanted)})
        self.say(f"{device}, policy {index}: {self.arguments.action} done, {stats['hash_dirs']} objects")

    def _report(self, device: str, index: int, entry: dict[str, Any]) -> None:
        """Writes the drive's entry of relinker.recon. The work does not depend on that."""
        now_s, policies = time.time(), self.progress.setdefault(device, {})
        policies[str(index)] = entry | {"timestamp": now_s, "total_time": now_s - entry.get("start_time", now_s)}
        totals = {key: sum(each.get(key, 0) for each in policies.values()) for key in ("parts_done", "total_parts")}
        own = {device: {**totals, "timestamp": now_s, "policies": policies}}
        with suppress(OSError):
            recon.change(self.recon_file, lambda known: {"devices": {**known.get("devices", {}), **own}})

    def report_worker(self, devices: list[str], code: int | None) -> None:
        worker = {"devices": devices, "return_code": code, "timestamp": time.time()}
        with suppress(OSError):
            recon.merge(self.recon_file, {"workers": {str(os.getpid()): worker}})


def _link(engine: Engine, job: RelinkJob, partitions: list[int]) -> Iterator[int]:
    """Yields 1 after each object and 0 after each partition."""
    yield from job.steps(engine, Fs())  # From here on, the drive expects second links.
    for name in map(str, partitions):
        partition = engine.partition(job.device, job.policy_index, name)
        for hash_hex in (each.hash_hex for suffix in partition.suffixes() for each in partition.inventory(suffix)):
            engine.link_ahead(ObjectAddress(job.device, name, job.policy_index, "", hash_hex), job.state.power + 1)
            yield 1
        yield 0


def _clean_up(engine: Engine, job: RelinkJob, partitions: list[int], is_whole: bool) -> Iterator[int]:
    """Yields the number of objects of each step, and 0 after each partition."""
    if is_whole:
        yield from job.steps(engine, Fs())
    for name in map(str, partitions):
        partition = engine.partition(job.device, job.policy_index, name)
        if not partition.suffixes():  # Listing a partition moves its objects.
            with suppress(LockTimeout), partition.replicating(0.0):
                partition.remove_if_empty()
        yield 0


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    pairs = {} if arguments.conf is None else read_ini(arguments.conf).pairs("object-relinker")
    pairs |= {key: value for key, value in vars(arguments).items() if isinstance(value, str)}

    def option(key: str, default: str, kind: SettingType) -> Any:
        try:
            return kind.parse(pairs.get(key, default))
        except ValueError as error:
            raise CommandError(f"{key} = {pairs[key]}: {error}") from None

    def say(text: str) -> None:
        if arguments.logfile is None:
            terminal.say(text)
        else:
            with arguments.logfile.open("a") as file:
                print(text, file=file)

    settings, _ = ServerSettings.from_pairs(pairs)
    if settings.user and os.geteuid() == 0:
        try:
            drop_privileges(settings.user)
        except CannotDropPrivileges as error:
            raise CommandError(str(error)) from None
    cluster = load_cluster(Path(settings.swift_dir))
    states = _states(cluster, arguments.policy, _STATES[arguments.action])
    if not states:
        terminal.report_problem(f"no object ring is in the state {_STATES[arguments.action]!r}; nothing to do")
        return NO_POLICY
    devices = Devices(settings.devices, option("mount_check", "yes", boolean))
    try:
        names = arguments.device or devices.all_names()
    except OSError as error:
        raise CommandError(f"{settings.devices}: {error.strerror}") from None
    run = _Run(
        arguments, cluster, devices, states, recon.recon_file(Path(settings.recon_cache_path), "relinker"),
        option("files_per_second", "0", decimal(0)), option("stats_interval", "300", decimal(0)), say,
    )  # fmt: skip
    workers = option("workers", "auto", _WORKERS) or len(names)
    run.report_worker(names, None)
    with ThreadPoolExecutor(max(1, workers)) as pool:
        try:
            code = OK if all(list(pool.map(run.drive, names))) else FAILED
        finally:
            run.is_stopping.set()
    run.report_worker(names, code)
    return code


def _states(cluster: Cluster, selected: list[str], wanted: str) -> dict[int, PowerState]:
    """Returns the states of those selected policies whose rings are in the wanted one."""
    policies = [cluster.policies.by_name(name) or cluster.policies.by_index(name) for name in selected]
    if None in policies:
        raise CommandError(f"policy {selected[policies.index(None)]}: not in {cluster.swift_dir}/swift.conf")
    try:
        states = {
            policy.index: policy_ring(cluster.swift_dir, policy).current.power_state
            for policy in cluster.policies
            if policy in policies or not policies
        }
    except RingFileError as error:
        raise CommandError(str(error)) from None
    return {index: state for index, state in states.items() if state.name == wanted}


main = tool_main(_parser, _run, _action_first)

if __name__ == "__main__":
    sys.exit(main())
