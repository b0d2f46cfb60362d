"""objstore bucket lifecycle ACTION BUCKET: shows, sets, removes and previews the lifecycle rules of a bucket."""

import argparse
import json
import os
import time
from collections.abc import Callable, Sequence
from dataclasses import asdict
from datetime import UTC, date, datetime

from objstore.admin.buckets.lifecycle import edit_rules, preview, read_rules
from objstore.admin.buckets.trash import describe_days, read_days
from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.bucket_rules import RuleActions, check_options
from objstore.cli.objects.remote import bucket_name, printable, with_s3
from objstore.cli.terminal import OK, USAGE, CommandError, Terminal
from objstore.client.s3 import S3Client
from objstore.core.lifecycle.plan import LifecycleAction
from objstore.core.lifecycle.rules import DAY_S, LifecycleRule, LifecycleRules, Transition
from objstore.core.lifecycle.trash import Trash
from objstore.core.sizes import describe_size
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.lifecycle_document import render_rules, rules_of_document

EXAMPLE = """\
example:
  objstore bucket lifecycle set logs --prefix app/ --expire-days 30 --dry-run   list what the rule would remove
  objstore bucket lifecycle set logs --prefix app/ --expire-days 30 --id app    add the rule, or replace the rule "app"
  objstore bucket lifecycle set photos --noncurrent-days 7 --keep-versions 3 --abort-days 1
  objstore bucket lifecycle set photos --transition COLD:30 --noncurrent-transition COLD:0
  objstore bucket lifecycle show logs
  objstore bucket lifecycle preview logs --in-days 10       list what all rules would remove in 10 days
  objstore bucket lifecycle remove logs --id app            or --all

Exit codes: 0 success; 1 failure.
"""
_VERBS = {
    LifecycleAction.EXPIRE: "expire",
    LifecycleAction.REMOVE_VERSION: "remove version",
    LifecycleAction.REMOVE_MARKER: "remove marker",
    LifecycleAction.ABORT_UPLOAD: "abort upload",
    LifecycleAction.TRANSITION: "transition",
}
_RULE_OPTIONS = (
    "prefix", "tag", "larger_than", "smaller_than", "expire_days", "expire_date", "remove_markers", "noncurrent_days",
    "keep_versions", "abort_days", "transition", "noncurrent_transition",
)  # fmt: skip
_ACTIONS_OF_OPTION = {
    **dict.fromkeys((*_RULE_OPTIONS, "dry_run"), ("set",)),
    "id": ("set", "remove"),
    "all": ("remove",),
    "in_days": ("set", "preview"),
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=_ACTIONS)
    parser.add_argument("bucket", type=bucket_name, metavar="BUCKET")
    parser.add_argument("--id", help="the rule to add, replace or remove; set generates one by default")
    add = parser.add_argument_group("the rule, for set").add_argument
    add("--prefix", help="apply only to keys with this prefix")
    add("--tag", type=_tag, action="append", metavar="KEY=VALUE", help="apply only to objects with this tag")
    add("--larger-than", type=int, metavar="BYTES", help="apply only to larger objects")
    add("--smaller-than", type=int, metavar="BYTES", help="apply only to smaller objects")
    add("--expire-days", type=int, metavar="N", help="expire objects at this age")
    add("--expire-date", type=_date_s, metavar="YYYY-MM-DD", help="expire objects from this day on")
    add("--remove-markers", action="store_true", default=None, help="remove delete markers that hide no version")
    add("--noncurrent-days", type=int, metavar="N", help="remove versions this long after they were replaced")
    add("--keep-versions", type=int, metavar="N", help="keep this many noncurrent versions, and remove older ones")
    add("--abort-days", type=int, metavar="N", help="abort incomplete uploads at this age")
    for option, what in (("--transition", "objects"), ("--noncurrent-transition", "noncurrent versions")):
        add(option, type=_transition, action="append", metavar="CLASS:DAYS", help=f"move {what} to a storage class")
    add("--dry-run", action="store_true", default=None, help="list what this rule would remove, and do not store it")
    parser.add_argument("--in-days", type=int, metavar="N", help="preview, --dry-run: look this many days ahead")
    parser.add_argument("--all", action="store_true", default=None, help="remove: remove every rule")
    parser.add_argument("--json", action="store_true", help="print one JSON object for each rule or removal")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    check_options(arguments, _ACTIONS_OF_OPTION)
    if arguments.action == "set" and arguments.in_days is not None and not arguments.dry_run:
        raise CommandError("with set, --in-days needs --dry-run", code=USAGE)
    return with_s3(arguments, terminal, lambda s3: _ACTIONS[arguments.action](s3, arguments, terminal))


def _tag(text: str) -> tuple[str, str]:
    key, separator, value = text.partition("=")
    if not separator:
        raise argparse.ArgumentTypeError(f"{text!r}: expected KEY=VALUE")
    return key, value


def _transition(text: str) -> Transition:
    storage_class, _, days = text.partition(":")
    if not (days.isascii() and days.isdigit() and len(days) < 10):
        raise argparse.ArgumentTypeError(f"{text!r}: expected CLASS:DAYS, such as COLD:30")
    return Transition(storage_class.upper(), int(days))


