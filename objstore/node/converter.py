"""The process that converts a node's objects to another engine. It runs only while swift.conf has `convert_to`.

Each drive has a thread, so that a slow drive does not delay the others. The converter begins after the processes of the
previous stage have ended (cluster/local/engine_settings.py), because they may still write the other form. It can be
killed at any moment.
"""

import logging
import os
import threading
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.conversion_report import ROLE, DriveReport, read_report, write_report
from objstore.cluster.local.engine_settings import EngineStage
from objstore.cluster.local.identity import places_of, storage_identity
from objstore.cluster.local.servers import ServerFile, recon_directories
from objstore.config.cluster import Cluster, load_cluster
from objstore.core.errors import DomainError
from objstore.core.policy import FILE_ENGINE, Policy
from objstore.object.settings import ObjectServerSettings
from objstore.ring.part_powers import part_powers
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import control
from objstore.runtime.process.worker import Program, Worker
from objstore.runtime.telemetry import logs
from objstore.storage.drive import DriveDirectories
from objstore.storage.drive_conversion import ConversionProgress, conversion_pass
from objstore.storage.engines import EngineContext, engines_for

REPORT_EVERY_S = 0.25
RETRY_S = 2.0
"""The pause after a pass that has failed, and between two checks of a finished drive."""
_RESERVE_KEY = "fallocate_reserve"
_log = logging.getLogger("objstore.converter")


def programs(directory: ClusterDirectory, servers: Sequence[ServerFile]) -> list[Program]:
    """Returns a Program for each node, or none if no policy is being converted. Raises ConfigError."""
    cluster = load_cluster(directory.etc)
    if not any(EngineStage.of(policy).moves_objects for policy in cluster.policies):
        return []
    objects = [server for server in servers if server.role == "object-server"]
    return [Program(ROLE, server.node, partial(serve, directory, cluster, server)) for server in objects]


def serve(directory: ClusterDirectory, cluster: Cluster, server: ServerFile, worker: Worker) -> None:
    """Runs in the child process until the supervisor stops it. The threads end with the process."""
    logs.log_to_file(directory.log_file(ROLE, server.node))
    policies = [policy.index for policy in cluster.policies if EngineStage.of(policy).moves_objects]
    converter = NodeConverter(cluster, server, recon_directories(directory)[server.node], policies)

    def run() -> None:
        while not _has_previous_stage_ended(directory):
            time.sleep(REPORT_EVERY_S)
        for _ in converter.run():
            pass

    _start_thread(run)
    worker.ready()
    worker.wait_for_stop()


def _has_previous_stage_ended(directory: ClusterDirectory) -> bool:
    with suppress(control.NotRunning, OSError):
        status = control.send_command(directory.run, {"do": "status"})
        return status["state"] == "ready" and all(row["state"] != "draining" for row in status["processes"])
    return False


def _start_thread(run: Callable[[], None]) -> threading.Thread:
    def guarded() -> None:
        try:
            run()
        except Exception:  # The process boundary: the supervisor starts a new converter, which resumes.
            _log.exception("unexpected error")
            os._exit(1)

    thread = threading.Thread(target=guarded, daemon=True)
    thread.start()
    return thread


