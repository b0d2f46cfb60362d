"""objstore node address [NODE=ADDRESS ...]: lists the addresses of the nodes, or changes them on this stopped node."""

import argparse
import os
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from objstore.admin import journal
from objstore.cli.cluster.arguments import add_directory, existing_directory
from objstore.cli.cluster.init import node_host
from objstore.cli.cluster.recovery import restore_damaged
from objstore.cli.cluster.ring_changes import as_command_errors, confirm_change
from objstore.cli.recording import as_owner_of
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.agent.client import connect, is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation import peer_list, readdressing
from objstore.cluster.formation.opening import finish_opening
from objstore.cluster.formation.secret import read_key
from objstore.cluster.state.members import ClusterMember, Members, MembersError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import lock
from objstore.runtime.process.table import objstore_processes

EXAMPLE = """\
example:
  objstore node address                                  list the nodes with their addresses
  objstore node address n1=10.0.0.7 n2=10.0.0.5          these nodes have moved, even to each other's addresses
  objstore node address n1=store1.lan n2=store2.lan      give them names, so that they follow their DNS records

Run the same command on every node of the cluster, while that node is stopped. It needs no other node, and moves no
data. Repeating it changes nothing.
Exit codes: 0 success; 1 refused or failed; 2 --yes is required; 78 no cluster of several machines in DIR.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_directory(parser)
    parser.add_argument(
        "changes",
        metavar="NODE=ADDRESS",
        nargs="*",
        default=[],
        type=_change,
        help="a node's name, as in objstore status, and its new IP address or host name",
    )
    parser.add_argument("--yes", action="store_true", help="do not prompt for confirmation")
    parser.add_argument("--dry-run", dest="plan", action="store_true", help="show the plan without applying it")


def _change(text: str) -> tuple[str, str]:
    name, _, host = text.partition("=")
    if not name or not host.strip():
        raise argparse.ArgumentTypeError(f"{text!r:.80}: expected NODE=ADDRESS, as in n1=10.0.0.7")
    return name, node_host(host)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    directory = existing_directory(arguments)
    with as_command_errors():
        if not is_multi_node(directory):
            raise CommandError(
                f"{directory.root}: all nodes are on this machine, and need no address of it; to move the proxy and "
                f"the console, run: OBJSTORE_BIND=ADDRESS objstore up {shlex.quote(str(directory.root))}"
            )
        if not arguments.changes:
            return _list(directory, terminal)
        if arguments.plan:
            _planned(directory, arguments.changes, terminal)
            return OK
        # Files that root replaces must stay readable for the node's service.
        with as_owner_of(directory.etc), _stopped(directory):
            return _change_addresses(directory, arguments, terminal)


def _list(directory: ClusterDirectory, terminal: Terminal) -> int:
    client = connect(directory)
    terminal.note(node=client.me.name, addresses={node.name: node.ip for node in client.members.nodes})
    for node in client.members.nodes:
        terminal.say(f"{_shown(node, client.me)}: {node.ip}")
    return OK


def _change_addresses(directory: ClusterDirectory, arguments: argparse.Namespace, terminal: Terminal) -> int:
    fs = Fs()
    # An edit would make damage look deliberate, and an interrupted change would be the wrong starting point.
    restore_damaged(directory, (), terminal)
    finish_opening(directory, fs)
    readdressing.finish_readdressing(directory, fs)
    plan = _planned(directory, arguments.changes, terminal)
    if not plan.nodes:
        return OK
    if not confirm_change(arguments, terminal):
        return FAILED
    readdressing.commit_readdressing(directory, plan, fs)
    readdressing.finish_readdressing(directory, fs)
    words = ["=".join(change) for change in arguments.changes]
    journal.note(directory, journal.current_author(terminal.environ), "node", "address", *words)
    terminal.say(f"done: start this node with its service, or with: objstore up {shlex.quote(str(directory.root))}")
    if read_key(directory.etc) is not None:
        terminal.say("put the new addresses into its --peers too")
    if len(connect(directory).members.nodes) > 1:
        terminal.say("every other node needs the same change; stop it, and run there:")
        terminal.say(f"  objstore node address --cluster DIR {shlex.join(words)}")
    return OK


def _planned(
    directory: ClusterDirectory, changes: Sequence[tuple[str, str]], terminal: Terminal
) -> readdressing.Readdressing:
    """Returns the plan, after showing it."""
    client = connect(directory)
    members, me = client.members, client.me
    plan = readdressing.plan_readdressing(directory, _by_id(members, changes))
    hosts = {node.id: plan.nodes.get(node.id, node.ip) for node in members.nodes}
    terminal.note(node=me.name, addresses={node.name: hosts[node.id] for node in members.nodes})
    for node in members.nodes:
        change = f"moves from {node.ip} to" if node.id in plan.nodes else "stays at"
        terminal.say(f"{_shown(node, me)}: {change} {hosts[node.id]}")
    terminal.say("No data moves." if plan.nodes else "This node has these addresses already.")
    for warning in _warnings(hosts, me):
        terminal.report_problem(f"warning: {warning}")
    return plan


def _by_id(members: Members, changes: Sequence[tuple[str, str]]) -> dict[str, str]:
    """A node cannot be given by its address, because repeating a swap would then undo it."""
    ids, hosts = {node.name: node.id for node in members.nodes}, dict[str, str]()
    for name, host in changes:
        if name not in ids:
            known = ", ".join(f"{node.name} ({node.ip})" for node in members.nodes)
            raise MembersError(
                f"this node knows no node named {name!r:.80}, only {known}; leave out a node that has joined while "
                "this one was down"
            )
        if hosts.setdefault(ids[name], host) != host:
            raise CommandError(f"{name} is given two addresses; expected one", code=USAGE)
    return hosts


def _warnings(hosts: Mapping[str, str], me: ClusterMember) -> Iterator[str]:
    """These are no errors, because the change may be made before the machines move."""
    addresses = peer_list.resolve(list(hosts.values()))
    try:
        peer_list.require_own_address(hosts[me.id], addresses)
    except peer_list.NotYet as error:
        yield str(error)
    for host, found in addresses.items():
        if not found and host != hosts[me.id]:
            yield f"{host} does not resolve on this machine"


def _shown(node: ClusterMember, me: ClusterMember) -> str:
    return f"{node.name} (this node)" if node.id == me.id else node.name


@contextmanager
def _stopped(directory: ClusterDirectory) -> Iterator[None]:
    """Keeps the node from starting. Raises CommandError if it is running, as a whole or as separate services."""
    directory.run.mkdir(mode=0o700, exist_ok=True)
    held = lock.take(directory.run)
    if held is None:
        raise CommandError(
            f"{directory.root}: the node is running; stop its service, or run: objstore down "
            f"{shlex.quote(str(directory.root))}",
            code=FAILED,
        )
    try:
        for process in objstore_processes():
            # The title ends with the directory or an ini file, which may be a link in /etc/swift.
            path = Path(os.path.realpath("".join(process.title.split(" ", 3)[3:]) or "/"))
            if path.is_relative_to(directory.etc) or (process.role == "agent" and path == directory.root):
                raise CommandError(
                    f"{directory.root}: its {process.role} is running (process {process.pid}); first stop all "
                    "servers and daemons of this node",
                    code=FAILED,
                )
        yield
    finally:
        os.close(held)
