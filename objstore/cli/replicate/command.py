"""objstore replicate ACTION BUCKET [DESTINATION]: sets a bucket's replication rules, and checks the copy."""

import argparse
import json
import time
from collections.abc import Callable
from dataclasses import asdict, replace

from objstore.admin.buckets.replication import JsonObject, ReplicatedBucket, target_request
from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.bucket_rules import check_options
from objstore.cli.objects.remote import as_operator, bucket_name, printable, with_account
from objstore.cli.replicate.lines import comparison_lines, has_problem, rule_line, status_lines
from objstore.cli.replicate.target import TARGET_OPTIONS, add_target_options, target_fields
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.core.bucket_replication.rules import Destination, ReplicationRule

EXAMPLE = """\
example:
  objstore replicate add photos https://backup.example.com:9000/photos     as an operator
  objstore replicate add photos backup/photos --prefix 2030/ --id recent   to a target that the operator has added
  objstore replicate status photos
  objstore replicate verify photos        compare both sides; resync also copies what is missing
  objstore replicate remove photos --id recent
  objstore replicate target --help

A store's key is read from OBJSTORE_TARGET_ACCESS_KEY and OBJSTORE_TARGET_SECRET_KEY, or their _FILE forms.
Exit codes: 0 success; 1 failure, a problem in the status, or objects that are missing at a destination.
"""
POLL_S = 0.5
STUCK_S = 20.0
"""An error can be outdated until the daemon's next attempt, so a comparison is awaited for this long despite one."""
_OF_RULE = ("prefix", "tag", "priority", "storage_class", "deletions", "no_markers", "no_existing", "disable")
_ACTIONS_OF_OPTION = {
    **dict.fromkeys((*_OF_RULE, *TARGET_OPTIONS), ("add",)),
    "id": ("add", "remove"),
    "all": ("remove",),
    "no_wait": ("resync",),
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=_ACTIONS)
    parser.add_argument("bucket", type=bucket_name, metavar="BUCKET")
    parser.add_argument("to", nargs="?", metavar="DESTINATION", help="TARGET[/BUCKET], or for add also STORE/BUCKET")
    parser.add_argument("--id", help="the rule to add, replace or remove")
    add = parser.add_argument_group("the rule, for add").add_argument
    add("--prefix", help="copy only keys with this prefix")
    add("--tag", type=_tag, action="append", metavar="KEY=VALUE", help="copy only objects with this tag (repeatable)")
    add("--priority", type=int, metavar="N", help="the highest decides where rules overlap (default: above all)")
    add("--storage-class", metavar="CLASS", help="the class of the copies")
    add("--deletions", action="store_true", default=None, help="also copy permanent deletions")
    add("--no-markers", action="store_true", default=None, help="do not copy delete markers")
    add("--no-existing", action="store_true", default=None, help="copy only new objects")
    add("--disable", action="store_true", default=None, help="pause the rule; changes wait")
    add_target_options(parser)
    parser.add_argument("--all", action="store_true", default=None, help="remove: remove every rule")
    parser.add_argument("--no-wait", action="store_true", default=None, help="resync: only start it")
    parser.add_argument("--json", action="store_true", help="print the result as JSON")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    action, is_store = arguments.action, ":" in (arguments.to or "").partition("/")[0]
    check_options(arguments, _ACTIONS_OF_OPTION)
    if action == "add" and not arguments.to:
        raise CommandError("add needs a DESTINATION, such as https://HOST:PORT/BUCKET or TARGET/BUCKET", code=USAGE)
    if (arguments.to and action in ("list", "remove")) or (is_store and action != "add"):
        expected = "takes no DESTINATION" if action in ("list", "remove") else "needs TARGET/BUCKET as its DESTINATION"
        raise CommandError(f"{action} {expected}", code=USAGE)
    if not is_store and any(getattr(arguments, name) is not None for name in TARGET_OPTIONS):
        raise CommandError("to change a target, use: objstore replicate target set", code=USAGE)
    login = as_operator(arguments, terminal) if is_store or arguments.account else arguments
    return with_account(
        login,
        terminal,
        lambda account: _ACTIONS[action](ReplicatedBucket(account, arguments.bucket), arguments, terminal),
    )


def _tag(text: str) -> tuple[str, str]:
    key, found, value = text.partition("=")
    if not (key and found):
        raise argparse.ArgumentTypeError(f"{text[:80]!r}: expected KEY=VALUE")
    return key, value


def _add(bucket: ReplicatedBucket, arguments: argparse.Namespace, terminal: Terminal) -> int:
    (former, digest), tags = bucket.rules(), tuple(arguments.tag or ())
    rule = ReplicationRule(
        "",
        *_destination(bucket, arguments, terminal),
        is_enabled=not arguments.disable,
        form="And" if len(tags) + bool(arguments.prefix) > 1 else "Filter",
        prefix=arguments.prefix,
        tags=tags,
        copies_markers=not (arguments.no_markers or tags),
        copies_deletions=arguments.deletions,
        copies_existing=not arguments.no_existing,
        copies_replica_changes=True,
        storage_class=arguments.storage_class,
    )
    # Without an id, the rule replaces the one with the same destination and filter, so the command can be repeated.
    same = (each for each in former.rules if _selection(each) == _selection(rule))
    ids = {each.id: each for each in former.rules}
    unused = next(f"rule-{number}" for number in range(1, len(ids) + 2) if f"rule-{number}" not in ids)
    rule_id = arguments.id or next((each.id for each in same), unused)
    above_all = max((each.priority or 0 for each in former.rules), default=0) + 1
    priority = ids[rule_id].priority if rule_id in ids else None
    priority = next(each for each in (arguments.priority, priority, above_all) if each is not None)
    bucket.store(list((ids | {rule_id: replace(rule, id=rule_id, priority=priority)}).values()), former.role, digest)
    return _list(bucket, arguments, terminal)


