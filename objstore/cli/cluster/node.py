"""objstore node stop|start|drain|remove NODE and node token|holder|rotate-key: administers nodes."""

import argparse

from objstore.admin import opening
from objstore.admin.configuration.settings import change_settings
from objstore.admin.drive_changes import ChangeRequest
from objstore.admin.nodes import AnyNodes, JoinToken, LocalNodes
from objstore.cli.cluster.arguments import add_cluster
from objstore.cli.cluster.init import node_host, own_address
from objstore.cli.cluster.options.declared import unshared_settings
from objstore.cli.cluster.ring_changes import (
    add_change_arguments,
    add_tolerance_argument,
    confirm_change,
    nodes_of,
    request_change,
)
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.agent.client import connect, is_multi_node
from objstore.cluster.setup.first_node import AGENT_PORT
from objstore.cluster.state.members import is_host_name
from objstore.runtime.process import lock

EXAMPLE = """\
example:
  objstore node stop n2 --kill     kill the node's processes and keep them stopped
  objstore node start n2
  objstore node drain n2           move its partitions to other nodes; when it is empty:
  objstore node remove n2
  objstore node remove n2 --lost   remove a lost node and restore its partitions from other replicas
  objstore node token              issue a join token, valid for one use within an hour
  objstore node token --ip store1  the first token, for a machine that keeps its name when its address changes
  objstore node address            list or change the addresses of the nodes; see its own --help
  objstore node holder             make this node the ring coordinator, which keeps the ring builders
  objstore node rotate-key         replace the cluster key, as every removal of a node does
  objstore node token --cluster https://storage.example.com:8090   work remotely, through the console

drain and remove show their plan first. So does the first token of a cluster on one machine, which opens the cluster to
other machines while it serves.
Exit codes: 0 success; 1 refused or failed; 2 --yes is required; 78 no cluster in DIR.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=("stop", "start", "drain", "remove", "token", "holder", "rotate-key"))
    add_cluster(parser)
    parser.add_argument(
        "node",
        metavar="NODE",
        nargs="?",
        help="the node's name, as in objstore status; not used by token, holder and rotate-key",
    )
    parser.add_argument("--kill", action="store_true", help="stop: send SIGKILL instead of stopping gracefully")
    parser.add_argument(
        "--lost",
        action="store_true",
        help="remove, holder: the node, or the previous ring coordinator, is permanently lost",
    )
    parser.add_argument(
        "--ip",
        type=node_host,
        default="",
        help="first token: address or host name at which other machines reach this one; required if it has several",
    )
    parser.add_argument(
        "--agent-port",
        type=_port,
        default=AGENT_PORT,
        metavar="PORT",
        help="first token: port of this machine's agent (default: %(default)s)",
    )
    add_tolerance_argument(parser)
    add_change_arguments(parser)


def _port(text: str) -> int:
    if not text.isdecimal() or not 0 < int(text) < 1 << 16:
        raise argparse.ArgumentTypeError(f"{text!r:.80}: expected a port from 1 to 65535")
    return int(text)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if arguments.lost and arguments.action not in ("remove", "holder"):
        raise CommandError("--lost applies only to node remove and node holder", code=USAGE)
    if arguments.action not in ("token", "holder", "rotate-key") and not arguments.node:
        raise CommandError(f"objstore node {arguments.action} needs NODE", code=USAGE)
    if arguments.plan and arguments.action in ("stop", "start", "holder", "rotate-key"):
        raise CommandError(f"nothing was changed: node {arguments.action} has no --dry-run", code=USAGE)
    if arguments.reduce_tolerance and arguments.action != "drain":
        raise CommandError("--reduce-tolerance applies only to node drain", code=USAGE)
    if arguments.action in ("drain", "remove"):
        request = ChangeRequest(
            f"{arguments.action}-node",
            arguments.node,
            is_lost=arguments.lost,
            reduce_tolerance=arguments.reduce_tolerance,
        )
        return request_change(request, arguments, terminal)
    with nodes_of(arguments, terminal) as nodes:
        if arguments.action == "token" and isinstance(nodes, LocalNodes):
            if (code := _open(nodes, arguments, terminal)) is not None:
                return code
        if arguments.plan:
            terminal.say("no token was issued; issuing one changes nothing else in this cluster")
            return OK
        return _do(nodes, arguments, terminal)


def _open(nodes: LocalNodes, arguments: argparse.Namespace, terminal: Terminal) -> int | None:
    """Opens a single-machine cluster to other machines. Returns the exit code if no token should follow."""
    directory = nodes.directory
    if is_multi_node(directory):
        if arguments.ip not in ("", known := connect(directory).me.ip):
            advice = "to change it, see: objstore node address --help"
            raise CommandError(f"--ip {arguments.ip}: this node has the address {known}; {advice}", code=USAGE)
        return None
    if not lock.is_held(directory.run):
        raise CommandError(f"{directory.root}: not running; start it with: objstore up {directory.root}")
    opening.check_running(directory)
    plan = opening.checked_opening(directory, arguments.ip or own_address(), arguments.agent_port)
    lines, declared = list(opening.opening_lines(directory, plan)), unshared_settings(directory)
    if declared:
        lines.append(f"  These settings of objstore server become the cluster's: {', '.join(declared)}.")
        lines.append("  Change them with objstore config from then on, because variables apply to one machine only.")
    for line in lines:
        # A script captures the token alone.
        print(line, file=terminal.stdout if arguments.plan or terminal.is_interactive else terminal.stderr)
    if arguments.plan:
        return OK
    if not confirm_change(arguments, terminal):
        return FAILED
    if declared:
        change_settings(directory, declared, nodes.author)
    opening.open_running(directory, plan, nodes.author)
    return None


def _do(nodes: AnyNodes, arguments: argparse.Namespace, terminal: Terminal) -> int:
    match arguments.action:
        case "stop":
            nodes.stop(arguments.node, is_killed=arguments.kill)
            terminal.say(f"{arguments.node}: stopped")
        case "start":
            nodes.start(arguments.node)
            terminal.say(f"{arguments.node}: starting")
        case "token":
            _print_token(nodes.new_token(), terminal)
        case "holder":
            terminal.say(nodes.take_over(is_lost=arguments.lost))
        case _:
            # The exit code is 0 even if a node has not confirmed yet, because the ring coordinator continues the
            # rotation.
            terminal.say(nodes.rotate_key())
    return OK


def _print_token(token: JoinToken, terminal: Terminal) -> None:
    """Prints the token. Instructions follow only on a terminal, so that a script can capture the token alone."""
    terminal.note(token=token.token, address=token.holder)
    terminal.say(token.token)
    if terminal.shows_secrets:
        terminal.say("the token is valid for one use within an hour; on the new machine, run:")
        terminal.say(f"  objstore join {token.holder} --token {token.token} --drives PATH ...")
        if is_host_name(token.holder.rpartition(":")[0]):
            terminal.say("add --ip with that machine's host name, so that its address may change too")
