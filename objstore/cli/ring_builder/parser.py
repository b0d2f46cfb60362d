"""The argument parser of objstore-ring-builder. Each command has an example in its --help."""

import argparse
from functools import cache

from objstore.ring.builder.device_search import SEARCH_FORM
from objstore.ring.builder.new_device import DEVICE_FORM

DEFAULT_COMMAND = "show"

_POWER_HELP = {
    "prepare_increase_partition_power": "announce the next partition power",
    "increase_partition_power": "double the partitions, once all drives are prepared",
    "cancel_increase_partition_power": "abandon a prepared increase",
    "finish_increase_partition_power": "end an increase, once all drives are cleaned up",
}
EXAMPLES = {
    "show": "object.builder",
    "create": "object.builder create 14 3 1",
    "add": "object.builder add r1z1-10.0.0.1:6200R10.1.0.1:6300/sdb1_rack7 100",
    "search": "object.builder search z1-10.0.0.1 --json",
    "list_parts": "object.builder list_parts d3",
    "set_weight": "object.builder set_weight d3 150",
    "set_region": "object.builder set_region z4 2 --yes",
    "set_zone": "object.builder set_zone 10.0.0.1 5 --yes",
    "set_info": "object.builder set_info d3 --change-ip 10.0.0.9 --change-port 6200",
    "remove": "object.builder remove /sdb1 --yes",
    "rebalance": "object.builder rebalance --seed 2026",
    "set_replicas": "object.builder set_replicas 3.5",
    "set_overload": "object.builder set_overload 10%",
    "set_min_part_hours": "object.builder set_min_part_hours 24",
    "pretend_min_part_hours_passed": "object.builder pretend_min_part_hours_passed",
    "validate": "object.builder validate",
    "dispersion": "object.builder dispersion 'r1z[0-9]+$' -v",
    "version": "object.builder version",
    "write_ring": "object.builder write_ring --format-version 2 --dev-id-bytes 4",
    "write_builder": "object.ring.gz write_builder 24",
    **{name: f"object.builder {name}" for name in _POWER_HELP},
}
_HELP = {
    "show": "show the ring and its devices (the default command)",
    "create": "create a builder: <partition power> <replicas> <min_part_hours>",
    "add": "add devices: pairs of <device> <weight>, or one by options",
    "search": "show the matching devices",
    "list_parts": "list the partitions of the matching devices",
    "set_weight": "change weights: pairs of <search> <weight>",
    "set_region": "change regions: pairs of <search> <region>",
    "set_zone": "change zones: pairs of <search> <zone>",
    "set_info": "change addresses: pairs of <search> <ip:port[Rip:port][/device][_meta]>, or --change-… options",
    "remove": "remove devices; their partitions move at the next rebalance",
    "rebalance": "assign and move partitions, then write the ring",
    "set_replicas": "set the number of replicas, which may be fractional",
    "set_overload": "set how far a device may exceed its weight for better dispersion: 10%% or 0.1",
    "set_min_part_hours": "set the minimum number of hours between two moves of a partition",
    "pretend_min_part_hours_passed": "let all partitions move at the next rebalance",
    "validate": "check the builder; the exit code is 2 if it is invalid",
    "dispersion": "show how well replicas are dispersed, by tier",
    "version": "show the builder's version",
    "write_ring": "write the ring without a rebalance",
    "write_builder": "recreate a lost builder from its ring",
    **_POWER_HELP,
}
_EPILOG = f"""\
devices are described as  {DEVICE_FORM}
and searched for as       {SEARCH_FORM}

exit codes: 0 success; 1 success with a warning, or nothing to do; 2 error, nothing was changed
"""
_PAIRS = frozenset({"add", "set_weight", "set_region", "set_zone", "set_info"})
_SEARCHED = frozenset({"search", "list_parts", "set_weight", "set_region", "set_zone", "set_info", "remove"})
_CONFIRMED = frozenset({"set_weight", "set_region", "set_zone", "set_info", "remove"})
_TABLES = frozenset({"show", "search", "list_parts", "rebalance", "validate", "dispersion", "version"})

