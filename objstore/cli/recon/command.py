"""objstore-recon: queries all storage servers in the rings concurrently and summarizes their state.

The options are those of swift-recon. The queries are GET /recon/… requests (proxy/middleware/monitoring/recon.py), so
they also work against Swift's servers.
"""

import argparse
import hashlib
import json
import re
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from objstore.cli.recon.checks import CHECKS, ReconCheck, ReconOptions
from objstore.cli.recon.hosts import ReconHost, ReconResponses, hosts, query_hosts, sanitize_text, traffic_of
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cli.tool import tool_main, tool_parser
from objstore.ring.formats.ring_file import RingFileError
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk import presence

_EXAMPLE = """\
examples:
  objstore-recon -d --top 5 --human-readable
  objstore-recon container -r --json
  objstore-recon --all --swiftdir ~/cluster/etc

Exit codes: 0 all hosts responded and match; 1 a host did not respond, has a different ring, clock or server type, or
has an unmounted drive; 2 usage error; 78 the rings cannot be used.
"""
DEFAULT_SWIFT_DIR = Path("/etc/swift")
_KINDS = ("account", "container", "object")
_OPTIONS: Mapping[str, tuple[tuple[str, ...], str]] = {
    "async": (("-a", "--async"), "show pending container updates"),
    "replication": (("-r", "--replication"), "show replication statistics and the host with the oldest pass"),
    "updater": (("--updater",), "show the duration of updater passes"),
    "auditor": (("--auditor",), "show auditor statistics"),
    "expirer": (("--expirer",), "show expirer statistics"),
    "sharding": (("--sharding",), "show sharding statistics"),
    "unmounted": (("-u", "--unmounted"), "list unmounted drives"),
    "diskusage": (("-d", "--diskusage"), "show drive usage"),
    "load": (("-l", "--loadstats"), "show load averages"),
    "quarantined": (("-q", "--quarantined"), "show quarantine counts"),
    "damaged": (("--damaged",), "show how many objects and databases are damaged and not repaired yet"),
    "md5": (("--md5",), "compare the rings and swift.conf with the local copies"),
    "validate-servers": (("--validate-servers",), "check that the right type of server listens at each address"),
    "sockstat": (("--sockstat",), "show socket statistics"),
    "driveaudit": (("--driveaudit",), "show errors found by drive-audit"),
    "time": (("-T", "--time"), "compare the hosts' clocks with the local clock"),
    "swift-versions": (("--swift-versions",), "show the version that each host runs"),
}
_RULE = "=" * 79


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser(
        "objstore-recon", "Query every storage server in the rings and summarize the results.", _EXAMPLE
    )
    parser.add_argument(
        "kind", nargs="?", choices=_KINDS, default="object", help="type of server to query (default: object)"
    )
    for name, (flags, text) in _OPTIONS.items():
        parser.add_argument(*flags, dest="checks", action="append_const", const=name, help=text)
    parser.add_argument("--all", action="store_true", help="run all checks for this type of server")
    parser.add_argument("--human-readable", action="store_true", help="with -d: show sizes in KiB, MiB and so on")
    parser.add_argument("--top", type=int, default=0, metavar="N", help="with -d: list the N fullest drives")
    parser.add_argument("--lowest", type=int, default=0, metavar="N", help="with -d: list the N emptiest drives")
    parser.add_argument(
        "--jitter", type=float, default=1.0, metavar="SECONDS", help="with -T: tolerated clock difference (default: 1)"
    )
    parser.add_argument(
        "-t", "--timeout", type=float, default=5.0, metavar="SECONDS", help="timeout for each response (default: 5)"
    )
    parser.add_argument("--region", type=int, metavar="N", help="query only hosts in this region")
    parser.add_argument("-z", "--zone", type=int, metavar="N", help="query only hosts in this zone")
    parser.add_argument("-p", "--policy", metavar="NAME|INDEX", help="query only hosts in this policy's ring")
    parser.add_argument(
        "--swiftdir",
        type=Path,
        metavar="DIR",
        default=DEFAULT_SWIFT_DIR,
        help="directory with the rings (default: /etc/swift)",
    )
    parser.add_argument("--json", action="store_true", help="print JSON")
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    checks = _checks(arguments)
    if not 0 < arguments.timeout <= 3600:
        raise CommandError(f"--timeout {arguments.timeout:g}: expected more than 0, at most 3600", code=USAGE)
    try:
        targets = hosts(_rings(arguments), arguments.region, arguments.zone)
    except RingFileError as error:
        raise CommandError(str(error)) from None
    if not targets:
        raise CommandError("no host matches; check --region, --zone and --policy")
    options = ReconOptions(
        arguments.kind, len(targets), arguments.human_readable, arguments.top, arguments.lowest, arguments.jitter
    )
    if not arguments.json:
        terminal.say(f"{_RULE}\n--> Starting reconnaissance on {len(targets)} hosts ({arguments.kind})\n{_RULE}")
    questions = [check.question(arguments.kind) for check in checks]
    responses = query_hosts(targets, questions, arguments.timeout, traffic_of(arguments.swiftdir.expanduser()))
    return _print_results(checks, responses, options, arguments, terminal)


