"""The process that keeps a node of a multi-machine cluster at the cluster's configuration, under `objstore up`.

It polls the register, applies what the node lacks, publishes credentials that were edited in the node's files, and
renews the lease of the proxy and the console (config_lease.py). The storage servers need no lease, so nodes that start
together cannot wait for each other. It is not part of the agent, which stops with `objstore node stop`.
"""

import contextlib
import logging
import os
from functools import partial

from objstore.admin.configuration.credentials import is_credential
from objstore.admin.configuration.replica import ConfigReplica, latest_of_nodes
from objstore.admin.node.config_lease import LEASE_S, ConfigLease, lease_clock_s
from objstore.admin.node.rollback_watch import guard_process
from objstore.admin.node.watchdog import spawn_watchdog
from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.configuration.agreement import UNCONFIRMED_FILE
from objstore.cluster.configuration.console_sessions import LOGOUTS_ENTRY
from objstore.cluster.configuration.record import read_record
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import PROXY_NODE
from objstore.cluster.state.config_summary import OTHER_ROOT_KEYS, UNCONFIRMED
from objstore.core.errors import DomainError, LockTimeout
from objstore.proxy.server.register import RegisterUnavailable, WrongRegisterKey
from objstore.runtime import green
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.site import SITE_ENTRY
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process.worker import Program, Worker
from objstore.runtime.telemetry import logs

ROLE = "config"
POLL_S = 5.0
_RETRY_S = 1.0
_LOCK_S = 2.0
"""A command may hold the lock for a whole reload, and the lease must be renewed meanwhile."""
_READY_S = 2.0
_BUSY = "another process is still applying a change"
_log = logging.getLogger("objstore.config")


def new_lease(directory: ClusterDirectory) -> ConfigLease | None:
    """Returns None if all nodes are in this directory, which then needs no follower either."""
    return ConfigLease() if is_multi_node(directory) else None


def lease_after_reload(directory: ClusterDirectory, lease: ConfigLease | None) -> ConfigLease | None:
    """Returns the lease for the next processes. A cluster that has just been opened gets its first one, which is valid
    at once, because no other node can have changed the configuration."""
    if lease is None and (lease := new_lease(directory)) is not None:
        lease.renew(lease_clock_s())
    return lease


def program(directory: ClusterDirectory, lease: ConfigLease) -> Program:
    """Returns the Program. The first start waits a moment for the lease, and a reload does not."""
    ready_s, lease.has_follower = 0.0 if lease.has_follower else _READY_S, True
    return Program(ROLE, PROXY_NODE, partial(_serve, directory, lease, ready_s))


