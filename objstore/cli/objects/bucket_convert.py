"""objstore bucket convert BUCKET [--to FORMAT]: converts the versions of a bucket to another format.

Each request converts one window of keys (object_layer/conversion/), so the command can be interrupted and repeated.
"""

import argparse
import json
import shlex
import time
from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import Any

from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.remote import bucket_name, printable, with_account
from objstore.cli.terminal import OK, Terminal
from objstore.client.account import Account
from objstore.client.errors import ClientError, RequestRefused, Stopped
from objstore.core.format_conversion import FORMATS, NATIVE, SWIFT

EXAMPLE = """\
example:
  objstore bucket convert photos               show the format of the bucket's versions
  objstore bucket convert photos --to native   convert them to the native format, which is faster
  objstore bucket convert photos --to swift    convert them back to the format that Swift can read

Clients can use the bucket throughout, but a write waits while its key is being converted. If the command is
interrupted, repeat it: lifecycle rules do not run until the conversion is complete.
Exit codes: 0 success; 1 failure, or the conversion was refused.
"""
UNKNOWN = "unknown"
_REPEAT_S = 10.0
"""The shortest time between two lines of progress."""
_FAILURES_MAX = 5

Report = Mapping[str, Any]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("bucket", type=bucket_name, metavar="BUCKET")
    parser.add_argument("--to", choices=FORMATS, help="the format to convert the bucket to")
    parser.add_argument("--json", action="store_true", help="print only the final state, as JSON")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    def execute(account: Account) -> int:
        say: Callable[[str], None] = (lambda line: None) if arguments.json else terminal.say
        report = convert(account, arguments.bucket, arguments.to or "", say)
        terminal.say(json.dumps(report) if arguments.json else _state_line(arguments.bucket, report))
        if report["converting_to"]:
            command = f"objstore bucket convert {shlex.quote(arguments.bucket)} --to {report['converting_to']}"
            say(printable(f"unless another command is doing that, continue with: {command}"))
        return OK

    return with_account(arguments, terminal, execute)


def convert(account: Account, bucket: str, wanted: str, say: Callable[[str], None]) -> Report:
    """Converts a bucket unless `wanted` is empty, and returns its state. Raises ClientError."""
    shown_s, failure_count = time.monotonic(), 0
    while True:
        try:
            report, failure_count = account.convert_versions(bucket, wanted), 0
        except RequestRefused as error:
            failure_count += 1
            if error.status != HTTPStatus.SERVICE_UNAVAILABLE or failure_count == _FAILURES_MAX:
                raise
            say(printable(f"{error}; trying again"))
            account.session.pause(failure_count)
            continue
        if not (wanted and report["converting_to"]):
            return report
        if time.monotonic() > shown_s + _REPEAT_S:
            say(_state_line(bucket, report))
            shown_s = time.monotonic()


def _state_line(bucket: str, report: Report) -> str:
    if report["converting_to"]:
        state = f"is being converted to {_named(report['converting_to'])}"
        state += f"; {report['converted_versions']} versions are done"
    else:
        state = f"keeps its versions in {_named(report['format'])}" if report["format"] else "has never had versioning"
    return printable(f"the bucket {bucket} {state}")


def _named(name: str) -> str:
    return "the native format" if name == NATIVE else "Swift's format"


def format_fields(account: Account, bucket: str) -> dict[str, str | None]:
    """Returns `version_format` and `converting_to` for `objstore bucket show` and `list`. Raises Stopped.

    The format is None if the bucket has never had versioning, and UNKNOWN if the cluster does not tell this user.
    """
    try:
        has_versions = "x-versions-enabled" in (account.head(f"/{bucket}") or {})
        report = account.convert_versions(bucket) if has_versions else {}
    except Stopped:
        raise
    except ClientError:
        report = {"format": UNKNOWN}
    return {"version_format": report.get("format"), "converting_to": report.get("converting_to")}


def format_text(fields: Mapping[str, Any]) -> str:
    """Describes the result of format_fields() for a bucket that has versions."""
    if fields["converting_to"]:
        return f"being converted to {_named(fields['converting_to'])}"
    return {NATIVE: "native format", SWIFT: "Swift's format (old)"}.get(fields["version_format"], "unknown format")
