"""objstore node stop|start|drain|remove NODE and node token|holder|rotate-key: administers nodes."""

from __future__ import annotations

import argparse

from objstore.admin.drive_changes import ChangeRequest
from objstore.admin.nodes import AnyNodes, JoinToken
from objstore.cli.cluster.arguments import add_cluster
from objstore.cli.cluster.ring_changes import add_change_arguments, nodes_of, request_change
from objstore.cli.terminal import OK, USAGE, CommandError, Terminal

EXAMPLE = """\
example:
  objstore node stop n2 --kill     kill the node's processes and keep them stopped
  objstore node start n2
  objstore node drain n2           move its partitions to other nodes; when it is empty:
  objstore node remove n2
  objstore node remove n2 --lost   remove a lost node and restore its partitions from other replicas
  objstore node token              issue a join token, valid for one use within an hour
  objstore node holder             make this node the ring coordinator, which keeps the ring builders
  objstore node rotate-key         replace the cluster key, for example after removing a stolen node
  objstore node token --cluster https://storage.example.com:8090   work remotely, through the console

drain and remove show their plan first.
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
    add_change_arguments(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if arguments.lost and arguments.action not in ("remove", "holder"):
        raise CommandError("--lost applies only to node remove and node holder", code=USAGE)
    if arguments.action not in ("token", "holder", "rotate-key") and not arguments.node:
        raise CommandError(f"objstore node {arguments.action} needs NODE", code=USAGE)
    if arguments.plan and arguments.action in ("stop", "start", "holder", "rotate-key"):
        raise CommandError(f"nothing was changed: node {arguments.action} has no --dry-run", code=USAGE)
    if arguments.action in ("drain", "remove"):
        request = ChangeRequest(f"{arguments.action}-node", arguments.node, is_lost=arguments.lost)
        return request_change(request, arguments, terminal)
    with nodes_of(arguments, terminal) as nodes:
        return _do(nodes, arguments, terminal)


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
        terminal.say(f"  objstore join {token.holder} --token TOKEN --zone z2 --drives PATH ...")
