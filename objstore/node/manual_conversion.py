"""The conversion of a machine whose servers run as separate services, for `objstore engine --conf`.

No supervisor can reload these servers. Each call therefore enters one stage (cluster/local/engine_settings.py), and the
operator reloads the servers before the next. The call that ends the conversion first moves the objects itself.
"""

import os
import time
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

from objstore.admin.configuration.lowering import lower_local_drives
from objstore.admin.native_buckets import native_buckets, refuse_native
from objstore.cluster.local.conversion_report import DriveReport, remove_report
from objstore.cluster.local.engine_settings import EngineStage, stages_to, write_stages
from objstore.cluster.local.engine_state import EngineChangeRefused, stranded_policies
from objstore.cluster.local.identity import drive_paths
from objstore.cluster.local.servers import RECON_KEY, ServerFile, scan_server
from objstore.config.cluster import FILE_NAME, load_cluster
from objstore.config.inifile import DEFAULT
from objstore.core.entries import ENTRIES_FORMAT
from objstore.core.policy import PACKED_ENGINE
from objstore.daemon.settings import RECON_DIRECTORY
from objstore.node.converter import NodeConverter
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process.current import acting_as
from objstore.runtime.process.table import ONCE, ProcessInfo, objstore_processes
from objstore.storage.drive import DriveDirectories

_SERVER_FILES = ("{}-server.conf", "{}-server.conf.d", "{}-server/*.conf*", "*/{}-server.conf")


def advance(
    etc: Path, policies: Collection[int], target: str, on_progress: Callable[[Sequence[DriveReport]], None]
) -> EngineStage | None:
    """Takes some policies one stage towards an engine. Returns the stage, or None if they have the engine already.

    Raises DomainError, ConfigError or OSError.
    """
    servers = _servers(etc, "object")
    current = {each.index: EngineStage.of(each) for each in load_cluster(etc).policies if each.index in policies}
    stages, stranded = stages_to(target), stranded_policies(servers, current)
    steps = {
        index: stages.index(stage) + 1 if stage in stages and index not in stranded else 0
        for index, stage in current.items()
    }
    if (step := min(steps.values())) == len(stages):
        return None
    if outdated := _outdated_processes(etc):
        raise EngineChangeRefused(
            f"{outdated[0].role} (pid {outdated[0].pid}) is older than the last change of {FILE_NAME}; reload every "
            "server and daemon of this machine, wait until the old processes have ended, and repeat this command"
        )
    moving = [index for index in steps if steps[index] == step]
    _check_formats(
        etc, servers, [index for index in moving if current[index].engine == PACKED_ENGINE != stages[step].engine]
    )
    if target != PACKED_ENGINE:
        _lower_databases(etc)
    for server in servers:
        if stages[step].convert_to:
            remove_report(_cache_of(server))
        else:
            _convert(etc, server, moving, on_progress)
    write_stages(etc, dict.fromkeys(moving, stages[step]), Fs())
    return stages[step]


def _servers(etc: Path, kind: str) -> list[ServerFile]:
    paths = sorted({path for pattern in _SERVER_FILES for path in presence.matching(etc, pattern.format(kind))})
    return [scan_server(path, f"{kind}-server", path.parent.name) for path in paths]


def _lower_databases(etc: Path) -> None:
    """The operator has lowered stored_format in the file, so this machine's databases may still have checksums."""
    for kind in ("account", "container"):
        for server in _servers(etc, kind):
            with acting_as(_owner_of(server.devices, f"{kind}s")):
                lower_local_drives(server.swift_dir, kind, drive_paths(server))


def _check_formats(etc: Path, servers: Sequence[ServerFile], leaving: Collection[int]) -> None:
    """Refuses while a policy that leaves the packed engine has native buckets, or while buckets can become native.

    The machines are converted one at a time, so a proxy's own stage says nothing about the other machines.
    """
    cluster = load_cluster(etc)
    if leaving:
        drives = [DriveDirectories(str(drive)) for server in servers for drive in drive_paths(server)]
        is_marked = any(each.has_had_entries(index) for each in drives for index in leaving)
        refuse_native(native_buckets(cluster, leaving, has_had_entries=is_marked), "leaving the packed engine")
    if cluster.stored_format >= ENTRIES_FORMAT:
        raise EngineChangeRefused(
            f"a bucket could get the native format of versions during the conversion; set stored_format = 4 in "
            f"{FILE_NAME} on every machine and reload the servers, and raise it again when all machines are converted"
        )


def _outdated_processes(etc: Path) -> list[ProcessInfo]:
    """Returns the processes that may have read an earlier swift.conf. A parent only supervises its workers."""
    processes, changed_s = objstore_processes(), (etc / FILE_NAME).stat().st_mtime
    parents = {each.parent_pid for each in processes}

    def is_configured_here(process: ProcessInfo) -> bool:
        path = Path(process.title.removesuffix(ONCE).split(" ", 3)[-1])
        return path.is_absolute() and any(each.is_relative_to(etc) for each in (path, path.resolve()))

    old = [each for each in processes if each.pid not in parents and time.time() - each.age_s < changed_s]
    return [each for each in old if each.role.startswith(("object-", "proxy-")) and is_configured_here(each)]


def _convert(
    etc: Path, server: ServerFile, policies: Collection[int], on_progress: Callable[[Sequence[DriveReport]], None]
) -> None:
    cluster = load_cluster(etc)
    converter = NodeConverter(cluster, server, _cache_of(server), policies)
    with acting_as(_owner_of(server.devices, "objects")):
        try:
            for drives in converter.run():
                on_progress(drives)
                if all(each.progress.is_finished for each in drives):
                    return
        finally:
            converter.stop()


def _owner_of(devices: Path, datadir: str) -> os.stat_result | None:
    """Returns the status of a data directory that belongs to a user other than root."""
    found = [path.stat() for path in devices.glob(f"*/{datadir}*")] if os.geteuid() == 0 else []
    return next((each for each in found if each.st_uid), None)


def _cache_of(server: ServerFile) -> Path:
    return Path(server.ini.pairs(DEFAULT).get(RECON_KEY) or RECON_DIRECTORY)
