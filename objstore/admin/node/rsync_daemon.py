"""The rsync daemon of a cluster directory: its configuration file and its supervised process."""

import logging
import os
import shutil
from collections.abc import Iterable, Sequence
from functools import partial
from pathlib import Path

from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local import rsyncd
from objstore.cluster.local.peer_allowlist import rsync_allowlist
from objstore.cluster.local.servers import ServerFile
from objstore.cluster.trust.live_traffic import read_policy
from objstore.cluster.trust.rsync_access import ACCESS_FILE, write_access
from objstore.core.wire.identity import cluster_id
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk import presence
from objstore.runtime.disk.errors import NO_SPACE
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import Address, is_free
from objstore.runtime.polling import polls
from objstore.runtime.process.priority import lower_priority
from objstore.runtime.process.supervisor import CannotStart
from objstore.runtime.process.worker import Program, Worker
from objstore.runtime.telemetry import logs

ROLE = "rsync"
PREDECESSOR_S = 35.0
_log = logging.getLogger("objstore.rsync")


def program(directory: ClusterDirectory, servers: Sequence[ServerFile]) -> Program | None:
    """Writes etc/rsyncd.conf and returns the daemon's Program, or None if there is nothing to run.

    Raises CannotStart.
    """
    is_one_node = is_multi_node(directory)
    where = rsyncd.listening(servers, is_of_several=is_one_node)
    if where is None:
        return None
    rsync = shutil.which("rsync")
    if rsync is None:
        _log.warning("rsync is not installed, so replication uses ssync; install rsync and restart to use it")
        return None
    path = directory.etc / rsyncd.FILE_NAME
    try:
        write_access(directory.etc, read_policy(directory.etc), Fs())
        write(directory, servers, where, rsync_allowlist(directory.etc, servers).addresses() if is_one_node else ())
    except OSError as error:
        if error.errno in NO_SPACE:
            _log.warning("%s cannot be written, so replication uses ssync; free some space and reload", path)
            return None
        raise CannotStart([f"{path}: cannot be written ({error.strerror})"]) from None
    log_file = Path("/dev/stdout") if logs.is_streamed() else directory.log_file(ROLE, "-")
    run = partial(_run, rsync, path, log_file, (where.ip, where.port), load_cluster(directory.etc).prefers_repair)
    return Program(ROLE, "-", run, device=f"port {where.port}")


def write(
    directory: ClusterDirectory, servers: Sequence[ServerFile], where: rsyncd.RsyncAddress, others: Iterable[str] = ()
) -> None:
    """Writes etc/rsyncd.conf, which a running daemon rereads for every connection. Raises OSError or ConfigError.

    others: The addresses and networks, besides this node's own, that may push files.
    """
    lock_file = str(directory.run.resolve() / "rsync.lock")
    owner = (os.geteuid(), os.getegid()) if os.geteuid() == 0 else None
    check = rsyncd.TransferCheck(
        str(directory.etc.resolve() / rsyncd.CHECK_NAME), cluster_id(load_cluster(directory.etc).secrets)
    )
    Fs().update_file(check.script, rsyncd.CHECK_SCRIPT.encode())
    access = directory.etc.resolve() / ACCESS_FILE
    if not presence.exists(access):
        write_access(directory.etc, read_policy(directory.etc), Fs())
    text = rsyncd.text(where, rsyncd.modules(servers), lock_file, owner, others, check, str(access))
    Fs().update_file(str(directory.etc / rsyncd.FILE_NAME), text.encode())


def _run(
    rsync: str, configuration: Path, log_file: Path, address: Address, prefers_repair: bool, worker: Worker
) -> None:
    """Replaces the child process with rsync, at the same priority as the replicators.

    Like every supervised process, it exits on SIGTERM and when its parent exits.
    """
    arguments = ["rsync", "--daemon", "--no-detach", f"--config={configuration}", f"--log-file={log_file}"]
    if not prefers_repair:
        lower_priority()
    worker.ready()
    # During a reload, the old rsync exits once this one is ready. If it does not, this one fails and is restarted.
    for _ in polls(PREDECESSOR_S, 0.02):
        if is_free(address):
            break
    os.execv(rsync, arguments)
