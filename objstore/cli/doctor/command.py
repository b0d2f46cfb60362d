"""objstore doctor: finds problems with a node or its configuration, and suggests a one-line fix for each."""

import argparse
import dataclasses
import json
import re
import shlex
from collections.abc import Iterable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from objstore.admin.node.checks import check_cluster_directory
from objstore.admin.node.keymaster_check import keymaster_problems
from objstore.admin.node.secret_files import secret_files
from objstore.cli.cluster.arguments import add_directory, directory_of
from objstore.cli.doctor.admission import admitted, admitted_to_rsync, check_admission
from objstore.cli.doctor.certificates import certificate_warnings, check_certificates
from objstore.cli.doctor.checks import (
    DoctorFinding,
    check_addresses,
    check_clock,
    check_file_modes,
    check_limits,
    check_ports,
    check_rings,
    check_rsync,
)
from objstore.cli.doctor.clock import check_clock_skew, clock_warnings
from objstore.cli.doctor.clock import describe_clock as shown_clock
from objstore.cli.doctor.copies import copy_warnings
from objstore.cli.doctor.drives import check_drives
from objstore.cli.doctor.minio_grants import minio_grants_offer
from objstore.cli.doctor.report_file import STANDARD_OUTPUT, write_report
from objstore.cli.doctor.schemes import scheme_warnings
from objstore.cli.doctor.takeover import takeover_warnings
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.health.preflight import erasure_problems, ring_problems, secret_problems
from objstore.cluster.local.servers import PROXY_NODE, ServerFile, read_server, scan_server
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import presence
from objstore.runtime.process import control
lazy from objstore.admin.bug_report.sections import bug_report

EXAMPLE = """\
example:
  objstore doctor
  objstore doctor --conf /etc/swift --json
  objstore doctor --report         also write versions, status, settings and logs to a file, without secrets

The check writes one small file to every drive and removes it again.
Exit codes: 0 no problems found, or only warnings; 1 problems found; 78 no cluster in DIR.
"""
_WITH_DIRECTORY = re.compile(r"((?:^|[,;])[^,;]*: objstore [a-z -]+ )DIR\b")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_directory(parser, unless=("conf",))
    parser.add_argument(
        "--conf", metavar="DIR", type=Path, help="this node's configuration directory, such as /etc/swift"
    )
    parser.add_argument("--json", action="store_true", help="print one JSON object")
    parser.add_argument("--report", action="store_true", help="also write one file for a bug report, without secrets")
    parser.add_argument(
        "--output",
        metavar="FILE",
        type=Path,
        help="the new file for --report, or - for standard output (default: objstore-report-TIME.txt)",
    )


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if (arguments.directory is None) == (arguments.conf is None):
        raise CommandError("expected either --cluster DIR or --conf DIR", code=USAGE)
    if arguments.output is not None and not arguments.report:
        raise CommandError("--output needs --report", code=USAGE)
    if arguments.output == STANDARD_OUTPUT and arguments.json:
        raise CommandError("--output - cannot be used with --json, because the report is text", code=USAGE)
    if arguments.conf is not None:
        etc = arguments.conf.expanduser().resolve()
        findings, allowed, clock = examine_node(etc)
        rsync: list[str] = []
        root = None
    else:
        directory = directory_of(arguments)
        if not directory.exists:
            raise CommandError(directory.describe_absence())
        findings, allowed, clock = examine_directory(directory)
        etc, rsync, root = directory.etc, admitted_to_rsync(directory), directory
    public, now = _public_servers(etc), datetime.now(UTC)
    findings += check_certificates(public, now)
    # Replication works without rsync, so its absence does not fail the check.
    warnings = [each for each in findings if each.what == "rsync"]
    findings = [each for each in findings if each not in warnings]
    warnings += [*clock_warnings(), *certificate_warnings(public, now)]
    warnings += [*copy_warnings(root), *takeover_warnings(root), *scheme_warnings(root)] if root else []
    warnings += minio_grants_offer(root.etc, root.proxy_conf) if root else []
    findings, warnings = ([_for_directory(each, root) for each in found] for found in (findings, warnings))
    lines = [
        *([f"storage servers admit: {' '.join(allowed)}, and this node"] if allowed else []),
        *([f"rsync admits: {' '.join(rsync)}"] if rsync else []),
        clock,
        *(f"warning: {each.what}: {each.text}; {each.fix}" for each in warnings),
        *(f"{each.what}: {each.text}; {each.fix}" for each in findings),
    ]
    if not findings:
        lines.append(f"{len(warnings)} warning{'s' * (len(warnings) > 1)}" if warnings else "no problems found")
    written = {}
    if arguments.report:
        text = bug_report(etc, root, lines, terminal.environ)
        if arguments.output == STANDARD_OUTPUT:
            lines = text.splitlines()
        else:
            written["report"] = str(write_report(text, arguments.output))
            lines.append(f"wrote {written['report']}; it has names and addresses, so read it before you publish it")
    if arguments.json:
        found = [dataclasses.asdict(each) for each in findings]
        report = {"findings": found, "admitted": allowed, "rsync_admitted": rsync, "clock": clock, **written}
        terminal.say(json.dumps({**report, "warnings": [dataclasses.asdict(each) for each in warnings]}, indent=2))
    else:
        terminal.say("\n".join(lines))
    return FAILED if findings else OK


