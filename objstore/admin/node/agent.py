"""The agent process of a node, run by `objstore up` or objstore-agent.

The process serves the agent's API over TLS on the node's address. On the ring coordinator it also runs the distribution
rounds.
"""

import contextlib
import logging
import math
import ssl
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from objstore.admin.configuration import replica
from objstore.admin.configuration.settings import node_values
from objstore.admin.node import rsync_daemon
from objstore.admin.node.rollback_watch import RollbackWatch
from objstore.admin.node.steps import round_pause_s
from objstore.admin.node.watchdog import spawn_watchdog
from objstore.admin.reports.node_report import peer_report
from objstore.admin.reports.progress_monitor import partition_sizes_report
from objstore.admin.reports.request_history import day_report
from objstore.admin.reports.stored_buckets import buckets_report
from objstore.admin.reports.stored_totals import totals_report
from objstore.admin.usage import usage_report
from objstore.cluster.activity.node_records import NodeRecords
from objstore.cluster.activity.pages import node_response
from objstore.cluster.agent import service
from objstore.cluster.agent.app import AgentApp
from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.agent.protocol_check import ProtocolCheck
from objstore.cluster.agent.service import Agent
from objstore.cluster.directory import MEMBERS_FILE, ClusterDirectory
from objstore.cluster.formation.endpoint import PeerEndpoint, member_state
from objstore.cluster.formation.secret import read_key
from objstore.cluster.local import rsyncd, upgrade_record
from objstore.cluster.local.peer_allowlist import rsync_allowlist
from objstore.cluster.local.servers import proxy_exposure, read_servers, scan_servers
from objstore.cluster.trust.certificate import CERTIFICATE_FILE, KEY_FILE
from objstore.core.errors import DomainError
from objstore.core.usage import PERIODS
from objstore.http.server.limits import ServerLimits
from objstore.http.server.listener import Server
from objstore.http.transport.tls import server_context
from objstore.http.wsgi.environ import WSGIApp
from objstore.runtime import green
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process.supervisor import CannotStart
from objstore.runtime.process.worker import Program, Worker
from objstore.runtime.telemetry import logs

ROLE = "agent"
LIMITS = ServerLimits(
    head_timeout_s=10.0, keepalive_timeout_s=5.0, client_timeout_s=10.0, body_bytes_per_s=10_000.0, max_connections=512
)
_THREADS = 8
"""Number of concurrent calls from other agents. Rounds and changes are rare, and each one waits for file I/O."""
_log = logging.getLogger("objstore.agent")


def program(directory: ClusterDirectory, *, is_alone: bool = False) -> Program | None:
    """Returns the agent's Program, or None if the directory is not a node of a multi-machine cluster.

    is_alone: The agent is the only program under this supervisor and logs to standard error.
    Raises CannotStart.
    """
    if not is_multi_node(directory):
        return None
    try:
        membership, _ = service.own_membership(directory.etc, Fs())
    except DomainError as error:
        raise CannotStart([str(error)]) from None
    me = membership.me
    assert me is not None, "found by its certificate"
    return Program(
        ROLE,
        me.name,
        partial(serve, directory, is_alone),
        addresses=((me.ip, me.agent_port),),
        origin=f"{directory.etc / MEMBERS_FILE}: agent_port",
    )


def serve(directory: ClusterDirectory, is_alone: bool, worker: Worker) -> None:
    """Runs in the child process until the supervisor stops it. Raises CannotStart.

    The standard library is not patched for green threads here, so that native threads can use sockets and logging.
    """
    if not is_alone:
        logs.log_to_file(directory.log_file(ROLE, worker.program.node))
    rounds, served, tls = _prepare(directory)
    (sock,) = worker.sockets.values()
    http = Server(sock, _application(directory, served, rounds), limits=LIMITS, logger=_log, tls=tls)
    task = green.spawn(http.serve)
    watchdog = spawn_watchdog()
    loop = green.spawn(rounds.run, served, directory.etc)
    watch = RollbackWatch(directory, served.membership)
    green.sleep(0)
    _log.info("serving role=%s node=%s address=%s:%d", ROLE, worker.program.node, *worker.program.addresses[0])
    worker.ready()
    worker.wait_for_stop()
    # During a reload, the new agent is already running the rounds and may have a newer member list.
    loop.kill()
    watch.stop()
    http.drain(worker.grace_s)
    task.join()
    if watchdog is not None:
        watchdog.kill()
    _log.info("stopped role=%s node=%s", ROLE, worker.program.node)


