"""objstore policy: shows and adds storage policies, and states what they tolerate."""

import argparse
import json
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from objstore.admin import journal
from objstore.admin.drive_changes import ResolvedChange
from objstore.admin.policies import PolicyAdmin, PolicyListing
from objstore.admin.rings import RingAdmin
from objstore.cli.cluster.arguments import add_directory, existing_directory
from objstore.cli.cluster.init import policy_definition
from objstore.cli.cluster.own_drives import own_drives
from objstore.cli.cluster.policy_view import listing_lines
from objstore.cli.cluster.ring_changes import as_command_errors, confirm_change
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.policy_state import CLASSES_MAX
from objstore.cluster.policies.advice import suitable_schemes, uniform_devices
from objstore.cluster.policies.guarantees import PolicyGuarantees, describe_scheme, scheme_text
from objstore.core.policy import CLASS_NAME
from objstore.core.sizes import parse_size

EXAMPLE = """\
example:
  objstore policy list                                        show each policy's capacity and tolerated failures
  objstore policy recommend                                   recommend a scheme for the cluster's drives
  objstore policy recommend --nodes 3 --drives 2 --size 8TB   the same for a cluster that does not exist yet
  objstore policy add cold:4+2                                add an erasure-coded policy on all nodes, without downtime
  objstore policy add cold:4+2 --own-drives hdd1 hdd2 --class COLD   on these new drives of every node
  objstore policy add gold:3 --default                        add a replicated policy, and use it for new buckets
  objstore policy default cold                                use this policy for new buckets that request none
  objstore policy classes cold --class GLACIER_IR             store exactly these storage classes in it

A scheme is a number of replicas, or K+M for erasure coding with K data and M parity fragments. A policy cannot be
changed or removed later. If add is interrupted, repeat it.
Exit codes: 0 success; 1 refused or failed; 2 usage error, or --yes is required; 78 no cluster in DIR.
"""
_NODES_MAX, _DRIVES_MAX = 200, 100
"""The limits of a hypothetical cluster. Larger ones get the same recommendation."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=_ACTIONS)
    add_directory(parser, unless=("nodes", "drives", "size"))
    parser.add_argument(
        "policy",
        metavar="NAME[:SCHEME]",
        type=policy_definition,
        nargs="?",
        help="the policy to add or change",
    )
    parser.add_argument("--default", action="store_true", help="add: also make it the default policy")
    parser.add_argument(
        "--own-drives", nargs="+", default=[], metavar="[NODE/]DRIVE", help="add: store it only on these new drives"
    )
    parser.add_argument(
        "--class",
        dest="classes",
        type=_class,
        action="append",
        default=[],
        metavar="CLASS",
        help="add, classes: a storage class that it stores (may be repeated)",
    )
    parser.add_argument(
        "--dry-run", dest="plan", action="store_true", help="add: show what the policy would tolerate, and stop"
    )
    parser.add_argument("--yes", action="store_true", help="add: do not prompt for confirmation")
    parser.add_argument("--json", action="store_true", help="print the result as JSON")
    future = parser.add_argument_group("recommend, without a cluster")
    future.add_argument("--nodes", type=int, metavar="N", help="the number of machines (default: 1)")
    future.add_argument("--drives", type=int, metavar="N", help="the number of drives in each machine (default: 1)")
    future.add_argument("--size", type=_size, metavar="SIZE", help="the size of each drive (default: 1TB)")


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    action = arguments.action
    is_hypothetical = any(value is not None for value in (arguments.nodes, arguments.drives, arguments.size))
    if is_hypothetical and (action != "recommend" or arguments.directory is not None):
        raise CommandError("--nodes, --drives and --size apply only to policy recommend without a cluster", code=USAGE)
    if arguments.directory is None and not is_hypothetical:
        raise CommandError(
            f"policy {action} needs --cluster DIR" + ", or --nodes and --drives" * (action == "recommend"), code=USAGE
        )
    if (arguments.policy is not None) != (action in ("add", "default", "classes")):
        raise CommandError("only policy add, default and classes take a policy, and they need one", code=USAGE)
    if action in ("default", "classes") and arguments.policy.scheme is not None:
        raise CommandError(f"{arguments.policy}: policy {action} takes only the name of a policy", code=USAGE)
    if len(arguments.classes) > (CLASSES_MAX if action in ("add", "classes") else 0):
        raise CommandError(f"--class applies only to policy add and classes, up to {CLASSES_MAX} times", code=USAGE)
    if action != "add" and (arguments.default or arguments.plan or arguments.own_drives):
        raise CommandError("--own-drives, --default and --dry-run apply only to policy add", code=USAGE)
    with as_command_errors():
        return _ACTIONS[action](arguments, terminal)


def _list(arguments: argparse.Namespace, terminal: Terminal) -> int:
    admin = PolicyAdmin(existing_directory(arguments))
    listings = admin.listings()
    if arguments.json:
        terminal.say(json.dumps([_to_json(each, each.policy == admin.policies.default) for each in listings], indent=2))
        return OK
    for listing in listings:
        for line in listing_lines(listing, is_default=listing.policy == admin.policies.default):
            terminal.say(line)
    if len(listings) > len({listing.own_drives for listing in listings}):
        terminal.say("The policies share the drives, so each capacity is that of a cluster with no other data.")
    return OK


def _recommend(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if arguments.directory is not None:
        found = PolicyAdmin(existing_directory(arguments)).recommendations()
    else:
        nodes, drives = (1 if count is None else count for count in (arguments.nodes, arguments.drives))
        if not (1 <= nodes <= _NODES_MAX and 1 <= drives <= _DRIVES_MAX):
            raise CommandError(f"expected 1 to {_NODES_MAX} nodes with 1 to {_DRIVES_MAX} drives each", code=USAGE)
        devices = uniform_devices(nodes, drives)
        found = suitable_schemes(devices, {device.id: arguments.size or 10**12 for device in devices})
    lines = [json.dumps([each.to_json() for each in found], indent=2)] if arguments.json else _advice(found, arguments)
    for line in lines:
        terminal.say(line)
    return OK


def _advice(found: list[PolicyGuarantees], arguments: argparse.Namespace) -> Iterator[str]:
    for position, each in enumerate(found):
        yield f"{'Alternative' if position else 'Recommended'}: {describe_scheme(each.scheme)}"
        yield from each.lines()
    if len(found) == 1:
        yield "Erasure coding needs at least four drives, and two drives in each node if there are only three nodes."
        return
    policy = f"NAME:{scheme_text(found[0].scheme)}"
    where = arguments.directory
    yield f"To use it: objstore {f'policy add --cluster {where} {policy}' if where else f'init DIR --policy {policy}'}"


def _add(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if arguments.json and not (arguments.yes or arguments.plan):
        raise CommandError("--json cannot prompt for confirmation: add --yes, or --dry-run for a preview", code=USAGE)
    directory = existing_directory(arguments)
    return _add_on(directory, own_drives(RingAdmin(directory), arguments.own_drives), arguments, terminal)


def _add_on(
    directory: ClusterDirectory, own: list[ResolvedChange], arguments: argparse.Namespace, terminal: Terminal
) -> int:
    admin, say = PolicyAdmin(directory), (lambda _: None) if arguments.json else terminal.say
    planned = admin.plan(arguments.policy, own)
    classes = tuple(dict.fromkeys([*planned.policy.storage_classes, *arguments.classes]))
    planned = replace(planned, policy=replace(planned.policy, storage_classes=classes))
    for line in listing_lines(planned, is_default=arguments.default, is_planned=True):
        say(line)
    if not arguments.plan:
        if not confirm_change(arguments, terminal):
            return FAILED
        name = admin.add(arguments.policy, say, is_default=arguments.default, own=own).name
        words = ["policy", "add", str(arguments.policy), *["--default"] * arguments.default]
        words += ["--own-drives", *planned.own_drives] if own else []
        journal.note(directory, journal.current_author(terminal.environ), *words)
        if arguments.classes:
            _set_classes(directory, name, planned.policy.storage_classes, terminal)
        say(f"done; create a bucket in it with: objstore bucket create BUCKET --policy {name}")
    if arguments.json:
        terminal.say(json.dumps({"applied": not arguments.plan, **_to_json(planned, arguments.default)}, indent=2))
    return OK


def _default(arguments: argparse.Namespace, terminal: Terminal) -> int:
    directory = existing_directory(arguments)
    name = PolicyAdmin(directory).make_default(arguments.policy.name).name
    journal.note(directory, journal.current_author(terminal.environ), "policy", "default", name)
    text = f"new buckets now get the policy {name}; existing buckets keep theirs"
    terminal.say(json.dumps({"default": name}) if arguments.json else text)
    return OK


def _classes(arguments: argparse.Namespace, terminal: Terminal) -> int:
    classes = list(dict.fromkeys(arguments.classes))
    name = _set_classes(existing_directory(arguments), arguments.policy.name, classes, terminal)
    text = f"the policy {name} now stores {', '.join(classes) or 'no storage class'}; existing objects do not move"
    terminal.say(json.dumps({"name": name, "storage_classes": classes}) if arguments.json else text)
    return OK


def _set_classes(directory: ClusterDirectory, name: str, classes: Sequence[str], terminal: Terminal) -> str:
    """Returns the policy's name as the cluster spells it."""
    name = PolicyAdmin(directory).set_classes(name, classes).name
    options = (f"--class={each}" for each in classes)
    journal.note(directory, journal.current_author(terminal.environ), "policy", "classes", name, *options)
    return name


def _class(text: str) -> str:
    if not CLASS_NAME.fullmatch(text.upper()):
        raise argparse.ArgumentTypeError("expected a name such as COLD or GLACIER_IR, but not STANDARD")
    return text.upper()


def _to_json(listing: PolicyListing, is_default: bool) -> dict[str, Any]:
    policy = listing.policy
    return {
        "name": policy.name,
        "index": policy.index,
        "is_default": is_default,
        "is_deprecated": policy.is_deprecated,
        "is_pending": listing.is_pending,
        "storage_classes": policy.storage_classes,
        "own_drives": listing.own_drives,
        **listing.guarantees.to_json(),
    }


def _size(text: str) -> int:
    try:
        return max(1, parse_size(text))
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


_ACTIONS = {"list": _list, "recommend": _recommend, "add": _add, "default": _default, "classes": _classes}
