"""The options of `objstore up` with which several machines form one cluster from identical settings."""

import argparse
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from objstore.admin.node.formation import PeerSettings, in_child_process, prepare_node
from objstore.cli.cluster import init
from objstore.cli.cluster.options import owner_key
from objstore.cli.environment import secret
from objstore.cli.terminal import OK, USAGE, CommandError, Terminal
from objstore.cluster.directory import DEVICE, ClusterDirectory
from objstore.cluster.formation.peer_list import PeerListError, parse_peer, parse_peers
from objstore.cluster.formation.secret import SECRET_CHARACTERS_MIN, read_key
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.setup.init import InitError, InitPlan, check_directory
from objstore.cluster.trust import join_token
from objstore.core.errors import DomainError
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.devices import is_exhausted
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import lock

SECRET_VARIABLE = "OBJSTORE_CLUSTER_SECRET"
_CREATE_SECRET = "create one with: openssl rand -hex 24"
_NODE_PORTS = range(2, 65533)
"""The agent listens one port below the first storage server, and three more ports follow that server's."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("one node of a cluster of several machines")
    group.add_argument(
        "--peers",
        default="",
        metavar="HOST,HOST,...",
        help="host names of all nodes, including this one, such as node{1...4}; every node needs the same list and "
        + SECRET_VARIABLE,
    )
    group.add_argument(
        "--peer-name",
        default="",
        metavar="HOST",
        help="this node's entry in --peers (default: the one with this machine's host name or address)",
    )


def given_secret(environ: Mapping[str, str]) -> str:
    """Returns the cluster secret in the environment, or "". Raises CommandError."""
    return (secret(environ, SECRET_VARIABLE) or "").strip("\ufeff \t\r\n")


def prepare(
    directory: ClusterDirectory, arguments: argparse.Namespace, terminal: Terminal, *, is_restored: bool = False
) -> int | None:
    """Waits until the node belongs to a cluster. Raises CommandError.

    is_restored: Whether DIR/etc has just been restored from the drives.
    Returns None if the node can start, and otherwise the exit code of the command.
    """
    drives = tuple(arguments.drives or [directory.root / "drives" / DEVICE])
    settings = replace(_settings(arguments, init.plan_of_node(arguments), drives), is_restored=is_restored)
    settings = replace(settings, token=_join_token(terminal.environ))
    cluster_secret = _cluster_secret(directory, terminal)
    if lock.is_held(directory.run):
        return None

    def run() -> int:
        try:
            _prepare_node(directory, settings, cluster_secret, terminal)
        except CommandError as error:
            for line in error.lines:
                terminal.report_problem(line)
            return error.code
        return OK

    code = in_child_process(run)
    if code is None:
        terminal.say_if_open("stopped before the node had started")
        return OK
    return code or None


def _prepare_node(directory: ClusterDirectory, settings: PeerSettings, cluster_secret: str, terminal: Terminal) -> None:
    try:
        if not (directory.exists and is_exhausted(directory.root)):
            check_directory(directory.root, Fs())
        if prepare_node(directory, settings, cluster_secret, terminal.say_if_open):
            # The other nodes receive the owner from this one, whose agent has not started yet.
            owner_key.store(directory, owner_key.chosen_pair(terminal.environ), terminal.environ, needs_owner=True)
    except ConfigError as error:
        raise CommandError(*map(str, error.problems)) from None
    except (InitError, DomainError, ChangeRefused) as error:
        raise CommandError(str(error)) from None
    except OSError as error:
        raise CommandError(f"{error.filename}: {error.strerror}") from None


def _settings(arguments: argparse.Namespace, plan: InitPlan, drives: tuple[Path, ...]) -> PeerSettings:
    try:
        peers = parse_peers(arguments.peers)
        host = parse_peer(arguments.peer_name) if arguments.peer_name else ""
    except PeerListError as error:
        raise CommandError(f"--peers: {error}", code=USAGE) from None
    if arguments.dev or "nodes" in arguments.given:
        raise CommandError("--peers makes this machine one node, and excludes --dev and --nodes", code=USAGE)
    if host and host not in peers:
        raise CommandError(f"--peer-name {host}: expected one of --peers ({', '.join(peers)})", code=USAGE)
    if plan.base_port not in _NODE_PORTS:
        raise CommandError(f"--node-port {plan.base_port}: expected {_NODE_PORTS[0]} to {_NODE_PORTS[-1]}", code=USAGE)
    return PeerSettings(peers, host, plan, drives)


def _join_token(environ: Mapping[str, str]) -> join_token.Token | None:
    try:
        return join_token.parse(text) if (text := secret(environ, join_token.VARIABLE)) else None
    except join_token.TokenError as error:
        raise CommandError(f"{join_token.VARIABLE} {error}", code=USAGE) from None


def _cluster_secret(directory: ClusterDirectory, terminal: Terminal) -> str:
    """Returns "" if none is given and the directory has its key, as after a recovery with another secret."""
    text = given_secret(terminal.environ)
    with suppress(OSError):
        if not text and read_key(directory.etc) is not None:
            return ""
    if not text:
        raise CommandError(
            f"--peers requires {SECRET_VARIABLE} or {SECRET_VARIABLE}_FILE, with the same secret on every node; "
            f"{_CREATE_SECRET}"
        )
    if len(text) < SECRET_CHARACTERS_MIN:
        raise CommandError(
            f"{SECRET_VARIABLE} has {len(text)} characters, but needs at least {SECRET_CHARACTERS_MIN}; "
            f"{_CREATE_SECRET}"
        )
    return text
