"""objstore config ACTION: shows and changes the settings of all nodes, checks the files, or locates the samples."""

import argparse
import json
import sys
import textwrap
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from objstore.admin.configuration import settings
from objstore.admin.event_targets import LocalTargets
from objstore.admin.journal import current_author
from objstore.admin.node.checks import all_problems
from objstore.admin.remote.client import ConsoleClient
from objstore.admin.remote.event_targets import RemoteTargets
from objstore.cli.cluster.arguments import add_cluster, existing_directory
from objstore.cli.cluster.console_login import console_of
from objstore.cli.cluster.status import table
from objstore.cli.environment import value_of
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import read_server
from objstore.cluster.strict_json import Fields
from objstore.core.account_names import short_account
from objstore.core.errors import DomainError
from objstore.runtime.config.errors import EX_CONFIG
from objstore.runtime.config.server import ROLE_PORTS
from objstore.runtime.config.shipped_files import shipped_directory
from objstore.runtime.disk import presence
from objstore.runtime.process import lock

EXAMPLE = """\
example:
  objstore config set encrypt=all reclaim_age=1209600   change all nodes, without dropping a request
  objstore config set ldapauth.bind_password=-          read the value from standard input
  objstore config get                                   list the changed settings, the keys and the event targets
  objstore config get --all                             list all settings
  objstore config get reclaim_age                       print one value; with --verbose, also its description
  objstore config unset encrypt                         return to the value that each node had before
  objstore config diff                                  show what differs between the nodes
  objstore config add-key finance                       generate a named encryption key (SSE-KMS)
  objstore config check
  objstore config check /etc/swift/proxy-server.conf
  objstore config samples                               locate the sample configuration, systemd units and dashboards

A name is COMPONENT.KEY, such as object-auditor.bytes_per_second. The component may be left out if only one has the key.
Exit codes: 0 success; 1 a change was refused, or diff found differences; 78 check found problems.
"""
_ACTIONS = ("get", "set", "unset", "diff", "add-key", "check", "samples")
_OF_TARGETS = ("name", "arn", "address", "accounts", "backlog_limit", "when_full")
_Result = Mapping[str, Any]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=_ACTIONS)
    add_cluster(parser, is_optional=True)
    parser.add_argument("words", metavar="NAME[=VALUE]", nargs="*", help="the settings; for add-key, the key's ID")
    parser.add_argument("--all", action="store_true", help="get: list all settings")
    parser.add_argument("-v", "--verbose", action="store_true", help="get: also print descriptions and defaults")
    parser.add_argument("--json", action="store_true", help="print one JSON object")


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if arguments.action == "samples":
        return _samples(arguments, terminal)
    if arguments.directory is None:
        raise CommandError(
            "DIR is missing: name the cluster's directory with --cluster, or set OBJSTORE_CLUSTER", code=USAGE
        )
    action, words = arguments.action, arguments.words
    if action == "check" and not words and isinstance(arguments.directory, Path):
        return _check(arguments.directory.expanduser().resolve(), terminal)
    with _operations(arguments, terminal) as cluster:
        if action == "get" and len(words) <= 1:
            result = {**cluster.get("".join(words)), **({} if words else _event_targets(cluster))}
            return _printed(result, _print_settings, arguments, terminal)
        if action == "diff" and not words:
            return _printed(cluster.diff(), _print_differences, arguments, terminal)
        if action == "add-key" and len(words) == 1:
            return _printed(cluster.add_key(words[0]), _print_change, arguments, terminal)
        if action in ("set", "unset") and words:
            values = _assignments(words) if action == "set" else dict.fromkeys(words)
            return _printed(cluster.change(values), _print_change, arguments, terminal)
    usage = {"get": "[NAME]", "set": "NAME=VALUE...", "unset": "NAME...", "add-key": "ID"}.get(action, "")
    raise CommandError(f"expected: objstore config {action} --cluster DIR {usage}".rstrip(), code=USAGE)


@dataclass(frozen=True, slots=True)
class _Operations:
    """The functions of admin/configuration/settings.py and the event targets, for a directory or a console."""

    get: Callable[[str], _Result]
    change: Callable[[Mapping[str, str | None]], _Result]
    add_key: Callable[[str], _Result]
    diff: Callable[[], _Result]
    targets: LocalTargets | RemoteTargets | None
    """None if the node is stopped."""


@contextmanager
def _operations(arguments: argparse.Namespace, terminal: Terminal) -> Iterator[_Operations]:
    try:
        with console_of(arguments, terminal) as console:
            if console is not None:
                yield _remote(console)
                return
            directory, author = existing_directory(arguments), current_author(terminal.environ)
            yield _Operations(
                partial(settings.list_settings, directory),
                partial(settings.change_settings, directory, author=author),
                partial(settings.add_key, directory, author=author),
                partial(settings.differences, directory),
                LocalTargets(directory.etc) if lock.is_held(directory.run) else None,
            )
    except BrokenPipeError:
        raise
    except (DomainError, OSError) as error:
        raise CommandError(printable(str(error)), code=FAILED) from None


def _remote(console: ConsoleClient) -> _Operations:
    return _Operations(
        lambda name: console.request(Fields.plain, "GET", "settings", *filter(None, [name])),
        lambda values: console.request(Fields.plain, "POST", "settings", fields={"values": values}),
        lambda key_id: console.request(Fields.plain, "POST", "encryption-keys", fields={"id": key_id}),
        lambda: console.request(Fields.plain, "GET", "setting-differences"),
        RemoteTargets(console),
    )


