"""objstore init DIR: creates a cluster's directory without starting it."""

from __future__ import annotations

import argparse
from pathlib import Path

from objstore.cli.cluster import tls_options
from objstore.cli.cluster.arguments import add_directory, directory_of
from objstore.cli.terminal import OK, USAGE, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.setup import first_node
from objstore.cluster.setup.drive_weights import WEIGHT_MAX
from objstore.cluster.setup.drives import DriveError, prepare_drives
from objstore.cluster.setup.first_node import AGENT_PORT, FirstNode
from objstore.cluster.setup.init import InitError, InitPlan, PolicyPlan, initialise
from objstore.cluster.state.members import MembersError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.interfaces import local_addresses
from objstore.runtime.net.listen import format_address

_DEFAULT = InitPlan()
EXAMPLE = """\
example:
  objstore init ~/cluster --nodes 6 --replicas 3 --policy gold:3 --policy silver:2
  objstore init /var/lib/objstore --zone z1 --drives /srv/node/d1 /srv/node/d2      create a node that others can join

If DIR already contains a cluster, init reports this and changes nothing.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_directory(parser)
    add_plan_arguments(parser)
    tls_options.add_arguments(parser)
    node = parser.add_argument_group("first node of a multi-machine cluster (instead of all nodes on this machine)")
    node.add_argument("--zone", default="", help="this node's failure domain, a word such as z1")
    node.add_argument(
        "--drives",
        nargs="+",
        type=Path,
        metavar="PATH",
        help="this node's drives: directories, preferably mount points",
    )
    node.add_argument(
        "--ip", default="", help="address at which other nodes reach this one; required if it has several"
    )
    node.add_argument(
        "--agent-port",
        type=int,
        default=AGENT_PORT,
        metavar="PORT",
        help="port of the node's agent (default: %(default)s)",
    )
    node.add_argument("--weight", type=drive_weight, metavar="N", help="weight of each drive (default: 1 per gigabyte)")


def add_plan_arguments(parser: argparse.ArgumentParser) -> None:
    """Adds the options that describe a new cluster. They have no effect on an existing cluster."""
    plan = parser.add_argument_group("a new cluster")
    plan.add_argument(
        "--nodes", type=int, default=_DEFAULT.nodes, help="number of storage nodes (default: %(default)s)"
    )
    plan.add_argument(
        "--replicas", type=float, default=_DEFAULT.replicas, help="number of replicas (default: %(default)g)"
    )
    plan.add_argument(
        "--part-power", type=int, default=_DEFAULT.part_power, help="use 2^N partitions (default: %(default)s)"
    )
    plan.add_argument(
        "--bind",
        default="",
        metavar="IP",
        help=f"address of the proxy (default: {_DEFAULT.ip}, or the node's address with --zone)",
    )
    plan.add_argument(
        "--port",
        type=int,
        default=_DEFAULT.port,
        help="port of the proxy, or 0 for any free port (default: %(default)s)",
    )
    plan.add_argument(
        "--proxy-workers",
        "--workers",
        default=_DEFAULT.proxy_workers,
        metavar="N",
        help="number of proxy processes, or auto for one per core (default: %(default)s)",
    )
    plan.add_argument(
        "--node-port",
        type=int,
        default=_DEFAULT.base_port,
        metavar="PORT",
        help="first port of the storage servers (default: %(default)s)",
    )
    plan.add_argument("--encrypt-traffic", action="store_true", help="encrypt the traffic between servers with TLS")
    plan.add_argument(
        "--policy",
        type=_policy,
        action="append",
        default=[],
        metavar="NAME[:REPLICAS]",
        help="a storage policy; the first one named is the default (may be repeated)",
    )


def drive_weight(text: str) -> int:
    """Parses a weight from 1 to WEIGHT_MAX, as an argparse type."""
    weight = int(text)
    if not 0 < weight <= WEIGHT_MAX:
        raise argparse.ArgumentTypeError(f"{text}: expected a whole number from 1 to {WEIGHT_MAX}")
    return weight


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    directory = directory_of(arguments)
    if directory.exists:
        terminal.say(f"{directory.root}: already contains a cluster; nothing was changed")
        return OK
    if bool(arguments.zone) != bool(arguments.drives):
        raise CommandError(
            "--zone and --drives must be used together: they create a node that others can join", code=USAGE
        )
    if arguments.weight is not None and not arguments.zone:
        raise CommandError(
            "--weight requires --zone and --drives: in a single-machine cluster all drives have the same weight",
            code=USAGE,
        )
    tls_options.check(arguments)
    if arguments.zone:
        _make_first_node(directory, arguments, terminal)
    else:
        make(directory, arguments)
    tls_options.apply(directory, arguments)
    if arguments.zone:
        return OK
    terminal.say(
        f"{directory.root}: created a cluster of {arguments.nodes} nodes; start it with: objstore up {directory.root}"
    )
    if terminal.shows_secrets:
        terminal.say(f"show the first user's key with: objstore user key {directory.root} admin:admin")
    return OK


def _make_first_node(directory: ClusterDirectory, arguments: argparse.Namespace, terminal: Terminal) -> int:
    ip = arguments.ip or _own_address()
    try:
        drives = prepare_drives(arguments.drives, Fs())
        node = FirstNode(arguments.zone, drives, ip, arguments.agent_port, weight=arguments.weight)
        _, token = first_node.initialise(directory, _plan(arguments, arguments.bind or ip), node, Fs())
    except (InitError, DriveError, MembersError) as error:
        raise CommandError(str(error)) from None
    address = format_address((ip, arguments.agent_port))
    terminal.say(f"{directory.root}: created the first node of a cluster, n1 in zone {arguments.zone}")
    terminal.say("start it, then run join on the next machine (the token is valid for one use within an hour):")
    terminal.say(f"  objstore up {directory.root}")
    terminal.say(f"  objstore join {address} --token {token.text()} --zone z2 --drives PATH ...")
    return OK


def _own_address() -> str:
    """Returns the only non-loopback address of this node. Raises CommandError if there is none or more than one."""
    loopback = ("127.", "::1", "fe80:")
    addresses = sorted(address for address in local_addresses() if not address.startswith(loopback))
    if len(addresses) != 1:
        some = f"this machine has {', '.join(addresses)}" if addresses else "this machine has only loopback addresses"
        raise CommandError(f"--ip is needed to set the address at which other nodes reach this one: {some}", code=USAGE)
    return addresses[0]


def make(directory: ClusterDirectory, arguments: argparse.Namespace) -> None:
    """Creates the cluster that the arguments describe. Raises CommandError."""
    try:
        initialise(directory, _plan(arguments, arguments.bind or _DEFAULT.ip), Fs())
    except InitError as error:
        raise CommandError(str(error)) from None


def _plan(arguments: argparse.Namespace, proxy_ip: str) -> InitPlan:
    policies = [
        PolicyPlan(name, arguments.replicas if replicas is None else replicas) for name, replicas in arguments.policy
    ]
    return InitPlan(
        nodes=arguments.nodes,
        replicas=arguments.replicas,
        part_power=arguments.part_power,
        ip=proxy_ip,
        port=arguments.port,
        proxy_workers=arguments.proxy_workers,
        base_port=arguments.node_port,
        policies=tuple(policies),
        encrypts_traffic=arguments.encrypt_traffic,
    )


def _policy(text: str) -> tuple[str, float | None]:
    name, colon, replicas = text.partition(":")
    return name, float(replicas) if colon else None
