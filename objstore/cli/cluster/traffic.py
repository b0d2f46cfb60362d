"""objstore traffic [MODE]: shows or changes how the connections between servers are protected."""

import argparse
import ipaddress
import json
from collections.abc import Mapping

from objstore.admin import journal
from objstore.admin.traffic import NodeSettings, TrafficAdmin, TrafficStage
from objstore.cli.cluster.arguments import add_directory_or_conf, existing_directory, settle_directory_or_conf
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.traffic_settings import TrafficSettings, networks_text, write_settings
from objstore.config.cluster import load_cluster
from objstore.core.entries import ENTRIES_FORMAT
from objstore.core.errors import DomainError
from objstore.core.traffic import HostNetwork, TrafficMode
from objstore.ring.formats.ring_file import RingFileError
from objstore.runtime.disk.fs import Fs

EXAMPLE = """\
modes:
  open            storage servers admit callers by address
  optional        callers prove the cluster key where they can, and servers still admit by address
  authenticated   both sides of every connection prove the cluster key (the default of new clusters)
  encrypted       they also use TLS

example:
  objstore traffic                                   show the mode of every node
  objstore traffic encrypted                         change all nodes, in stages and without downtime
  objstore traffic authenticated --exempt 10.0.0.9   keep admitting a Swift proxy by its address
  objstore traffic --conf /etc/swift optional        change only this machine, which runs no agent

Nodes in the rings that are no members, such as Swift's, are exempted automatically.
Exit codes: 0 success; 1 refused or failed; 78 no cluster in DIR.
"""
_MODES = [mode.value for mode in TrafficMode]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_directory_or_conf(parser, "mode", f"the new mode: {', '.join(_MODES)}")
    for flag, text in (
        ("--exempt", "admit these hosts or networks by address, without the key and without encryption"),
        ("--no-exempt", "end the exemption of these hosts or networks"),
    ):
        parser.add_argument(flag, metavar="ADDRESS", type=_network, nargs="+", action="extend", default=[], help=text)
    parser.add_argument("--yes", action="store_true", help="confirm that the hosts in admit_hosts have the cluster key")
    parser.add_argument("--json", action="store_true", help="print the resulting settings as JSON")


def settle_directory(arguments: argparse.Namespace, environ: Mapping[str, str]) -> None:
    settle_directory_or_conf(arguments, environ, "mode", _MODES)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    try:
        found = _run_on_cluster(arguments, terminal) if arguments.conf is None else _run_on_conf(arguments)
    except (DomainError, RingFileError) as error:
        raise CommandError(str(error), code=FAILED) from None
    except OSError as error:
        raise CommandError(f"{error.filename}: {error.strerror}", code=FAILED) from None
    _print(found, terminal, as_json=arguments.json)
    return OK


def warn_if_unencrypted(directory: ClusterDirectory, terminal: Terminal) -> None:
    """Reports that --encrypt-traffic has had no effect, because the cluster existed already."""
    if load_cluster(directory.etc).traffic is not TrafficMode.ENCRYPTED:
        terminal.report_problem(
            "--encrypt-traffic applies only to a new cluster; encrypt the traffic of this one with: "
            f"objstore traffic --cluster {directory.root} encrypted"
        )


def _run_on_cluster(arguments: argparse.Namespace, terminal: Terminal) -> NodeSettings:
    directory = existing_directory(arguments)
    admin = TrafficAdmin(directory)
    current = admin.read()
    if not _is_change(arguments):
        return current
    target = _target(arguments, list(current.values()))
    if target.mode.requires_key:
        target = TrafficSettings(target.mode, tuple(dict.fromkeys([*target.exempt, *admin.foreign_hosts()])))
    admin.check(current, target, are_guests_ready=arguments.yes)

    def report(stage: TrafficStage) -> None:
        if stage.settings.mode is not target.mode and not arguments.json:
            terminal.say(f"first stage: {stage.settings.mode} on {', '.join(stage.nodes)}")

    admin.change(current, target, report)
    if {*target.exempt} - {host for own in current.values() for host in own.exempt}:
        _warn_of_native_format(directory, terminal)
    exempt = ["--exempt", *networks_text(target.exempt).split()] if target.exempt else []
    journal.note(directory, journal.current_author(terminal.environ), "traffic", target.mode, *exempt)
    return admin.read()


def _warn_of_native_format(directory: ClusterDirectory, terminal: Terminal) -> None:
    """A new exempt host usually runs Swift, which no check of the format has seen."""
    if load_cluster(directory.etc).stored_format >= ENTRIES_FORMAT:
        terminal.report_problem(
            "Swift's servers cannot serve buckets with the native format of versions or with checksums; if an exempt "
            f"host runs them, first run: objstore config set --cluster {directory.root} stored_format=4"
        )


def _run_on_conf(arguments: argparse.Namespace) -> NodeSettings:
    etc = arguments.conf
    cluster = load_cluster(etc)
    settings = TrafficSettings(cluster.traffic, cluster.unauthenticated_hosts)
    if _is_change(arguments):
        settings = _target(arguments, [settings])
        write_settings(etc, settings, Fs())
    return {str(etc): settings}


def _is_change(arguments: argparse.Namespace) -> bool:
    return bool(arguments.mode or arguments.exempt or arguments.no_exempt)


def _target(arguments: argparse.Namespace, current: list[TrafficSettings]) -> TrafficSettings:
    """Returns the settings that the arguments request. `current` begins with those of this node."""
    mode = TrafficMode(arguments.mode) if arguments.mode else current[0].mode
    known = [host for own in current for host in own.exempt]
    if unknown := tuple(host for host in arguments.no_exempt if host not in known):
        listed = networks_text(tuple(dict.fromkeys(known))) or "none"
        raise CommandError(
            f"--no-exempt {networks_text(unknown)}: expected one of the exempt hosts ({listed})", code=USAGE
        )
    if mode is TrafficMode.OPEN:
        if arguments.exempt:
            raise CommandError("--exempt has no effect in the mode open; name another mode", code=USAGE)
        return TrafficSettings(mode)
    exempt = dict.fromkeys(host for host in [*known, *arguments.exempt] if host not in arguments.no_exempt)
    return TrafficSettings(mode, tuple(exempt))


def _print(found: NodeSettings, terminal: Terminal, *, as_json: bool) -> None:
    if as_json:
        nodes = [
            {"node": name, "mode": own.mode, "exempt": networks_text(own.exempt).split(), "earlier_release": False}
            for name, own in found.items()
        ]
        terminal.say(json.dumps({"nodes": nodes}, indent=2))
        return
    for name, own in found.items():
        terminal.say(f"{name}: {own.mode}" + (f", except with {networks_text(own.exempt)}" if own.exempt else ""))


def _network(text: str) -> HostNetwork:
    try:
        return ipaddress.ip_network(text.strip())
    except ValueError:
        raise argparse.ArgumentTypeError(
            f"{text!r}: expected an address or a network, like 10.0.0.5 or 10.1.0.0/16"
        ) from None