def _for_directory(finding: DoctorFinding, directory: ClusterDirectory | None) -> DoctorFinding:
    """Completes a command in a fix that needs DIR. Without a directory, that last clause of the fix is left out."""
    found = _WITH_DIRECTORY.search(finding.fix)
    if found is None:
        return finding
    before, after = finding.fix[: found.start()], finding.fix[found.end() :]
    fix = f"{before}{found[1]}{shlex.quote(str(directory.root))}{after}" if directory else before or finding.fix
    return dataclasses.replace(finding, fix=fix)


def examine_directory(directory: ClusterDirectory) -> tuple[list[DoctorFinding], list[str], str]:
    """Checks a cluster directory and returns (findings, addresses that the storage servers admit, clock
    description)."""
    try:
        control.send_command(directory.run, {"do": "status"})
        is_running = True
    except control.NotRunning:
        is_running = False
    servers, problems, _ = check_cluster_directory(directory)
    findings = [
        *(_configuration_findings(problems)),
        *check_addresses(directory, servers),
        *check_file_modes(secret_files(directory)),
        *_check_servers(servers, is_running),
    ]
    return findings, admitted(servers), shown_clock(servers)


def examine_node(conf: Path) -> tuple[list[DoctorFinding], list[str], str]:
    """Checks the servers that one directory such as /etc/swift configures. The result is as for examine_directory()."""
    if not presence.is_dir(conf):
        raise CommandError(f"{conf}: expected a directory with swift.conf and the servers' files")
    servers: list[ServerFile] = []
    problems: list[str] = []
    for role, node in [(f"{kind}-server", "here") for kind in STORAGE_KINDS] + [("proxy-server", PROXY_NODE)]:
        for path in (conf / f"{role}.conf", conf / f"{role}.conf.d"):
            if presence.exists(path):
                try:
                    servers.append(read_server(path, role, node))
                    if role == "proxy-server":
                        problems += keymaster_problems(servers[-1].ini)
                except ConfigError as error:
                    problems += map(str, error.problems)
                break
    try:
        cluster = load_cluster(conf)
        if not problems:
            problems += [
                *erasure_problems(cluster),
                *ring_problems(cluster, servers),
                *secret_problems(cluster, servers),
            ]
    except ConfigError as error:
        problems += map(str, error.problems)
    modes = check_file_modes([conf / "swift.conf", conf / "proxy-server.conf"])
    findings = [*_configuration_findings(problems), *modes, *_check_servers(servers, None)]
    return findings, admitted(servers), shown_clock(servers)


def _public_servers(etc: Path) -> list[ServerFile]:
    """Returns the proxy and the console that a configuration directory describes. Invalid files are left out."""
    servers = []
    for role in ("proxy-server", "console"):
        for path in (etc / f"{role}.conf.d", etc / f"{role}.conf"):
            with suppress(ConfigError):
                servers.append(scan_server(path, role, PROXY_NODE))
                break
    return servers


def _check_servers(servers: list[ServerFile], is_running: bool | None) -> list[DoctorFinding]:
    return [
        *check_clock(),
        *check_clock_skew(servers),
        *check_limits(),
        *check_rsync(servers),
        *check_rings(servers),
        *check_ports(servers, is_running),
        *check_drives(servers),
        *check_admission(servers),
    ]


def _configuration_findings(problems: Iterable[str]) -> list[DoctorFinding]:
    """Converts configuration problems to findings. Each line already states what was expected and where."""
    return [
        DoctorFinding("configuration", line, "correct the file, then run: objstore config check --cluster DIR")
        for line in problems
    ]