def _date_s(text: str) -> int:
    try:
        day = date.fromisoformat(text.strip())
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r}: expected a date such as 2030-01-31") from None
    return int(datetime(day.year, day.month, day.day, tzinfo=UTC).timestamp())


def _show(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    rules = read_rules(s3, arguments.bucket)
    for rule in rules:
        terminal.say(json.dumps(asdict(rule)) if arguments.json else printable(_describe(rule)))
    if not rules and not arguments.json:
        terminal.say(printable(f"the bucket {arguments.bucket} has no lifecycle rules"))
    if not arguments.json and (days := read_days(s3.account, arguments.bucket)):
        terminal.say(f"the trash keeps noncurrent versions for {describe_days(days)}, unless a rule keeps them longer")
    return OK


def _set(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    rule = _rule_of(arguments)
    if arguments.dry_run:
        return _list_removals(s3, [rule], arguments, terminal)
    return _RULES.put(rule, s3, arguments, terminal)


def _preview(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    return _list_removals(s3, read_rules(s3, arguments.bucket), arguments, terminal)


def _list_removals(
    s3: S3Client, rules: Sequence[LifecycleRule], arguments: argparse.Namespace, terminal: Terminal
) -> int:
    count = size_bytes = 0
    if days := read_days(s3.account, arguments.bucket):
        rules = Trash(days, 0.0).extended(rules)
    for each in preview(s3, arguments.bucket, LifecycleRules(rules), time.time() + (arguments.in_days or 0) * DAY_S):
        count, size_bytes, verb = count + 1, size_bytes + each.size_bytes, _VERBS[each.action]
        if arguments.json:
            terminal.say(json.dumps({**each._asdict(), "action": verb}))
        else:
            terminal.say(printable(f"{verb:14}  {each.key}  (id {each.id}, rule {each.rule_id})"))
    if not arguments.json:
        terminal.say(f"{count} due, {describe_size(size_bytes)} in total; nothing was changed")
    return OK


def _rule_of(arguments: argparse.Namespace) -> LifecycleRule:
    """Returns the rule that the options describe, validated as the cluster would. Raises CommandError."""
    actions = _RULE_OPTIONS[_RULE_OPTIONS.index("expire_days") :]
    if all(getattr(arguments, name) is None for name in actions):
        raise CommandError(
            f"set needs one of {', '.join('--' + name.replace('_', '-') for name in actions)}", code=USAGE
        )
    tags, others = tuple(arguments.tag or ()), (arguments.prefix, arguments.larger_than, arguments.smaller_than)
    rule = LifecycleRule(
        arguments.id or "",
        form="And" if len(tags) + sum(each is not None for each in others) > 1 else "Filter",
        prefix=arguments.prefix,
        tags=tags,
        size_above=arguments.larger_than,
        size_below=arguments.smaller_than,
        days=arguments.expire_days,
        date_s=arguments.expire_date,
        removes_markers=arguments.remove_markers,
        noncurrent_days=arguments.noncurrent_days,
        kept_versions=arguments.keep_versions,
        abort_days=arguments.abort_days,
        transitions=tuple(arguments.transition or ()),
        noncurrent_transitions=tuple(arguments.noncurrent_transition or ()),
    )
    try:
        return rules_of_document(render_rules([rule]), lambda: os.urandom(4).hex())[0]
    except S3Error as error:
        raise CommandError(printable(error.message.removeprefix("Rule 1: ")), code=USAGE) from None


def _describe(rule: LifecycleRule) -> str:
    conditions = [
        *_phrases(("prefix {!r}", rule.prefix or None)),
        *[f"tag {key}={value}" for key, value in rule.tags],
        *_phrases(("larger than {} bytes", rule.size_above), ("smaller than {} bytes", rule.size_below)),
    ]
    actions = _phrases(
        ("expire after {} days", rule.days),
        ("expire from {}", _day(rule.date_s)),
        ("remove delete markers that hide no version", rule.removes_markers or None),
        ("remove noncurrent versions after {} days", rule.noncurrent_days),
        (
            "keep the newest {} of them" if rule.noncurrent_days else "keep only {} noncurrent versions",
            rule.kept_versions,
        ),
        ("abort uploads after {} days", rule.abort_days),
    )
    for what, steps in (("", rule.transitions), (" noncurrent versions", rule.noncurrent_transitions)):
        for step in steps:
            when = _phrases(
                ("after {} days", step.days),
                ("from {}", _day(step.date_s)),
                ("except the newest {}", step.kept_versions),
            )
            actions.append(f"move{what} to {step.storage_class} {' '.join(when)}")
    state = "" if rule.is_enabled else " (disabled)"
    return f"{rule.id}{state}: {', '.join(conditions) or 'all objects'}: {', '.join(actions) or 'no action'}"


def _day(date_s: int | None) -> date | None:
    return None if date_s is None else datetime.fromtimestamp(date_s, UTC).date()


def _phrases(*pairs: tuple[str, object]) -> list[str]:
    return [text.format(value) for text, value in pairs if value is not None]


_RULES = RuleActions("lifecycle", edit_rules, lambda s3, bucket: s3.request("DELETE", bucket, {"lifecycle": ""}), _show)
_ACTIONS: dict[str, Callable[[S3Client, argparse.Namespace, Terminal], int]] = {
    "show": _show,
    "set": _set,
    "remove": _RULES.remove,
    "preview": _preview,
}
