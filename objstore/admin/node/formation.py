"""The start of a node with a list of peers. It waits until it has its address and a cluster (cluster/formation/).

The work needs threads and an event loop, which the supervisor must not have when it forks, so it runs in a child
process. Every step survives a crash, so the child is simply killed when the node is told to stop.
"""

import logging
import os
import signal
import socket
import time
import traceback
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from objstore.admin.node.agent import LIMITS
from objstore.admin.opening import checked_opening, open_stopped, opening_lines
from objstore.cluster.agent.client import connect
from objstore.cluster.agent.protocol_check import ProtocolCheck
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation import newcomer, peer_list
from objstore.cluster.formation.endpoint import PeerEndpoint
from objstore.cluster.formation.newcomer import Newcomer, NewcomerPlan
from objstore.cluster.formation.peer_list import NotYet
from objstore.cluster.formation.returning import check_returning
from objstore.cluster.formation.secret import PeerKey, read_key, store_key
from objstore.cluster.local.missing_addresses import readdressing_advice
from objstore.cluster.recovery.restore import set_aside
from objstore.cluster.setup.drives import prepare_drives
from objstore.cluster.setup.init import InitError, InitPlan, check_plan
from objstore.cluster.state.members import MembersError
from objstore.cluster.trust.certificate import CERTIFICATE_FILE, KEY_FILE
from objstore.cluster.trust.join_token import Token
from objstore.http.server.listener import Server
from objstore.http.transport.tls import server_context
from objstore.runtime import green
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import CannotListen, listen
from objstore.runtime.process import current

_RETRY_S = 1.0
_REPEAT_S = 30.0
"""The interval at which an unchanged reason for waiting is printed again."""
_PROXY_SECTION = "[app:proxy-server]\nuse = egg:objstore#proxy\n"
_ERROR_LIMITING = "# Use a node again soon after it has started.\nerror_suppression_interval = 5\n"
_STOP_SIGNALS = {signal.SIGTERM, signal.SIGINT}
_log = logging.getLogger("objstore.agent")


@dataclass(frozen=True, slots=True)
class PeerSettings:
    """The settings of `objstore up --peers`.

    host: This node's entry in `peers`, or "" to search for it.
    cluster: The options of a new cluster. If its `ip` is "", the proxy listens on the node's own address.
    is_restored: Whether DIR/etc has just been restored from the drives.
    token: As in NewcomerPlan.
    """

    peers: tuple[str, ...]
    host: str
    cluster: InitPlan
    drives: tuple[Path, ...]
    is_restored: bool = False
    token: Token | None = None


def in_child_process(run: Callable[[], int]) -> int | None:
    """Calls a function in a child process and returns its exit code, or None if SIGTERM or SIGINT arrived first."""
    awaited, parent_pid = {*_STOP_SIGNALS, signal.SIGCHLD}, os.getpid()
    # Blocked signals are delivered to sigwait() even if this process is the first one of a container.
    before = signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
    try:
        pid = current.fork()
        if pid == 0:
            try:
                current.die_with_parent(parent_pid)
                os._exit(run())
            except BaseException:  # The process boundary.
                traceback.print_exc()
            finally:
                os._exit(1)
        while signal.sigwait(awaited) not in _STOP_SIGNALS:
            ended, status = os.waitpid(pid, os.WNOHANG)
            if ended:
                code = os.waitstatus_to_exitcode(status)
                return code if code >= 0 else 128 - code
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        return None
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def prepare_node(directory: ClusterDirectory, settings: PeerSettings, secret: str, say: Callable[[str], None]) -> bool:
    """Waits until the directory belongs to a cluster and the node's name resolves to this machine, and returns whether
    this call has founded the cluster.

    secret: The cluster secret, or "" to use the key that the directory has stored for it.
    A single-machine cluster is opened, so that its peers can join it.
    Raises InitError, ChangeRefused, DomainError, ConfigError or OSError for problems that waiting cannot solve.
    """
    key, fs, is_new = PeerKey.derive(secret) if secret else read_key(directory.etc), Fs(), not directory.exists
    if key is None:
        raise InitError(f"{directory.etc} has no key for its peers, and no cluster secret was given")
    if not is_new and not presence.exists(directory.members_file):
        host = _wait_for(lambda: _own_host(settings.peers, settings.host), say)
        opening = checked_opening(directory, host, settings.cluster.base_port - 1)
        for line in opening_lines(directory, opening):
            say(line)
        open_stopped(directory, opening)
    if not is_new:
        _wait_for(lambda: _require_members_host(directory, settings.peers), say)
        try:
            for warning in check_returning(directory, settings.peers, key):
                say(f"warning: {warning}")
        except MembersError:
            if not settings.is_restored:
                raise
            say(f"the cluster has replaced the restored node, whose files are now in {set_aside(directory, fs)}")
            is_new = True
    if is_new:
        drives = prepare_drives(settings.drives, fs)
        host = _wait_for(lambda: _own_host(settings.peers, settings.host), say)
        cluster = replace(settings.cluster, ip=settings.cluster.ip or host)
        check_plan(cluster)
        plan = NewcomerPlan(host, settings.peers, key, cluster, drives, settings.token)
        say(_enter_cluster(directory, plan, fs, say))
        _shorten_error_limiting(directory, fs)
    newcomer.discard_provisional_identity(directory, fs)
    store_key(directory.etc, key, fs)
    client = connect(directory)
    return is_new and client.is_coordinator and client.members.term == 1


