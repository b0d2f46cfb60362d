"""When a node acts to recognize a rollback of its machine (cluster/agent/rollback.py) or of one of its drives."""

import logging
import math
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path

from objstore.admin.node.config_lease import ConfigLease
from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.agent.rollback import WITNESSES, NodeCounter, last_rollback, states_of_drives
from objstore.cluster.agent.rpc import AgentRpc
from objstore.cluster.agent.service import own_membership
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.fan_out import ParallelCaller
from objstore.cluster.local.servers import recon_directories
from objstore.cluster.state.membership import Membership
from objstore.cluster.trust.cluster_key import ClusterKeyStore
from objstore.core.errors import DomainError
from objstore.runtime import green, pauses
from objstore.runtime.concurrency.timed_calls import call_in_executor, call_with_timeout
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import wake_stamps
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import expendable

_BUSY_EVERY_S = 1.0
"""A rollback by less than about twice this time can go unnoticed."""
_IDLE_EVERY_S = 10.0
"""An idle node only repeats its counters, so that its disk can sleep."""
_STOP_S = 3.0
"""A drive that is asleep or hung delays the stop no longer."""
_ERRORS = (ConfigError, DomainError, OSError)
_log = logging.getLogger("objstore.agent")


def check_before_start(directory: ClusterDirectory) -> list[str]:
    """Makes the drives of a rolled-back machine stale before any server runs, and returns a line that says so.

    The threads run in another process, because the supervisor must have none when it forks.
    """
    if not is_multi_node(directory) or not expendable.result_of(partial(_was_rolled_back, directory)):
        return []
    return ["this machine was rolled back to an earlier state; its drives are stale until the others have filled them"]


def note_stop(directory: ClusterDirectory) -> None:
    """Makes a drive stale if it comes back from a snapshot that predates this stop. The servers have ended."""

    def outdate_copies(states: SyncStateStore, drive: str) -> None:
        with suppress(OSError):  # A drive that takes no write has hardly changed since its last pass.
            states.outdate_copies(Fs(), drive)

    with suppress(*_ERRORS):
        calls = {each: partial(outdate_copies, *each) for each in states_of_drives(directory)}
        call_with_timeout(calls, _STOP_S)


def guard_process(swift_dir: Path, lease: ConfigLease | None = None) -> None:
    """Makes this process ask the witnesses after a pause, before it uses a new connection (runtime/pauses.py)."""
    directory = ClusterDirectory(swift_dir.resolve().parent)
    if is_multi_node(directory):
        known = None
        with suppress(OSError):
            known = last_rollback(directory, Fs())
        at_once = partial(call_in_executor, ThreadPoolExecutor(WITNESSES))
        pauses.guard_with(partial(_check_after_pause, directory, at_once, known, lease))


def _check_after_pause(
    directory: ClusterDirectory, at_once: ParallelCaller, known: bytes | None, lease: ConfigLease | None
) -> bool:
    """Ends a process that was rolled back, whose caches and unfinished requests have the snapshot's data.

    known: The last rollback before the process started.
    """
    try:
        is_checked = _counter(directory, own_membership(directory.etc, Fs())[0], at_once).verify()
        if last_rollback(directory, Fs()) in (known, None):
            return is_checked
    except _ERRORS as error:
        raise ConnectionAbortedError(f"cannot check whether this machine was rolled back: {error}") from None
    if lease is not None:
        lease.revoke()
    _log.error("this process was rolled back with its machine, and starts again")
    os._exit(os.EX_TEMPFAIL)


def _was_rolled_back(directory: ClusterDirectory) -> bool:
    with suppress(*_ERRORS):  # The agent reports these.
        counter = _counter(directory, own_membership(directory.etc, Fs())[0])
        return counter.exchange(advances=False) or counter.exchange(advances=True)
    return False


def _counter(
    directory: ClusterDirectory, membership: Membership, at_once: ParallelCaller = call_with_timeout
) -> NodeCounter:
    calls = AgentRpc(ClusterKeyStore(directory.etc, Fs()).signing, membership.node_id)
    return NodeCounter(directory, membership, calls, Fs(), at_once)


class RollbackWatch:
    """The exchanges of a running agent."""

    def __init__(self, directory: ClusterDirectory, membership: Membership) -> None:
        self._counter = _counter(directory, membership)
        self._caches = list(recon_directories(directory).values())
        self._pool = green.ThreadPool(1)
        self._problem = ""
        self._task = green.spawn(self._run)

    def stop(self) -> None:
        """Lets the witnesses know how far the node has come."""
        self._task.kill()
        self._pool.run(self._exchange, True)

    def _run(self) -> None:
        sent_s = -math.inf
        while True:
            is_busy = self._pool.run(self._is_busy)
            if is_busy or self._counter.has_silent_witness or green.monotonic() - sent_s >= _IDLE_EVERY_S:
                self._pool.run(self._exchange, is_busy)
                sent_s = green.monotonic()
            green.sleep(_BUSY_EVERY_S)

    def _is_busy(self) -> bool:
        ages_s = (wake_stamps.age_s(cache, wake_stamps.ACTIVITY) for cache in self._caches)
        return any(age_s is None or age_s < wake_stamps.AWAKE_S for age_s in ages_s)

    def _exchange(self, advances: bool) -> None:
        try:
            self._counter.exchange(advances=advances)
            self._problem = ""
        except _ERRORS as error:
            if str(error) != self._problem:
                _log.error("a rollback of this machine would go unnoticed: %s", error)
            self._problem = str(error)
