"""objstore join HOST:PORT --token T --drives PATH…: adds this machine to a cluster as a node and starts it."""

import argparse
import os
import sys
from collections.abc import Mapping
from functools import partial
from pathlib import Path

from objstore.cli.cluster.init import checked_host, drive_weight
from objstore.cli.cluster.join_places import SYSTEM_DIRECTORY, check_missing_drives, default_directory
from objstore.cli.cluster.options import owner_key, tls_options
from objstore.cli.drive_lists import DriveList
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.agent.join import JoinPlan, join
from objstore.cluster.agent.join_draft import DRAFT
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation import peer_list
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.setup import drives as drive_finder
from objstore.cluster.setup.first_node import AGENT_PORT
from objstore.cluster.setup.init import PROXY_WORKERS, InitError, check_directory
from objstore.cluster.setup.node_layout import SharedSecrets
from objstore.cluster.state.members import is_host_name
from objstore.cluster.trust import join_token as tokens
from objstore.core.errors import DomainError
from objstore.proxy.middleware.auth.tempauth.access_keys import CHOSEN_LINE, KeyPair
from objstore.proxy.middleware.auth.tempauth.root_keys import verifier_of
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

DIRECTORY = SYSTEM_DIRECTORY
EXAMPLE = """\
example:
  objstore join 10.0.0.1:6199 --token objstore-join-... --drives /srv/node/d1 /srv/node/d2

Get the token from `objstore init --zone` or `objstore node token` on a node of the cluster. It is valid for one use
within an hour. To hide it from ps, set OBJSTORE_JOIN_TOKEN instead of passing --token. If a join is interrupted after
the token was used, run the same command again to resume.

If the cluster serves HTTPS, so does this node, with a self-signed certificate unless you pass --tls-cert or --no-tls.
Exit codes: 0 joined; 1 the cluster refused or did not respond; 78 this machine or a drive cannot be used.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("address", metavar="HOST:PORT", help="address of the agent that issued the token")
    parser.add_argument("--token", default="", help="the join token")
    parser.add_argument(
        "--zone", default="", help="this node's failure domain, such as a rack (default: a zone of its own)"
    )
    parser.add_argument(
        "--drives",
        required=True,
        nargs="+",
        action=DriveList,
        metavar="PATH",
        help="this node's drives, as directories",
    )
    parser.add_argument(
        "--dir",
        type=Path,
        metavar="DIR",
        help=f"configuration directory (default: $OBJSTORE_CLUSTER, or {DIRECTORY}, or for a user who cannot create "
        "that, ~/.local/state/objstore/node)",
    )
    parser.add_argument(
        "--weight", type=drive_weight, metavar="N", help="weight of each drive (default: 1 per gigabyte)"
    )
    parser.add_argument(
        "--ip", default="", help="address or host name of this node (default: the address that reaches HOST)"
    )
    parser.add_argument("--name", default="", help="name of this node (default: the first unused of n1, n2, ...)")
    parser.add_argument(
        "--agent-port",
        type=int,
        default=AGENT_PORT,
        metavar="PORT",
        help="port of the node's agent (default: %(default)s)",
    )
    parser.add_argument(
        "--node-port",
        type=int,
        default=6200,
        metavar="PORT",
        help="first port of the storage servers (default: %(default)s)",
    )
    parser.add_argument("--bind", default="", metavar="IP", help="address of the proxy (default: the node's address)")
    parser.add_argument(
        "--port", type=int, default=8080, help="port of the proxy, or 0 for any free port (default: %(default)s)"
    )
    parser.add_argument(
        "--proxy-workers",
        default=PROXY_WORKERS,
        metavar="N",
        help="number of proxy processes (default: 2, or 1 with up to two cores)",
    )
    parser.add_argument(
        "--no-proxy", action="store_true", help="run storage servers only; clients use the proxies of other nodes"
    )
    parser.add_argument(
        "--up", action=argparse.BooleanOptionalAction, default=True, help="start the node after joining"
    )
    parser.add_argument("--detach", action="store_true", help="start the node in the background")
    tls_options.add_arguments(parser)


def settle_directory(arguments: argparse.Namespace, environ: Mapping[str, str]) -> None:
    arguments.dir = arguments.dir or default_directory(environ)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    directory = ClusterDirectory.named(arguments.dir)
    if directory.exists:
        raise CommandError(f"{directory.root}: already contains a node; start it with: objstore up {directory.root}")
    tls_options.check(arguments)
    # Nothing is created until all arguments have been checked.
    address, token = _address(arguments.address), _token(arguments, directory, terminal)
    ip = _own_host(arguments.ip, address[0])
    pair = None if owner_key.lone_secret(terminal.environ) else owner_key.chosen_pair(terminal.environ)
    check_missing_drives(arguments.drives, directory.root, terminal)
    _check_directory(directory)
    try:
        plan = _plan(arguments, address, ip)
        for note in plan.drives.notes():
            terminal.say(note)
        node = join(directory, plan, token, Fs(), terminal.say, partial(_check_root_keys, arguments, pair))
    except InitError as error:
        raise CommandError(str(error)) from None
    except ConfigError as error:
        raise CommandError(*map(str, error.problems)) from None
    except drive_finder.DriveError as error:
        raise CommandError(str(error)) from None
    except ChangeRefused as error:
        raise CommandError(*(f"refused: {reason}" for reason in error.reasons), code=FAILED) from None
    except DomainError as error:
        raise CommandError(str(error), code=FAILED) from None
    except OSError as error:
        raise CommandError(f"{error.filename}: {error.strerror}") from None
    tls_options.apply(directory, arguments)
    if not arguments.up:
        terminal.say(f"start {node.name} with: objstore up {directory.root}")
        return OK
    return _start(directory, arguments.detach, terminal)


def _check_root_keys(arguments: argparse.Namespace, pair: KeyPair | None, shared: SharedSecrets) -> None:
    """Without the cluster's root keys the node would not start, and with others it would replace them on all nodes."""
    if arguments.no_proxy or CHOSEN_LINE not in shared.tempauth or (pair is None and not arguments.up):
        return
    stored = KeyPair.parse(CHOSEN_LINE, shared.tempauth[CHOSEN_LINE])
    if pair is None or stored.verifier != verifier_of(pair.id, pair.secret):
        raise CommandError(
            f"the cluster has its root keys from {owner_key.BOTH_PAIRS}, which {'differ' if pair else 'are not set'} "
            "here; set them as on the other nodes, and repeat the command, which needs no new token"
        )