class ConfigFollower:
    """The state between polls. Its methods block, and raise DomainError, ConfigError or OSError."""

    def __init__(self, directory: ClusterDirectory, lease: ConfigLease) -> None:
        self._directory = directory
        self._lease = lease
        self._replica = ConfigReplica(directory, is_follower=True)
        self._settled: object = None
        """The register's ETag and the files' signature when there was last nothing to do."""
        self.lacks_root_keys = False
        """Whether another node has been started with new root keys, which this one has not been given."""

    def poll(self) -> None:
        began_s, replica = lease_clock_s(), self._replica
        assert replica.register is not None
        try:
            stored, etag = replica.register.read(is_writer=False)
        except RegisterUnavailable as error:
            self._confirm_with_nodes(began_s, error)
            if isinstance(error, WrongRegisterKey):
                with replica.files.locked(_LOCK_S):
                    replica.synchronize()
            return
        state = etag, self._signature()
        if state == self._settled:
            self._lease.renew(began_s)
            return
        # The rest may fail or take long, which must not stop a node that has the current credentials.
        record = read_record(self._directory)
        latest = record.config.merged(stored).entries
        missing = [name for name, entry in latest.items() if entry != record.config.entries.get(name)]
        is_current = not any(map(is_credential, missing)) and {SITE_ENTRY, LOGOUTS_ENTRY}.isdisjoint(missing)
        if is_current and (self._lease.left_s > 0 or not (missing or record.needs_reload)):
            self._renew(began_s)
        with replica.files.locked(_LOCK_S):
            try:
                replica.files.apply(stored)
                is_current = True
            finally:
                if is_current:
                    self._renew(began_s)
            replica.synchronize()
        with contextlib.suppress(ConfigError):  # The node has no proxy, or no users of its own.
            self.lacks_root_keys = any(pair.lacks_secret for pair in AccessKeyFile.open(self._directory, Fs()).lines())
        self._settled = state

    def _confirm_with_nodes(self, began_s: float, cause: RegisterUnavailable) -> None:
        """Asks the other nodes instead, so that the loss of the register's few drives does not stop a large cluster."""
        if self._lease.left_s > LEASE_S / 2:
            return
        config = latest_of_nodes(self._directory, str(cause), needs_quorum=load_cluster(self._directory.etc).is_strong)
        if config != read_record(self._directory).config:
            with self._replica.files.locked(_LOCK_S):
                self._replica.files.apply(config)
        self._renew(began_s)

    def _renew(self, began_s: float) -> None:
        self._replica.files.wait_for_proxy()
        self._lease.renew(began_s)

    def _signature(self) -> list[tuple[str, int, int]]:
        etc = self._directory.etc
        paths = (
            *presence.matching(etc, "*.conf"),
            *presence.matching(etc, "*.conf.d/*.conf"),
            *presence.matching(etc, "config.json"),
        )
        return sorted((path.name, (status := os.stat(path)).st_ino, status.st_mtime_ns) for path in paths)


def _serve(directory: ClusterDirectory, lease: ConfigLease, ready_s: float, worker: Worker) -> None:
    logs.log_to_file(directory.log_file(ROLE, PROXY_NODE))
    guard_process(directory.etc, lease)
    stop, watchdog = green.Future(), spawn_watchdog()
    loop = green.spawn(_run, directory, lease, worker, stop)
    green.call_after(ready_s, worker.ready)
    worker.wait_for_stop()
    stop.set()
    loop.join()  # This process may be waiting for the very reload that replaces it.
    if watchdog is not None:
        watchdog.kill()


def _run(directory: ClusterDirectory, lease: ConfigLease, worker: Worker, stop: green.Future) -> None:
    pool, follower = green.ThreadPool(1), ConfigFollower(directory, lease)
    logged, shown, quiet_until_s = "", None, lease_clock_s() + POLL_S
    while not stop.is_set:
        problem = _try_poll(pool, follower)
        worker.ready()
        if problem not in (logged, _BUSY):
            _log.warning("%s", f"cannot follow the configuration: {problem}" if problem else "following it again")
            logged = problem
        # Nodes that start together need a moment, which status need not report.
        is_refusing = lease.left_s <= 0 and lease_clock_s() > quiet_until_s
        refusal = f"{UNCONFIRMED}: {problem}" if is_refusing else OTHER_ROOT_KEYS * follower.lacks_root_keys
        if refusal != shown:
            _show(directory, refusal)
        shown = refusal
        with contextlib.suppress(green.TimedOut):
            stop.wait(_RETRY_S if problem == _BUSY or lease.left_s < LEASE_S / 2 else POLL_S)


def _try_poll(pool: green.ThreadPool, follower: ConfigFollower) -> str:
    try:
        pool.run(follower.poll)
        return ""
    except LockTimeout:
        return _BUSY
    except ConfigError as error:
        return str(error.problems[0])
    except (DomainError, OSError) as error:
        return str(error)
    except Exception as error:  # A failed poll must not end the loop; the next one may succeed.
        _log.exception("unexpected error")
        return repr(error)


def _show(directory: ClusterDirectory, refusal: str) -> None:
    """Leaves the reason for status, or removes it."""
    with contextlib.suppress(OSError):
        if refusal:
            (directory.run / UNCONFIRMED_FILE).write_text(refusal, encoding="utf-8")
        else:
            (directory.run / UNCONFIRMED_FILE).unlink()