def _selection(rule: ReplicationRule) -> object:
    return rule.destination, rule.prefix or "", rule.tags


def _destination(bucket: ReplicatedBucket, arguments: argparse.Namespace, terminal: Terminal) -> Destination:
    """Returns the destination of a new rule. For the address of a store, it adds a target for these two buckets."""
    target, _, remote = arguments.to.partition("/")
    if ":" not in target:
        return Destination(target, remote.rstrip("/") or bucket.name)
    store, _, remote = arguments.to.rstrip("/").rpartition("/")
    if not store or store.endswith("/"):
        raise CommandError("the DESTINATION must end with a bucket, as in https://HOST:PORT/BUCKET", code=USAGE)
    fields = {**target_fields(store, arguments, terminal), "source_bucket": bucket.name, "bucket": remote}
    return Destination(target_request(bucket.account, "add", fields)[0]["name"], remote)


def _list(bucket: ReplicatedBucket, arguments: argparse.Namespace, terminal: Terminal) -> int:
    rules = bucket.rules()[0].rules
    if arguments.json:
        hidden = ("form", "since_s", "is_site")
        terminal.say(json.dumps([{k: v for k, v in asdict(rule).items() if k not in hidden} for rule in rules]))
    else:
        for line in [rule_line(rule) for rule in rules] or [f"the bucket {bucket.name} has no replication rules"]:
            terminal.say(printable(line))
    return OK


def _remove(bucket: ReplicatedBucket, arguments: argparse.Namespace, terminal: Terminal) -> int:
    if arguments.all:
        bucket.store([], "")
    else:
        former, digest = bucket.rules()
        if all(rule.id != arguments.id for rule in former.rules):
            advice = f"see: objstore replicate list {bucket.name}"
            raise CommandError(printable(f"there is no rule {arguments.id!r}; {advice}"), code=FAILED)
        bucket.store([rule for rule in former.rules if rule.id != arguments.id], former.role, digest)
    return _list(bucket, arguments, terminal)


def _status(bucket: ReplicatedBucket, arguments: argparse.Namespace, terminal: Terminal) -> int:
    statuses = _statuses(bucket, arguments)
    _report(statuses, status_lines, arguments, terminal)
    return FAILED if any(map(has_problem, statuses)) else OK


def _statuses(bucket: ReplicatedBucket, arguments: argparse.Namespace) -> list[JsonObject]:
    found: list[JsonObject] = bucket.status()["destinations"]
    wanted = arguments.to and (arguments.to if "/" in arguments.to else f"{arguments.to}/{bucket.name}")
    selected = [each for each in found if wanted in (None, each["destination"])]
    if not selected:
        known = ", ".join(each["destination"] for each in found)
        raise CommandError(printable(f"no rule has the destination {wanted}; there are: {known}"), code=FAILED)
    return selected


def _compare(bucket: ReplicatedBucket, arguments: argparse.Namespace, terminal: Terminal) -> int:
    """Starts a resync or a verification, and waits for its end or for a problem that stops it."""
    repairs = arguments.action == "resync"
    field, before = "repair" if repairs else "verification", _statuses(bucket, arguments)
    ids = bucket.compare(before[0]["arn"] if arguments.to else "", repairs=repairs)
    if arguments.no_wait:
        _status(bucket, arguments, terminal)
        return OK
    statuses, waiting = _wait(bucket, arguments, field, ids)

    def lines(status: JsonObject) -> list[str]:
        if status in waiting:
            return [*status_lines(status), "  the comparison has not ended; it continues when the problem is solved"]
        return comparison_lines(status, field)

    _report(statuses, lines, arguments, terminal)
    if repairs:
        return FAILED if waiting or any(map(has_problem, statuses)) else OK
    return FAILED if waiting or any(each[field]["missing_count"] for each in statuses) else OK


def _wait(
    bucket: ReplicatedBucket, arguments: argparse.Namespace, field: str, ids: list[str]
) -> tuple[list[JsonObject], list[JsonObject]]:
    """Returns the statuses after the comparisons with these ids, and those of them whose comparison is stuck."""
    started: set[str] = set()

    def is_over(status: JsonObject) -> bool:
        comparison, name = status[field], status["destination"]
        if comparison is not None and comparison["id"] in ids:
            started.add(name)  # A later comparison can replace this one between two requests.
        has_ended = name in started and comparison is not None and comparison["ended_s"] is not None
        return has_ended and not (field == "repair" and status["copying"])

    give_up_s = time.monotonic() + STUCK_S
    while True:
        statuses = [each for each in _statuses(bucket, arguments) if not each["is_paused"]]
        waiting = [each for each in statuses if not is_over(each)]
        if any(each["has_daemon"] and not each["error"] for each in waiting):
            give_up_s = time.monotonic() + STUCK_S
        elif not waiting or time.monotonic() >= give_up_s:
            return statuses, waiting
        time.sleep(POLL_S)


def _report(
    statuses: list[JsonObject],
    lines: Callable[[JsonObject], list[str]],
    arguments: argparse.Namespace,
    terminal: Terminal,
) -> None:
    if arguments.json:
        terminal.say(json.dumps(statuses))
    else:
        for line in (line for each in statuses for line in lines(each)):
            terminal.say(printable(line))


_ACTIONS: dict[str, Callable[[ReplicatedBucket, argparse.Namespace, Terminal], int]] = {
    "add": _add,
    "list": _list,
    "remove": _remove,
    "status": _status,
    "resync": _compare,
    "verify": _compare,
}
