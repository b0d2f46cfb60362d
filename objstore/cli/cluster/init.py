"""objstore init DIR: creates a cluster's directory without starting it."""

import argparse
import re
from dataclasses import replace
from functools import partial

from objstore.cli.cluster.arguments import add_optional_directory, directory_or_default
from objstore.cli.cluster.options import owner_key, tls_options, website_options
from objstore.cli.drive_lists import DriveList
from objstore.cli.terminal import OK, USAGE, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation.peer_list import PeerListError, parse_peer
from objstore.cluster.local.missing_addresses import network_addresses
from objstore.cluster.policies.definition import PolicyDefinition
from objstore.cluster.setup import console_file, first_node, linked_drives
from objstore.cluster.setup.drive_weights import WEIGHT_MAX
from objstore.cluster.setup.drives import DriveError, prepare_drives
from objstore.cluster.setup.first_node import AGENT_PORT, FirstNode
from objstore.cluster.setup.init import InitError, InitPlan, PolicyPlan, check_plan, initialise
from objstore.cluster.state.members import MembersError
from objstore.core.policy import ErasureScheme
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import format_address
from objstore.runtime.process.expendable import result_of
lazy from objstore.admin.policies import PolicyAdmin
lazy from objstore.cli.cluster.policy_view import listing_lines