def _prepare(directory: ClusterDirectory) -> tuple[_Rounds, service.Agent, ssl.SSLContext]:
    """Returns the round scheduler, the agent and the server's TLS context. Raises CannotStart."""
    try:
        gate = rsync_allowlist(directory.etc, scan_servers(directory))
        rounds = _Rounds(green.ThreadPool(_THREADS), gate.addresses, partial(_admit_to_rsync, directory))
        served = service.open_agent(
            directory,
            call_with_timeout,
            wake=rounds.wake,
            reports={
                "status": partial(peer_report, directory),
                "requests": partial(day_report, directory),
                "totals": partial(totals_report, directory),
                "buckets": partial(buckets_report, directory),
                **{f"usage-{period}": partial(usage_report, directory, period) for period in PERIODS},
                "sizes": partial(partition_sizes_report, directory),
                "proxy": partial(proxy_exposure, directory),
                "config": partial(node_values, directory),
                upgrade_record.REPORT: partial(upgrade_record.member_report, directory.etc),
            },
            configure=partial(replica.receive, directory),
            records=partial(node_response, NodeRecords.beside(directory.etc)),
        )
        tls = server_context(str(directory.etc / CERTIFICATE_FILE), str(directory.etc / KEY_FILE))
    except DomainError as error:
        raise CannotStart([str(error)]) from None
    except ConfigError as error:
        raise CannotStart([str(problem) for problem in error.problems]) from None
    except OSError as error:
        raise CannotStart([f"{directory.etc / CERTIFICATE_FILE}: cannot be used ({error})"]) from None
    return rounds, served, tls


def _application(directory: ClusterDirectory, served: Agent, rounds: _Rounds) -> WSGIApp:
    """Returns the agent's API. A node that was started with --peers also serves the peers that have no cluster yet."""
    app, key, me = AgentApp(served, rounds.in_thread), read_key(directory.etc), served.membership.me
    if key is None or me is None:
        return ProtocolCheck(app)
    state = partial(member_state, directory, served.membership, key)
    return ProtocolCheck(PeerEndpoint(key, me.ip, me.fingerprint, state, rounds.in_thread, app))


def _admit_to_rsync(directory: ClusterDirectory, addresses: Sequence[str]) -> None:
    servers = read_servers(directory)
    where = rsyncd.listening(servers, is_of_several=True)
    if where is not None:
        rsync_daemon.write(directory, servers, where, addresses)


class _Rounds:
    """The scheduler of the ring coordinator's rounds, which runs one every few seconds and right after a change."""

    def __init__(
        self,
        pool: green.ThreadPool,
        addresses: Callable[[], Sequence[str]],
        on_addresses: Callable[[Sequence[str]], None],
    ) -> None:
        """Stores two callbacks, which both run in a native thread.

        addresses: Returns the addresses that may connect, according to the rings, the members and the configuration.
        on_addresses: Is called with these addresses whenever they change.
        """
        self._pool = pool
        self._find_addresses = addresses
        self._on_addresses = on_addresses
        self._addresses: Sequence[str] = ()
        self._is_requested = False
        self._due = green.Future()
        self._problems: dict[str, str] = {}

    def wake(self) -> None:
        """Requests a round as soon as the current call has finished. Any thread may call this method."""
        self._is_requested = True

    def in_thread(self, call: Callable[[], bytes]) -> bytes:
        """Runs an AgentApp call in a native thread and propagates its exceptions."""
        try:
            return self._pool.run(call)
        finally:
            if self._is_requested and not self._due.is_set:
                self._due.set()

    def run(self, served: Agent, etc: Path) -> None:
        # The ring coordinator may still be starting, or another node may have taken over the role.
        with contextlib.suppress(DomainError):
            self._pool.run(served.announce)
        is_again = False
        while True:
            self._is_requested, self._due = False, green.Future()
            # The results of a round reach all nodes in the next one. That round runs immediately, but never twice in a
            # row.
            began_s = green.monotonic()
            is_again = self._round(served) and not is_again
            self._attempt(served.follow_key, "cannot confirm the cluster key")
            self._attempt(served.authority.follow, "cannot maintain the self-signed certificate")
            self._publish_addresses()
            if not is_again:
                round_s = green.monotonic() - began_s if served.membership.is_coordinator else math.inf
                pause_s = self._pool.run(round_pause_s, etc, round_s)
                with contextlib.suppress(green.TimedOut):
                    self._due.wait(pause_s)

    def _attempt(self, call: Callable[[], None], failure: str) -> None:
        """Runs a call in a native thread, and logs each new reason for its failure."""
        problem = ""
        try:
            self._pool.run(call)
        except (DomainError, ConfigError, OSError) as error:
            if (problem := str(error)) != self._problems.get(failure):
                _log.error("%s: %s", failure, problem)
        except Exception:  # A failed call must not end the loop; the next one may succeed.
            _log.exception("%s", failure)
        self._problems[failure] = problem

    def _publish_addresses(self) -> None:
        try:
            addresses = self._pool.run(self._find_addresses)
            if addresses != self._addresses:
                self._pool.run(self._on_addresses, addresses)
                self._addresses = addresses
        except (OSError, ConfigError) as error:
            _log.error("cannot update the nodes that rsync admits: %s", error)

    def _round(self, served: Agent) -> bool:
        """Runs one round and returns whether it learned anything new."""
        try:
            return self._pool.run(served.round)
        except (DomainError, OSError) as error:
            _log.error("the distribution round failed: %s", error)
        except Exception:  # A failed round must not end the loop; the next one may succeed.
            _log.exception("the distribution round failed")
        return False
