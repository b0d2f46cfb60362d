"""objstore bucket events ACTION BUCKET: shows, sets and removes the notification rules of a bucket."""

import argparse
import json
import os
from collections.abc import Callable, Sequence

from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.bucket_rules import RuleActions, check_options
from objstore.cli.objects.remote import bucket_name, printable, with_s3
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.s3 import S3Client, response_document
from objstore.core.events.rules import EVENT_TYPES, NotificationRule
from objstore.core.events.targets import target_name_in
from objstore.proxy.s3.protocol.notification_document import notification_rules_of, render_notification_rules

EXAMPLE = """\
example:
  objstore bucket events targets photos                         list the targets that the bucket may use
  objstore bucket events set photos --target indexer            send the events of all changes
  objstore bucket events set photos --target thumbnails --event created --suffix .jpg --id jpegs
  objstore bucket events show photos
  objstore bucket events remove photos --id jpegs               or --all

An operator defines the targets with: objstore events add
Exit codes: 0 success; 1 failure.
"""
_GROUPS = {"created": "s3:ObjectCreated:*", "removed": "s3:ObjectRemoved:*", "expired": "s3:LifecycleExpiration:*"}
_ACCESSED = {"accessed": "s3:ObjectAccessed:*"}
_ACTIONS_OF_OPTION = {
    **dict.fromkeys(("target", "event", "prefix", "suffix"), ("set",)),
    "id": ("set", "remove"),
    "all": ("remove",),
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=_ACTIONS)
    parser.add_argument("bucket", type=bucket_name, metavar="BUCKET")
    parser.add_argument("--id", help="the rule to add, replace or remove; set generates one by default")
    add = parser.add_argument_group("the rule, for set").add_argument
    add("--target", metavar="NAME", help="the name or the ARN of the target")
    add(
        "--event",
        type=_types,
        action="extend",
        help="created, removed, expired (defaults), accessed, or a type",
    )
    add("--prefix", help="apply only to keys with this prefix")
    add("--suffix", help="apply only to keys with this suffix")
    parser.add_argument("--all", action="store_true", default=None, help="remove: remove every rule")
    parser.add_argument("--json", action="store_true", help="print one JSON object for each rule or target")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    check_options(arguments, _ACTIONS_OF_OPTION)
    if arguments.action == "set" and arguments.target is None:
        raise CommandError("set needs --target; see: objstore bucket events targets BUCKET", code=USAGE)
    return with_s3(arguments, terminal, lambda s3: _ACTIONS[arguments.action](s3, arguments, terminal))


def _types(text: str) -> list[str]:
    """Parses event types that are separated by commas."""
    known = _GROUPS | _ACCESSED | {name.lower(): name for name in EVENT_TYPES}
    try:
        return [known[word.strip().lower()] for word in text.split(",")]
    except KeyError as error:
        raise argparse.ArgumentTypeError(
            f"{error}: expected one of {', '.join([*_GROUPS, *_ACCESSED, *EVENT_TYPES])}"
        ) from None


def _show(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    rules = _read_rules(s3, arguments.bucket)
    for rule in rules:
        conditions = [f"{name} {text!r}" for name, text in (("prefix", rule.prefix), ("suffix", rule.suffix)) if text]
        line = f"{rule.id}: {', '.join(conditions) or 'all objects'}: {', '.join(rule.types)} to {rule.arn}"
        terminal.say(json.dumps(rule._asdict()) if arguments.json else printable(line))
    if not rules and not arguments.json:
        terminal.say(printable(f"the bucket {arguments.bucket} has no notification rules"))
    return OK


def _set(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    arns, given = _read_targets(s3, arguments.bucket), arguments.target.strip()
    arn = arns.get(target_name_in(given) or given)
    if arn is None:
        known = ", ".join(arns) or "none; an operator must add one with: objstore events add"
        raise CommandError(printable(f"there is no target {given}; the targets are: {known}"), code=FAILED)
    types = tuple(arguments.event or _GROUPS.values())
    rule = NotificationRule(arguments.id or os.urandom(4).hex(), arn, types, arguments.prefix, arguments.suffix)
    return _RULES.put(rule, s3, arguments, terminal)


def _targets(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    arns = _read_targets(s3, arguments.bucket)
    for name, arn in arns.items():
        terminal.say(json.dumps({"name": name, "arn": arn}) if arguments.json else printable(f"{name}  {arn}"))
    if not arns and not arguments.json:
        terminal.say("there are no targets; an operator must add one with: objstore events add")
    return OK


def _read_targets(s3: S3Client, bucket: str) -> dict[str, str]:
    """Returns the ARN of each target, by its name."""
    root = response_document(s3.read(bucket, "notification-targets") or b"", "NotificationTargets")
    return {target.findtext("Name", ""): target.findtext("Arn", "") for target in root}


def _read_rules(s3: S3Client, bucket: str) -> list[NotificationRule]:
    return notification_rules_of(s3.read(bucket, "notification") or b"", str)


def _edit_rules(
    s3: S3Client, bucket: str, change: Callable[[Sequence[NotificationRule]], Sequence[NotificationRule]]
) -> None:
    s3.edit(
        bucket, "notification", lambda body: render_notification_rules(change(notification_rules_of(body or b"", str)))
    )


def _clear_rules(s3: S3Client, bucket: str) -> None:
    s3.request("PUT", bucket, {"notification": ""}, render_notification_rules([]))


_RULES = RuleActions("events", _edit_rules, _clear_rules, _show)
_ACTIONS: dict[str, Callable[[S3Client, argparse.Namespace, Terminal], int]] = {
    "show": _show,
    "set": _set,
    "remove": _RULES.remove,
    "targets": _targets,
}
