"""`python -m tests.replay FOLDER ENDPOINT` replays every case of a folder against any endpoint and reports each.

Example: python -m tests.replay tests/vectors/http http://127.0.0.1:8080 --only A3.6,copy,obj-put-empty
For S3 cases: python -m tests.replay tests/vectors/s3 http://127.0.0.1:8080 --only buckets
Exit codes: 0 every case passed or was skipped; 1 some failed; 2 the arguments or the endpoint are unusable.
"""

import argparse
import sys
import tomllib
import urllib.parse
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TextIO

from tests.replay.cases import Case, CaseError, load_folder
from tests.replay.run import Result, run_case
from tests.replay.scope import Scope, load_scope
from tests.replay.world import USERS, Target, TargetError, load_users
from tests.s3_replay import cases as s3_cases
from tests.s3_replay import run as s3


def main(argv: Sequence[str], *, stdout: TextIO, stderr: TextIO) -> int:
    options = _parser().parse_args(argv)
    try:
        cases, play = of_s3(options) if s3_cases.is_folder_of_s3(options.folder) else of_swift(options)
    except (CaseError, TargetError, OSError, ValueError) as error:
        print(f"replay: {error}", file=stderr)
        return 2
    results = []
    for case in cases:
        result = play(case)
        results.append(result)
        tell(result, stdout, verbose=options.verbose)
    failed = sum(not result.passed and not result.skipped for result in results)
    skipped = sum(bool(result.skipped) for result in results)
    end = f", {skipped} skipped" if skipped else ""
    print(f"{len(results) - failed - skipped} passed, {failed} failed{end}", file=stdout)
    return 1 if failed else 0


def of_swift(options: argparse.Namespace) -> tuple[list[Case], Callable[[Case], Result]]:
    """The cases that are wanted, and what plays one."""
    cases = select(load_folder(options.folder), options.only)
    scope = Scope() if options.everything else load_scope()
    users = load_users(options.users) if options.users else USERS
    target = open_target(options.endpoint, options.auth, users)
    target.prepare()
    return cases, lambda case: run_case(case, target, scope)


def of_s3(options: argparse.Namespace) -> tuple[list[s3_cases.Case], Callable[[s3_cases.Case], Result]]:
    """The same for conversations of S3 clients. Users are access keys and secrets."""
    cases = select(s3_cases.load_folder(options.folder), options.only)
    exceptions = s3.Exceptions() if options.everything else s3.Exceptions.load()
    users = tomllib.loads(options.users.read_text(encoding="utf-8")) if options.users else {}
    endpoint = s3.Endpoint(*address_of(options.endpoint), users)
    return cases, lambda case: s3.run_case(case, endpoint, exceptions)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m tests.replay",
        description="Replay recorded conversations against an endpoint.",
        epilog="example: python -m tests.replay tests/vectors/http http://127.0.0.1:8080 --only A3.6,copy",
    )
    parser.add_argument("folder", type=Path, help="folder of *.jsonl files with cases, one a line")
    parser.add_argument("endpoint", help="http://host:port of the proxy")
    parser.add_argument("--auth", help="URL that gives tokens (default: ENDPOINT/auth/v1.0)")
    parser.add_argument(
        "--users", type=Path, help='TOML file of name = ["account:user", "key"], on top of the defaults'
    )
    parser.add_argument("--only", default="", help="comma-separated rows, areas (file names) or case ids")
    parser.add_argument("--everything", action="store_true", help="compare also what is excepted")
    parser.add_argument("--verbose", action="store_true", help="show every exchange, not only those that differ")
    return parser


def select[AnyCase: (Case, s3_cases.Case)](cases: Sequence[AnyCase], only: str) -> list[AnyCase]:
    """The cases that `only` names by row, area or id; all of them when it is empty."""
    wanted = {word.strip() for word in only.split(",") if word.strip()}
    chosen = [case for case in cases if not wanted or wanted & {case.row, case.area, case.id}]
    if not chosen:
        raise CaseError(f"no case has a row, area or id of {only!r}")
    return chosen


def open_target(endpoint: str, auth: str | None, users: Mapping[str, tuple[str, str]]) -> Target:
    auth_path = urllib.parse.urlsplit(auth).path if auth else "/auth/v1.0"
    return Target(*address_of(endpoint), auth_path=auth_path, users=users)


def address_of(endpoint: str) -> tuple[str, int]:
    """Raises CaseError."""
    parts = urllib.parse.urlsplit(endpoint if "//" in endpoint else "http://" + endpoint)
    if parts.scheme != "http" or not parts.hostname:
        raise CaseError(f"{endpoint}: expected http://host:port")
    return parts.hostname, parts.port or 80


def tell(result: Result, stdout: TextIO, *, verbose: bool) -> None:
    if result.skipped:
        print(f"skip  {result.case.area}: {result.case.id}: {result.skipped}", file=stdout)
    elif result.passed:
        quirk = f" (quirk: {result.quirk})" if result.quirk else ""
        print(f"ok    {result.case.area}: {result.case.id}{quirk}", file=stdout)
    else:
        print("FAIL  " + result.report(), file=stdout)
    if verbose:
        for step in result.steps:
            print(f"      {step.index}: {step.line} -> {step.answer.status} {step.answer.reason}", file=stdout)
            for name, value in step.answer.headers:
                print(f"         {name}: {value}", file=stdout)
    stdout.flush()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout, stderr=sys.stderr))
