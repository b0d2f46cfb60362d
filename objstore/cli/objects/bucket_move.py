"""objstore bucket move BUCKET [--to POLICY]: plans, starts and watches the move of a bucket to another storage policy.

The cluster does the work (jobs/move/), so the command can be interrupted and repeated at any time.
"""

import argparse
import json
import time
from collections.abc import Mapping
from typing import Any

from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.remote import as_operator, bucket_name, printable, with_account
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.errors import ClientError, RequestRefused, Stopped
from objstore.core.sizes import describe_size
from objstore.http.status import HTTPStatus

EXAMPLE = """\
example:
  objstore bucket move photos --to cold --dry-run   show the plan and the space that it needs
  objstore bucket move photos --to cold             move the bucket, and show the progress
  objstore bucket move photos                       show how far a move has come
  objstore bucket move photos --to default          move it back, also while the first move is running

Clients can read and write the bucket throughout. The cluster continues if you interrupt the command.
Only an operator may move buckets. With --cluster and without --user, the command logs in as one.
Exit codes: 0 success; 1 failure, or the move was refused or reversed.
"""
POLL_S = 1.0
_REPEAT_S = 10.0
"""The shortest time between two lines of progress in one phase."""
_PHASES = {"announced": "informing all nodes", "moving": "converting", "closing": "checking every name"}

Report = Mapping[str, Any]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("bucket", type=bucket_name, metavar="BUCKET")
    parser.add_argument("--to", metavar="POLICY", help="the storage policy to move the bucket to")
    parser.add_argument("--dry-run", action="store_true", help="only show the plan")
    parser.add_argument("--no-wait", action="store_true", help="start the move, and do not wait for its end")
    parser.add_argument("-y", "--yes", action="store_true", help="do not prompt for confirmation")
    parser.add_argument("--json", action="store_true", help="print only the final report, as JSON")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if not arguments.to and (arguments.dry_run or arguments.no_wait or arguments.to is not None):
        raise CommandError("--to needs the name of a storage policy, and --dry-run and --no-wait need --to", code=USAGE)
    login = as_operator(arguments, terminal)
    return with_account(login, terminal, lambda account: _Move(account, arguments, terminal).run())


class _Move:
    def __init__(self, account: Account, arguments: argparse.Namespace, terminal: Terminal) -> None:
        self._account = account
        self._arguments = arguments
        self._terminal = terminal
        self._bucket = arguments.bucket

    def run(self) -> int:
        arguments = self._arguments
        report = self._first_report()
        if not arguments.to:
            return self._finish(report)
        plan = report["plan"]
        if plan["is_needed"]:
            for line in _plan_lines(self._bucket, report):
                self._say(line)
        self._check(report)
        if arguments.dry_run:
            return self._finish(report, is_described=plan["is_needed"])
        if plan["is_needed"]:
            self._confirm()
            report = self._account.bucket_move(self._bucket, plan["to"], starts=True)
            self._check(report)
        return self._finish(report if arguments.no_wait else self._wait(report, plan["to"]))

    def _first_report(self) -> Report:
        try:
            return self._account.bucket_move(self._bucket, self._arguments.to or "")
        except RequestRefused as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            missing = f"the account {self._account.name} has no bucket {self._bucket}"
            raise CommandError(printable(f"{missing}; check the name, or add --account"), code=FAILED) from None

    def _check(self, report: Report) -> None:
        refusals = [printable(each) for each in report["plan"]["refusals"]]
        if refusals:
            if self._arguments.json:
                self._terminal.say(json.dumps(report))
            raise CommandError(*refusals, printable(f"the bucket {self._bucket} cannot be moved now"), code=FAILED)

    def _confirm(self) -> None:
        if self._arguments.yes:
            return
        if not self._terminal.is_interactive:
            raise CommandError("cannot prompt without a terminal; add --yes to start the move", code=USAGE)
        if not self._terminal.confirm("start the move?"):
            raise CommandError("nothing was changed", code=FAILED)

    def _wait(self, report: Report, target: str) -> Report:
        """Shows the progress, and returns the last report. An unavailable cluster is waited for too."""
        shown, shown_s, is_away = None, 0.0, False
        while (move := report["move"]) is not None and move["to"] == target:
            if (
                shown is None
                or shown["phase"] != move["phase"]
                or (move != shown and time.monotonic() > shown_s + _REPEAT_S)
            ):
                self._say(_state_line(self._bucket, report))
                shown, shown_s = move, time.monotonic()
            self._account.session.pause(POLL_S)
            try:
                report, is_away = self._account.bucket_move(self._bucket), False
            except ClientError as error:
                is_refused = isinstance(error, RequestRefused) and error.status < HTTPStatus.INTERNAL_SERVER_ERROR
                if is_refused or isinstance(error, Stopped):
                    raise
                if not is_away:
                    self._terminal.report_problem(printable(f"{error}; waiting for the cluster"))
                is_away = True
        if move is not None or report["policy"] != target:
            raise CommandError("another command has reversed the move", _state_line(self._bucket, report), code=FAILED)
        return report

    def _finish(self, report: Report, *, is_described: bool = False) -> int:
        if self._arguments.json:
            self._terminal.say(json.dumps(report))
        elif not is_described:
            self._say(_state_line(self._bucket, report))
        return OK

    def _say(self, line: str) -> None:
        if not self._arguments.json:
            self._terminal.say(printable(line))


def _plan_lines(bucket: str, report: Report) -> list[str]:
    plan, move = report["plan"], report["move"]
    source, target = report["policy"] if move is None else move["to"], plan["to"]
    return [
        f"plan: move the bucket {bucket} {'' if move is None else 'back '}from {source} to {target}",
        f"  converts  {plan['objects']} stored objects, {describe_size(plan['bytes'])}, including versions and parts",
        f"  writes    {describe_size(plan['written_bytes'])} in {target}",
        f"  frees     {describe_size(plan['freed_bytes'])} in {source}, object by object",
        f"  needs     {describe_size(plan['needed_bytes'])} of free space; the drives of {target} have "
        f"{describe_size(plan['free_bytes'])}",
    ]


def _state_line(bucket: str, report: Report) -> str:
    move = report["move"]
    if move is None:
        return f"the bucket {bucket} is in the storage policy {report['policy']}"
    objects, size_bytes = report["objects"] - move["objects_left"], report["bytes"] - move["bytes_left"]
    return (
        f"{bucket}: {move['from']} to {move['to']}, {_PHASES.get(move['phase'], move['phase'])}; {objects} of "
        f"{report['objects']} objects and {describe_size(size_bytes)} of {describe_size(report['bytes'])} are there"
    )
