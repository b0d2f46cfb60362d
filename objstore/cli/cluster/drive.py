"""objstore drive add|drain|replace|remove NODE DRIVE: changes one drive of a cluster, after showing the plan."""

import argparse
import json
from pathlib import Path

from objstore.admin import drive_in_place
from objstore.admin.drive_changes import WEIGHT_MAX, ChangeRequest
from objstore.admin.journal import current_author
from objstore.admin.rings import RingAdmin
from objstore.cli.cluster.arguments import add_cluster, existing_directory
from objstore.cli.cluster.ring_changes import (
    add_change_arguments,
    add_tolerance_argument,
    as_command_errors,
    full_path,
    request_change,
)
from objstore.cli.terminal import OK, USAGE, CommandError, Terminal

EXAMPLE = """\
example:
  objstore drive add n2 d2             add a drive and move its share of the partitions to it
  objstore drive add n1 d2 --second-copy   give a store with one copy a second one, instead of more space
  objstore drive drain n2 d1           move a drive's partitions to other drives; when it is empty:
  objstore drive remove n2 d1
  objstore drive replace n2 d1         use a new drive that is at the place of a failed one
  objstore drive replace n2 d1 d3      move all partitions of d1 to d3 in one step; then remove d1
  objstore drive remove n2 d1 --lost   remove a failed drive and restore its partitions from other replicas
  objstore drive drain --cluster https://storage.example.com:8090 n2 d1   work remotely, through the console

NODE is the name (as in objstore status) or address of any node. A drive on a remote node is inspected by that node's
agent. DRIVE and NEW are a name or a path. In a cluster that was created with up --drives, a new drive is given by its
path, which may be anywhere. Otherwise it is a directory beside the node's other drives. It must exist, unless they are
folders in DIR. The command shows its plan first.
Exit codes: 0 success; 1 refused or failed, and nothing was changed; 2 --yes is required; 78 no cluster in DIR.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=("add", "drain", "replace", "remove"))
    add_cluster(parser)
    parser.add_argument("node", metavar="NODE")
    parser.add_argument("drive", metavar="DRIVE")
    parser.add_argument(
        "by", metavar="NEW", nargs="?", help="replace: the new drive, unless it is at the old one's place"
    )
    parser.add_argument(
        "--weight",
        type=float,
        help="add: the drive's relative weight (default: 1 per gigabyte, or the same as the node's other drives)",
    )
    parser.add_argument("--zone", type=int, help="add: the failure domain of a node without drives")
    parser.add_argument("--policy", metavar="NAME", help="add: make it one of this policy's own drives")
    parser.add_argument(
        "--keep-data", action="store_true", help="add, replace: accept a new drive that already contains data"
    )
    parser.add_argument("--lost", action="store_true", help="remove, replace: the drive has failed and cannot be read")
    parser.add_argument(
        "--second-copy",
        action="store_true",
        help="add: give data that has one copy a second one, instead of spreading it",
    )
    add_tolerance_argument(parser)
    add_change_arguments(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    _check_usage(arguments)
    is_local = isinstance(arguments.directory, Path)
    drive, by = (full_path(text) if is_local else text for text in (arguments.drive, arguments.by or ""))
    request = ChangeRequest(
        arguments.action,
        arguments.node,
        drive,
        by,
        is_lost=arguments.lost,
        may_have_data=arguments.keep_data,
        weight=arguments.weight,
        zone=arguments.zone,
        policy=arguments.policy or "",
        second_copy=arguments.second_copy,
        reduce_tolerance=arguments.reduce_tolerance,
    )
    if is_local and arguments.action == "replace":
        with as_command_errors():
            rings = RingAdmin(existing_directory(arguments))
            if drive_in_place.is_in_place(rings, request):
                return _replace_in_place(rings, request, arguments, terminal)
    return request_change(request, arguments, terminal)


def _replace_in_place(
    rings: RingAdmin, request: ChangeRequest, arguments: argparse.Namespace, terminal: Terminal
) -> int:
    done = drive_in_place.replace_in_place(rings, request, current_author(terminal.environ), is_dry=arguments.plan)
    result = {"applied": done.is_new and not arguments.plan, "message": done.message}
    terminal.say(json.dumps(result) if arguments.json else done.message)
    return OK


def _check_usage(arguments: argparse.Namespace) -> None:
    if arguments.by is not None and arguments.action != "replace":
        raise CommandError("drive replace takes NODE OLD NEW, or OLD alone; other actions take one DRIVE", code=USAGE)
    for option, action in (("weight", "add"), ("zone", "add"), ("policy", "add")):
        if getattr(arguments, option) is not None and arguments.action != action:
            raise CommandError(f"--{option} applies only to drive {action}", code=USAGE)
    for option, action in (("second_copy", "add"), ("reduce_tolerance", "drain")):
        if getattr(arguments, option) and arguments.action != action:
            raise CommandError(f"--{option.replace('_', '-')} applies only to drive {action}", code=USAGE)
    if arguments.keep_data and arguments.action not in ("add", "replace"):
        raise CommandError("--keep-data applies only to drive add and drive replace", code=USAGE)
    if arguments.lost and arguments.action not in ("remove", "replace"):
        raise CommandError("--lost applies only to drive remove and drive replace", code=USAGE)
    if arguments.weight is not None and not 0 < arguments.weight < WEIGHT_MAX:
        raise CommandError(f"--weight {arguments.weight:g}: expected a number above 0", code=USAGE)