_DEFAULT = InitPlan()
_DEV = {"nodes": 1, "replicas": 1, "part_power": 6, "proxy_workers": "1", "node_port": 0}
_PORT_LAST = 65_535
EXAMPLE = """\
example:
  objstore init ~/cluster --nodes 6 --replicas 3 --policy gold:3 --policy silver:2
  objstore init ~/cluster --policy cold:2+2 --drives /mnt/d1 /mnt/d2 /mnt/d3 /mnt/d4     use erasure coding
  objstore init /var/lib/objstore --zone z1 --drives /srv/node/d1 /srv/node/d2      create a node that others can join

If DIR already contains a cluster, init reports this and changes nothing. Every option can also be set as a variable,
such as OBJSTORE_NODE_PORT for --node-port.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_optional_directory(parser)
    add_plan_arguments(parser)
    tls_options.add_arguments(parser)
    website_options.add_arguments(parser)
    node = parser.add_argument_group("first node of a multi-machine cluster (instead of all nodes on this machine)")
    node.add_argument("--zone", default="", help="this node's failure domain, a word such as z1; requires --drives")
    node.add_argument(
        "--ip", default="", help="address or host name at which other nodes reach this one; required if it has several"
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
        "--dev", action="store_true", help="a small store for development and tests, with one copy of each object"
    )
    plan.add_argument(
        "--drives",
        nargs="+",
        action=DriveList,
        metavar="PATH",
        help="store the data on these drives instead of in DIR, with one replica on each of up to three; a path may "
        "have a range, as in /mnt/d{1...4}",
    )
    plan.add_argument(
        "--nodes",
        type=int,
        default=_DEFAULT.nodes,
        help="number of storage nodes (default: %(default)s, or one for each fragment of a policy)",
    )
    plan.add_argument(
        "--replicas", type=float, default=_DEFAULT.replicas, help="number of replicas (default: %(default)g)"
    )
    plan.add_argument(
        "--part-power", type=int, default=_DEFAULT.part_power, help="use 2^N partitions (default: %(default)s)"
    )
    plan.add_argument(
        "--bind",
        type=host_address,
        default="",
        metavar="IP",
        help=f"address of the proxy (default: {_DEFAULT.ip}, or the node's address with --zone)",
    )
    plan.add_argument(
        "--port",
        type=_port,
        default=_DEFAULT.port,
        help="port of the proxy, or 0 for any free port (default: %(default)s)",
    )
    plan.add_argument(
        "--console-bind",
        type=host_address,
        default="",
        metavar="IP",
        help="address of the browser console (default: the proxy's)",
    )
    plan.add_argument(
        "--console-port",
        type=_port,
        default=0,
        metavar="PORT",
        help="port of the browser console (default: the first free one from 10 above the proxy's)",
    )
    plan.add_argument(
        "--proxy-workers",
        "--workers",
        default=_DEFAULT.proxy_workers,
        metavar="N",
        help="number of proxy processes, or auto for one per usable core (default: 2, or 1 with up to two cores)",
    )
    plan.add_argument(
        "--node-port",
        type=int,
        default=_DEFAULT.base_port,
        metavar="PORT",
        help="first port of the storage servers (default: %(default)s, or any free ports with --port 0 or --dev)",
    )
    plan.add_argument("--encrypt-traffic", action="store_true", help="encrypt the traffic between servers with TLS")
    plan.add_argument(
        "--policy",
        type=policy_definition,
        action="append",
        default=[],
        metavar="NAME[:SCHEME]",
        help="a storage policy with a number of replicas, such as 3, or with erasure coding, such as 4+2; "
        "the first one named is the default (may be repeated)",
    )


def drive_weight(text: str) -> int:
    """Parses a weight from 1 to WEIGHT_MAX, as an argparse type."""
    weight = int(text)
    if not 0 < weight <= WEIGHT_MAX:
        raise argparse.ArgumentTypeError(f"{text}: expected a whole number from 1 to {WEIGHT_MAX}")
    return weight


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    directory = directory_or_default(arguments, terminal.environ)
    if directory.exists:
        terminal.say(f"{directory.root}: already contains a cluster; nothing was changed")
        return OK
    if directory.is_drive:
        raise CommandError(directory.describe_absence())
    if arguments.zone and not arguments.drives:
        raise CommandError(
            "--zone and --drives must be used together: they create a node that others can join", code=USAGE
        )
    if arguments.weight is not None and not arguments.zone:
        raise CommandError(
            "--weight requires --zone and --drives: a single-machine cluster sets the weights itself",
            code=USAGE,
        )
    pair = owner_key.chosen_pair(terminal.environ)
    tls_options.check(arguments)
    if arguments.zone:
        _make_first_node(directory, arguments, terminal)
    else:
        make(directory, arguments)
    owner_key.store(directory, pair, terminal.environ)
    if arguments.console_port or arguments.console_bind:
        console_file.make(directory, Fs(), arguments.console_port, arguments.console_bind)
    tls_options.apply(directory, arguments)
    website_options.apply(directory, arguments)
    state_guarantees(directory, arguments, terminal)
    if arguments.zone:
        return OK
    count, noun = (len(arguments.drives), "drive") if arguments.drives else (len(directory.node_names()), "node")
    size = f"{count} {noun}{'' if count == 1 else 's'}"
    terminal.say(f"{directory.root}: created a cluster of {size}; start it with: objstore up {directory.root}")
    if terminal.shows_secrets:
        terminal.say(f"show the first user's key with: objstore user key --cluster {directory.root} admin:admin")
    return OK


def state_guarantees(directory: ClusterDirectory, arguments: argparse.Namespace, terminal: Terminal) -> None:
    """Prints the usable capacity and the tolerated failures of a new cluster's erasure-coded policies."""
    if any(isinstance(policy.scheme, ErasureScheme) for policy in arguments.policy):
        # The drives are inspected by threads in another process, because `up` must have none when it forks.
        for line in result_of(partial(_guarantee_lines, directory)):
            terminal.say(line)


def _guarantee_lines(directory: ClusterDirectory) -> list[str]:
    listings = [each for each in PolicyAdmin(directory).listings() if each.policy.erasure is not None]
    lines = [line for each in listings for line in listing_lines(each, is_default=each.policy.is_default)]
    if len(directory.node_names()) > 1:
        lines.append("All nodes are on this machine, and their drives are directories in DIR.")
    return lines


def _make_first_node(directory: ClusterDirectory, arguments: argparse.Namespace, terminal: Terminal) -> None:
    if arguments.dev:
        raise CommandError("--dev creates a cluster on one machine, and cannot be combined with --zone", code=USAGE)
    ip = checked_host(arguments.ip) or own_address()
    try:
        drives = prepare_drives(arguments.drives, Fs())
        node = FirstNode(arguments.zone, drives, ip, arguments.agent_port, weight=arguments.weight)
        _, token = first_node.initialise(directory, _plan(arguments, arguments.bind or ip), node, Fs())
    except (InitError, DriveError, MembersError) as error:
        raise CommandError(str(error)) from None
    address = format_address((ip, arguments.agent_port))
    for note in drives.notes():
        terminal.say(note)
    terminal.say(f"{directory.root}: created the first node of a cluster, n1 in zone {arguments.zone}")
    terminal.say("start it, then run join on the next machine (the token is valid for one use within an hour):")
    terminal.say(f"  objstore up {directory.root}")
    terminal.say(f"  objstore join {address} --token {token.text()} --zone z2 --drives PATH ...")


