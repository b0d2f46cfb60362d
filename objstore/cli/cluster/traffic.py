"""objstore traffic [MODE]: shows or changes how the connections between servers are protected."""

import argparse
import json
from collections.abc import Mapping

from objstore.admin import journal
from objstore.admin.traffic import NodeSettings, TrafficAdmin, TrafficStage
from objstore.cli.cluster.arguments import add_directory_or_conf, existing_directory, settle_directory_or_conf
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.traffic_settings import TrafficSettings, write_mode
from objstore.core.errors import DomainError
from objstore.core.traffic import TrafficMode
from objstore.ring.formats.ring_file import RingFileError
from objstore.runtime.config.cluster import load_cluster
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
  objstore traffic --conf /etc/swift optional        change only this machine, which runs no agent

Exit codes: 0 success; 1 refused or failed; 78 no cluster in DIR.
"""
_MODES = [mode.value for mode in TrafficMode]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_directory_or_conf(parser, "mode", f"the new mode: {', '.join(_MODES)}")
    parser.add_argument(
        "--yes", action="store_true", help="confirm that the hosts that are no members have the cluster key"
    )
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
    if not arguments.mode:
        return current
    target = TrafficMode(arguments.mode)
    admin.check(current, target, are_guests_ready=arguments.yes)

    def report(stage: TrafficStage) -> None:
        if stage.mode is not target and not arguments.json:
            terminal.say(f"first stage: {stage.mode} on {', '.join(stage.nodes)}")

    admin.change(current, target, report)
    journal.note(directory, journal.current_author(terminal.environ), "traffic", target)
    return admin.read()


def _run_on_conf(arguments: argparse.Namespace) -> NodeSettings:
    etc = arguments.conf
    if arguments.mode:
        write_mode(etc, TrafficMode(arguments.mode), Fs())
    return {str(etc): TrafficSettings(load_cluster(etc).traffic)}


def _print(found: NodeSettings, terminal: Terminal, *, as_json: bool) -> None:
    if as_json:
        nodes = [{"node": name, "mode": own.mode} for name, own in found.items()]
        terminal.say(json.dumps({"nodes": nodes}, indent=2))
        return
    for name, own in found.items():
        terminal.say(f"{name}: {own.mode}")