# Each entry is (option, field of Device, type).
DEVICE_OPTIONS = (
    ("--id", "id", int),
    ("--region", "region", int),
    ("--zone", "zone", int),
    ("--ip", "ip", str),
    ("--port", "port", int),
    ("--replication-ip", "replication_ip", str),
    ("--replication-port", "replication_port", int),
    ("--device", "device", str),
    ("--meta", "meta", str),
    ("--weight", "weight", float),
)
_CHANGEABLE = ("ip", "port", "replication_ip", "replication_port", "device", "meta")
_PROGRAM = "objstore-ring-builder"


@cache
def make_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        _PROGRAM,
        description="Build the rings that map partitions to devices.",
        epilog=f"example: {_PROGRAM} {EXAMPLES['create']}\n\n{_EPILOG}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("builder_file", help="NAME.builder; its ring is NAME.ring.gz in the same directory")
    commands = parser.add_subparsers(dest="command", metavar="command")
    for name, help_text in _HELP.items():
        command = commands.add_parser(
            name,
            help=help_text,
            description=help_text,
            epilog=f"example: {_PROGRAM} {EXAMPLES[name]}\n\n{_EPILOG}",
            formatter_class=argparse.RawDescriptionHelpFormatter,
        )
        _add_arguments(command, name)
    return parser


def _add_arguments(command: argparse.ArgumentParser, name: str) -> None:
    if name in _TABLES:
        command.add_argument("--json", action="store_true", help="print JSON")
    if name in _PAIRS:
        command.add_argument("pairs", nargs="*", metavar="search value" if name != "add" else "device weight")
    elif name in _SEARCHED:
        command.add_argument("searches", nargs="*", metavar="search")
    if name in _SEARCHED or name == "add":
        for option, field, kind in DEVICE_OPTIONS:
            command.add_argument(option, dest=f"device_{field}", type=kind, help=argparse.SUPPRESS)
    if name in _CONFIRMED:
        command.add_argument("--yes", action="store_true", help="do not prompt when several devices match")
    if name == "set_info":
        for option, field, kind in DEVICE_OPTIONS:
            if field in _CHANGEABLE:
                command.add_argument(f"--change-{option[2:]}", dest=f"change_{field}", type=kind)
    _add_own_arguments(command, name)


def _add_own_arguments(command: argparse.ArgumentParser, name: str) -> None:
    if name == "create":
        command.add_argument("part_power", type=int)
        command.add_argument("replicas", type=float)
        command.add_argument("min_part_hours", type=int)
    elif name == "rebalance":
        command.add_argument(
            "-f", "--force", action="store_true", help="save even if the improvement is less than 1 %%"
        )
        command.add_argument("-s", "--seed", help="the same seed gives the same ring")
        command.add_argument("-d", "--debug", action="store_true", help="print details of the rebalance")
    elif name == "set_replicas":
        command.add_argument("replicas", type=float)
    elif name == "set_overload":
        command.add_argument("overload")
    elif name == "set_min_part_hours":
        command.add_argument("hours", type=int)
    elif name == "dispersion":
        command.add_argument("tier", nargs="?", help="a regular expression; only tiers that match are shown")
        command.add_argument("-v", "--verbose", action="store_true", help="also show tiers that are fully dispersed")
        command.add_argument("--recalculate", action="store_true", help="recalculate the dispersion and save it")
    elif name == "write_ring":
        command.add_argument("--format-version", type=int, choices=(1, 2), default=1)
        command.add_argument("--dev-id-bytes", type=int, choices=(2, 4, 8), default=2, help="version 2 only")
    elif name == "write_builder":
        command.add_argument("min_part_hours", type=int, nargs="?", default=24)