def _event_targets(cluster: _Operations) -> _Result:
    """Returns the settings of the targets. Unlike the other settings, they can be read only from a running cluster."""
    if cluster.targets is None:
        return {"event_targets": None, "event_targets_problem": "this node is stopped"}
    try:
        return {"event_targets": [{name: row[name] for name in _OF_TARGETS} for row in cluster.targets.all()]}
    except DomainError as error:
        return {"event_targets": None, "event_targets_problem": str(error)}


def _assignments(words: list[str]) -> dict[str, str | None]:
    """Parses NAME=VALUE..., or NAME VALUE."""
    if len(words) == 2 and "=" not in words[0]:
        words = ["=".join(words)]
    if not all("=" in word for word in words):
        raise CommandError("expected NAME=VALUE; quote a value that contains spaces", code=USAGE)
    pairs = (word.partition("=") for word in words)
    return {name: sys.stdin.readline().strip() if value == "-" else value for name, _, value in pairs}


def _printed(
    result: _Result,
    lines: Callable[[_Result, argparse.Namespace], Iterator[str]],
    arguments: argparse.Namespace,
    terminal: Terminal,
) -> int:
    for line in [json.dumps(result, indent=2)] if arguments.json else map(printable, lines(result, arguments)):
        terminal.say(line)
    is_refused = any(node["state"] == "refused" for node in result.get("nodes", ()))
    return FAILED if is_refused or result.get("differences") or result.get("silent") else OK


def _print_settings(result: _Result, arguments: argparse.Namespace) -> Iterator[str]:
    rows = [row for row in result["settings"] if arguments.words or arguments.all or row["change"]]
    if arguments.verbose:
        for row in rows:
            yield f"{row['name']} = {row['value']}"
            text = f"{row['description']} Expected: {row['expected']}. Default: {row['default'] or 'empty'}."
            yield from textwrap.wrap(
                f"{text} Source: {_source(row)}.", 100, initial_indent="    ", subsequent_indent="    "
            )
    elif arguments.words and len(rows) == 1:
        yield rows[0]["value"]
    elif rows:
        yield from table([row | {"source": _source(row)} for row in rows], ("name", "value", "source"))
    else:
        yield "no setting has been changed with objstore config set; --all lists all settings"
    if result["keys"] and not arguments.words:
        yield f"named encryption keys: {', '.join(result['keys'])}"
    for row in result.get("event_targets") or ():
        limits = f"backlog limit: {row['backlog_limit']}; when full: {row['when_full']}"
        accounts = ", ".join(map(short_account, row["accounts"])) or "all"
        yield f"event target {row['name']}: {row['address']}; accounts: {accounts}; {limits}"
    if "event_targets_problem" in result:
        yield f"the event targets cannot be read: {result['event_targets_problem']}"


def _source(row: _Result) -> str:
    change = row["change"]
    if change is None:
        return str(row["source"])
    when = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(change["time"]))
    made = f"version {change['version']}, by {change['author']} at {when}"
    return made if row["source"] == "cluster" else f"{row['source']}, instead of {made}"


def _print_change(result: _Result, arguments: argparse.Namespace) -> Iterator[str]:
    applied = [node["name"] for node in result["nodes"] if node["state"] == "applied"]
    yield f"version {result['version']} is stored" + (f", and in effect on {', '.join(applied)}" if applied else "")
    yield from (f"{node['name']}: {node['text']}" for node in result["nodes"] if node["text"])
    if result.get("is_new") is False:
        yield "the key existed already and is unchanged; to rotate, add a key with another ID"
    elif arguments.action == "add-key":
        yield "objects cannot be read without their key, so renew your copy of DIR/etc/keymaster.conf"


def _print_differences(result: _Result, arguments: argparse.Namespace) -> Iterator[str]:
    for row in result["differences"]:
        yield row["name"] + ("  (must be the same on all nodes)" if row["must_agree"] else "")
        if row["cluster"] is not None:
            yield f"  the cluster's configuration: {row['cluster'] or '(empty)'}"
        yield from (f"  {', '.join(each['nodes'])}: {each['value'] or '(empty)'}" for each in row["values"])
    yield from (f"{node['name']} was not compared: {node['problem']}" for node in result["silent"])
    if not result["differences"]:
        yield "no differences" + (" between the other nodes" if result["silent"] else "")


def _samples(arguments: argparse.Namespace, terminal: Terminal) -> int:
    has_default = "cluster" in arguments or value_of(terminal.environ, "OBJSTORE_CLUSTER")
    is_given = arguments.directory is not None and not has_default
    if is_given or arguments.words:
        raise CommandError("expected `objstore config check [FILE]` or `objstore config samples`", code=USAGE)
    samples = shipped_directory()
    if samples is None:
        raise CommandError("the sample files are missing from this installation; install objstore again")
    terminal.note(directory=str(samples))
    terminal.say(str(samples))
    return OK


def _check(path: Path, terminal: Terminal) -> int:
    directory = ClusterDirectory.named(path)
    if presence.is_dir(path) and directory.exists:
        lines, notes = all_problems(directory)
        terminal.note(problems=list(lines))
        for line in lines:
            terminal.report_problem(line)
        for note in notes:
            terminal.say(f"note: {note}")
        if lines:
            return EX_CONFIG
        terminal.say(f"{path}: no problems found")
        return OK
    role = next((role for role in ROLE_PORTS if path.name.startswith(role)), None)
    if role is None:
        raise CommandError(f"{path}: expected a cluster's directory or a file named {', '.join(ROLE_PORTS)}.conf")
    for note in read_server(path, role, "-").notes:
        terminal.say(f"note: {note}")
    terminal.say(f"{path}: no problems found")
    return OK