class NodeConverter:
    """The conversion of some policies, by index, on one object server's drives. `cache` is the node's recon cache."""

    def __init__(self, cluster: Cluster, server: ServerFile, cache: Path, policies: Collection[int]) -> None:
        self._server = server
        self._cache = cache
        self._policies = [policy for policy in cluster.policies if policy.index in policies]
        self._stopping = threading.Event()
        self._threads: dict[str, threading.Thread] = {}
        self._places = places_of(server)
        with storage_identity(server, cluster):
            self._devices = Devices(server.devices, server.settings.mount_check)
        pairs = server.ini.pairs("app:object-server")
        settings, _ = ObjectServerSettings.from_pairs({key: pairs[key] for key in pairs if key == _RESERVE_KEY})
        context = EngineContext(
            self._devices,
            cluster.secrets,
            SystemClock(),
            Fs(),
            reclaim_age_s=float("inf"),  # Reclaiming tombstones is left to the processes that know the setting.
            reserve=settings.fallocate_reserve,
            part_power=part_powers(cluster.swift_dir, cluster.policies),
        )
        self._engines = engines_for(cluster.policies, context)
        self._progress: dict[tuple[str, int], ConversionProgress] = {}
        """The progress by drive and policy. After its first entry, only the drive's thread changes it."""

    def run(self) -> Iterator[list[DriveReport]]:
        """Converts the drives in the background. It keeps storing and yielding their progress, and never ends."""
        earlier = {(each.drive, each.policy, each.target): each.progress for each in read_report(self._cache)[1]}
        reported = None
        while True:
            names = self._drive_names()
            for name in names - self._threads.keys():
                for policy in self._policies:
                    progress = earlier.get((name, policy.index, policy.convert_to), ConversionProgress())
                    # A packed record that is overlooked would be unreadable afterwards, but a file would not.
                    is_finished = progress.is_finished and policy.convert_to != FILE_ENGINE
                    self._progress[name, policy.index] = replace(progress, is_finished=is_finished)
                self._threads[name] = _start_thread(partial(self._convert_drive, name))
            report = [
                DriveReport(
                    self._server.node, name, policy.index, policy.convert_to, self._progress[name, policy.index]
                )
                for name in sorted(names)
                for policy in self._policies
            ]
            try:
                if report != reported:
                    write_report(self._cache, os.getpid(), report)
                reported = report
            except OSError as error:
                _log.warning("cannot write the report: %s", error)
                time.sleep(RETRY_S)
            yield report
            time.sleep(REPORT_EVERY_S)

    def stop(self) -> None:
        """Waits until every drive has ended its current step."""
        self._stopping.set()
        for thread in self._threads.values():
            thread.join()

    def _drive_names(self) -> set[str]:
        """Returns the drives in the rings, usable or not, and the others from which replication still takes objects."""
        names = set(self._places.current.own_names)
        with suppress(OSError):
            for name in set(self._devices.all_names()) - names:
                with suppress(DomainError):
                    self._devices.path(name)
                    names.add(name)
        return names

    def _convert_drive(self, name: str) -> None:
        while not self._stopping.is_set():
            # A list, so that every policy has its turn.
            if not any([self._advance(name, policy) for policy in self._policies]):
                self._stopping.wait(RETRY_S)

    def _advance(self, name: str, policy: Policy) -> bool:
        """Makes a pass unless the drive is finished. Returns whether another pass should follow at once."""
        key = name, policy.index
        before = self._progress[key]
        try:
            # A request that overlaps the removal of the log creates an empty one. So a drive is finished only by a
            # pass that begins without a log, after a pause.
            had_log = self._has_leftovers(name, policy)
            if before.is_finished and not had_log:
                return False
            for progress in conversion_pass(self._engines[policy.index], name, policy.index, before):
                is_finished = progress.is_finished and not had_log and not self._has_leftovers(name, policy)
                self._progress[key] = replace(progress, is_finished=is_finished)
                if self._stopping.is_set():
                    return False
            if had_log and not self._has_leftovers(name, policy):
                return False
        except (DomainError, OSError) as error:
            self._progress[key] = replace(self._progress[key], is_finished=False, problem=str(error))
        after = self._progress[key]
        if after.problem and after.problem != before.problem:
            _log.warning("device=%s policy=%d: %s", name, policy.index, after.problem)
        if after.is_finished:
            _log.info("converted device=%s policy=%d to=%s objects=%d", *key, policy.convert_to, after.moved)
        return not after.problem and (after.moved != before.moved or bool(before.next_partition))

    def _has_leftovers(self, name: str, policy: Policy) -> bool:
        """Returns whether the drive has a log, even an empty one, that the target engine does not use."""
        log = DriveDirectories(self._devices.path(name)).packed(policy.index)
        return policy.convert_to == FILE_ENGINE and presence.lexists(log)