def _own_host(peers: tuple[str, ...], host: str) -> str:
    """Returns this node's host once it resolves to this machine. `host` is "" if it is not known yet."""
    addresses = peer_list.resolve([*dict.fromkeys([*peers, host])] if host else peers)
    host = host or peer_list.own_entry(addresses, socket.gethostname())
    peer_list.require_own_address(host, addresses)
    return host


def _require_members_host(directory: ClusterDirectory, peers: tuple[str, ...]) -> None:
    """Raises NotYet until this machine has the address in its members file, which may be changed meanwhile."""
    me = connect(directory).me
    try:
        _own_host(peers, me.ip)
    except NotYet as error:
        raise NotYet(f"{error}; {readdressing_advice(directory, me)}") from None


def _enter_cluster(directory: ClusterDirectory, plan: NewcomerPlan, fs: Fs, say: Callable[[str], None]) -> str:
    """Reports this node's state on the agent's port, while a native thread tries to found or join the cluster."""
    try:
        sock = listen((plan.host, plan.agent_port))
    except CannotListen as error:
        raise InitError(f"cannot listen on {error}; stop the other process, or change --node-port everywhere") from None
    identity, folder = newcomer.provisional_identity(directory, fs), directory.root / newcomer.PROVISIONAL
    node = Newcomer(directory, plan, identity, fs)
    app = ProtocolCheck(PeerEndpoint(plan.key, plan.host, identity.fingerprint, lambda _: node.state))
    tls = server_context(str(folder / CERTIFICATE_FILE), str(folder / KEY_FILE))
    green.spawn(Server(sock, app, limits=LIMITS, logger=_log, tls=tls).serve)
    return green.ThreadPool(1).run(lambda: _wait_for(node.attempt, say))


def _shorten_error_limiting(directory: ClusterDirectory, fs: Fs) -> None:
    """Edits the proxy's new file. By default, the proxy would skip the peers that start after it for a minute."""
    text = directory.proxy_conf.read_text(encoding="utf-8").replace(_PROXY_SECTION, _PROXY_SECTION + _ERROR_LIMITING)
    fs.replace_file(str(directory.proxy_conf), text.encode(), 0o600)


def _wait_for[T](attempt: Callable[[], T], say: Callable[[str], None]) -> T:
    """Repeats an attempt until it no longer raises NotYet, and prints each new reason."""
    reason, said_s = "", 0.0
    while True:
        try:
            return attempt()
        except NotYet as error:
            if str(error) != reason or time.monotonic() - said_s >= _REPEAT_S:
                reason, said_s = str(error), time.monotonic()
                say(f"waiting: {reason}")
        time.sleep(_RETRY_S)