def _print_results(
    checks: Sequence[ReconCheck],
    responses: ReconResponses,
    options: ReconOptions,
    arguments: argparse.Namespace,
    terminal: Terminal,
) -> int:
    values: dict[str, object] = {}
    errors: list[dict[str, str]] = []
    is_wrong = False
    for check in checks:
        query = check.question(options.kind)
        succeeded = {host: of[query] for host, of in responses.items() if not of[query].problem}
        failed = {host: of[query].problem for host, of in responses.items() if of[query].problem}
        result = check.result(succeeded, replace(options, local_digests=_local_digests(check, arguments.swiftdir)))
        is_wrong = is_wrong or result.is_wrong or bool(failed)
        values[check.title] = result.value
        errors += [_error(host, check, problem) for host, problem in failed.items()]
        if not arguments.json:
            terminal.say(f"[{time.strftime('%Y-%m-%d %H:%M:%S')}] Checking {check.title}")
            for host, problem in failed.items():
                terminal.say(f"-> {host}: {sanitize_text(problem)}")
            for line in [*result.lines, _RULE]:
                terminal.say(line)
    if arguments.json:
        found = {"type": options.kind, "hosts": [str(host) for host in responses], "checks": values, "errors": errors}
        terminal.say(json.dumps(found, indent=2))
    return FAILED if is_wrong else OK


def _error(host: ReconHost, check: ReconCheck, problem: str) -> dict[str, str]:
    return {"host": str(host), "check": check.title, "problem": sanitize_text(problem)}


def _checks(arguments: argparse.Namespace) -> list[ReconCheck]:
    selected = set(_OPTIONS) if arguments.all else set(arguments.checks or ())
    if not selected:
        raise CommandError("expected a check, such as -r or --all; see --help", code=USAGE)
    found = [check for check in CHECKS if check.name in selected and arguments.kind in check.kinds]
    missing = selected - {check.name for check in found}
    if missing and not arguments.all:
        named = ", ".join(_OPTIONS[name][0][-1] for name in sorted(missing))
        raise CommandError(f"{named}: not available for {arguments.kind} servers", code=USAGE)
    return found


def _rings(arguments: argparse.Namespace) -> list[Path]:
    """Returns the ring files whose hosts are queried.

    For objects these are the rings of all policies, unless one is selected.
    """
    swift_dir: Path = arguments.swiftdir.expanduser()
    if arguments.policy is not None:
        if arguments.kind != "object":
            raise CommandError("--policy: only objects have policies", code=USAGE)
        policies = load_cluster(swift_dir).policies
        for policy in policies:
            names = {name.lower() for name in policy.names} | {str(policy.index)}
            if arguments.policy.lower() in names:
                return [swift_dir / f"{policy.ring_name}.ring.gz"]
        raise CommandError(f"--policy {arguments.policy}: no such policy in {swift_dir / 'swift.conf'}", code=USAGE)
    pattern = re.compile(rf"{arguments.kind}{r'(-[0-9]+)?' if arguments.kind == 'object' else ''}\.ring\.gz")
    found = sorted(path for path in presence.matching(swift_dir, "*.ring.gz") if pattern.fullmatch(path.name))
    return found or [swift_dir / f"{arguments.kind}.ring.gz"]


def _local_digests(check: ReconCheck, swift_dir: Path) -> dict[str, str]:
    files: list[Path] = []
    if check.path == "/recon/ringmd5":
        files = presence.matching(swift_dir.expanduser(), "*.ring.gz")
    elif check.path == "/recon/swiftconfmd5":
        files = [swift_dir.expanduser() / "swift.conf"]
    found = {}
    for file in files:
        try:
            found[file.name] = hashlib.md5(file.read_bytes(), usedforsecurity=False).hexdigest()
        except OSError as error:
            raise CommandError(f"{file}: cannot be read ({error.strerror})") from None
    return found


main = tool_main(_parser, _run)

if __name__ == "__main__":
    sys.exit(main())