def own_address() -> str:
    """Returns the only non-loopback address of this node. Raises CommandError if there is none or more than one."""
    addresses = network_addresses()
    if len(addresses) != 1:
        some = f"this machine has {', '.join(addresses)}" if addresses else "this machine has only loopback addresses"
        raise CommandError(f"--ip is needed to set the address at which other nodes reach this one: {some}", code=USAGE)
    return addresses[0]


def make(directory: ClusterDirectory, arguments: argparse.Namespace) -> None:
    """Creates the cluster that the arguments describe. Raises CommandError."""
    if arguments.drives and "nodes" in arguments.given and arguments.nodes != 1:
        raise CommandError(
            "--drives creates one node with these drives, and cannot be combined with --nodes", code=USAGE
        )
    plan = _plan(_with_implied(arguments), arguments.bind or _DEFAULT.ip)
    try:
        check_plan(plan)
        drives = linked_drives.prepare(arguments.drives, Fs()) if arguments.drives else ()
        plan = replace(plan, drives=drives, has_rsync=not (drives or arguments.dev), shares_processes=arguments.dev)
        initialise(directory, plan, Fs())
    except (InitError, DriveError) as error:
        raise CommandError(str(error)) from None


def plan_of_node(arguments: argparse.Namespace) -> InitPlan:
    """Returns the options of a node that has peers. The plan's `ip` is "" unless --bind was given."""
    return _plan(arguments, arguments.bind)


def _with_implied(arguments: argparse.Namespace) -> argparse.Namespace:
    """Returns the arguments with the defaults that --port 0, --policy, --drives and --dev imply for other options."""
    implied: dict[str, object] = {} if arguments.port else {"node_port": 0}
    schemes = [policy.scheme for policy in arguments.policy if isinstance(policy.scheme, ErasureScheme)]
    implied["nodes"] = max([arguments.nodes, *(scheme.fragment_count for scheme in schemes)])
    if arguments.drives:
        implied |= {"nodes": 1, "replicas": min(_DEFAULT.replicas, len(arguments.drives))}
    if arguments.dev:
        implied |= _DEV
    defaults = {option: value for option, value in implied.items() if option not in arguments.given}
    return argparse.Namespace(**vars(arguments) | defaults)


def _plan(arguments: argparse.Namespace, proxy_ip: str) -> InitPlan:
    policies = [
        PolicyPlan(name, scheme.fragment_count, scheme)
        if isinstance(scheme, ErasureScheme)
        else PolicyPlan(name, arguments.replicas if scheme is None else scheme)
        for name, scheme in arguments.policy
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
        replaces_minio=getattr(arguments, "replaces_minio", False),  # Only objstore server sets it.
    )


def host_address(text: str) -> str:
    """Parses the address of a server without a port, as an argparse type."""
    host = text.strip().removeprefix("[").removesuffix("]")
    if not re.fullmatch(r"[\w.:%-]{0,253}", host, re.ASCII) or host.count(":") == 1 or ".." in host:
        raise argparse.ArgumentTypeError("expected an IP address such as 0.0.0.0, without a port; --port sets the port")
    return host


def node_host(text: str) -> str:
    """Parses the IP address or host name at which other nodes reach a node, as an argparse type."""
    try:
        return text and parse_peer(text)
    except PeerListError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def checked_host(text: str) -> str:
    """Parses --ip like node_host(), for the commands that exit with 78 if it is invalid. Raises CommandError."""
    try:
        return node_host(text)
    except argparse.ArgumentTypeError as error:
        raise CommandError(f"--ip {error}") from None


def _port(text: str) -> int:
    if not re.fullmatch(r"\s*[0-9]{1,5}\s*", text) or int(text) > _PORT_LAST:
        raise argparse.ArgumentTypeError(f"expected a port from 0 to {_PORT_LAST}")
    return int(text)


def policy_definition(text: str) -> PolicyDefinition:
    """Parses NAME[:SCHEME], as an argparse type."""
    try:
        return PolicyDefinition.parse(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