def _own_host(text: str, coordinator: str) -> str:
    """Parses --ip. A name must lead to an address of this machine that the coordinator can reach."""
    host = checked_host(text)
    if is_host_name(host):
        try:
            peer_list.require_own_address(host, peer_list.resolve([host, coordinator]))
        except peer_list.NotYet as error:
            raise CommandError(f"--ip {host}: {error}") from None
    return host


def _check_directory(directory: ClusterDirectory) -> None:
    try:
        check_directory(directory.root, Fs())
    except InitError as error:
        raise CommandError(str(error), "choose another directory with --dir DIR, or with OBJSTORE_CLUSTER") from None


def _address(text: str) -> tuple[str, int]:
    host, colon, port = text.rpartition(":")
    if not colon or not host or not port.isdecimal() or not 0 < int(port) < 65536:
        raise CommandError(f"{text!r}: expected HOST:PORT, as printed with the token", code=USAGE)
    return host.removeprefix("[").removesuffix("]"), int(port)


def _plan(arguments: argparse.Namespace, address: tuple[str, int], ip: str) -> JoinPlan:
    return JoinPlan(
        *address,
        zone=arguments.zone,
        drives=drive_finder.prepare_drives(arguments.drives, Fs()),
        ip=ip,
        name=arguments.name,
        agent_port=arguments.agent_port,
        base_port=arguments.node_port,
        proxy_ip=arguments.bind,
        proxy_port=None if arguments.no_proxy else arguments.port,
        proxy_workers=arguments.proxy_workers,
        weight=arguments.weight,
        tls_files=tls_options.chosen_files(arguments),
    )


def _token(arguments: argparse.Namespace, directory: ClusterDirectory, terminal: Terminal) -> tokens.Token | None:
    """Returns the join token, or None if none was given and an interrupted join can resume without it."""
    text = arguments.token or terminal.environ.get(tokens.VARIABLE, "")
    if not text and presence.is_dir(directory.root / DRAFT):
        return None
    try:
        return tokens.parse(text)
    except tokens.TokenError as error:
        raise CommandError(f"--token {error}", code=USAGE) from None


def _start(directory: ClusterDirectory, is_detached: bool, terminal: Terminal) -> int:
    """Replaces this process with `objstore up`, because servers must not be forked from a process that has used
    threads."""
    command = [sys.executable, "-P", "-m", "objstore.cli.main", "up", str(directory.root)]
    terminal.stdout.flush()
    os.execv(sys.executable, command + ["--detach"] * is_detached + ["--json"] * (terminal.report is not None))
