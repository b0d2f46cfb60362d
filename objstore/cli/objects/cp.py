"""objstore cp: copies files and directories into, out of or within the cluster."""

import argparse
import json
import re

from objstore.cli.login import add_arguments as add_login
from objstore.cli.moments import add_at_option
from objstore.cli.objects.progress import ProgressLines
from objstore.cli.objects.remote import as_of, format_size, has_s3_credentials, printable, with_account
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.location import for_programs
from objstore.client.transfer.planner import CopyOptions, CopyPlanner
from objstore.client.transfer.segments import SEGMENT_BYTES
from objstore.client.transfer.upload import UploadOptions
from objstore.client.transfer.workers import JobResult, JobStatus, TransferProgress, Workers

EXAMPLE = """\
example:
  objstore cp cat.jpg s3://photos/2026/          upload a file; a missing bucket is created
  objstore cp -r ~/Pictures s3://photos          upload the contents of a directory
  objstore cp -r s3://photos/2026 ~/restored     download them again
  objstore cp s3://photos/a s3://archive/b       copy within the cluster, on the server side

Run the same command again to resume an interrupted copy. Files that exist with the same size and checksum are skipped,
and large files continue with the missing parts or bytes.
Exit codes: 0 everything was copied; 1 some files could not be copied (each is reported); 130 interrupted by Ctrl-C.
"""
_ERRORS_SHOWN = 100
_DEFAULT_JOBS = 8
_JOBS_MAX = 64
_UNITS = {"": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("sources", nargs="+", metavar="SOURCE", help="a path, or s3://BUCKET[/KEY]")
    parser.add_argument("destination", metavar="DESTINATION", help="a path, or s3://BUCKET[/KEY]")
    parser.add_argument("-r", "--recursive", action="store_true", help="copy directories and their contents")
    parser.add_argument("-L", "--follow", action="store_true", help="follow symbolic links below a directory")
    parser.add_argument("-f", "--force", action="store_true", help="copy even if the destination has the same content")
    parser.add_argument(
        "-j",
        "--jobs",
        type=_jobs,
        default=_DEFAULT_JOBS,
        metavar="N",
        help="number of concurrent transfers (default: %(default)s)",
    )
    parser.add_argument(
        "--segment-size", type=_size, default=SEGMENT_BYTES, metavar="SIZE",
        help="upload larger files in parts of this size, such as 500M or 1G (default: 128M)",
    )  # fmt: skip
    parser.add_argument(
        "--keep-segments", action="store_true", help="keep the segments of large objects that are overwritten"
    )
    parser.add_argument("-q", "--quiet", action="store_true", help="do not print progress or a summary")
    add_at_option(parser)
    parser.add_argument("--json", action="store_true", help="print one JSON object per file, then one with the totals")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    return with_account(arguments, terminal, lambda account: _copy(account, arguments, terminal))


def _copy(account: Account, arguments: argparse.Namespace, terminal: Terminal) -> int:
    progress = TransferProgress()
    workers = Workers(arguments.jobs, account.session.stop, progress)
    options = CopyOptions(
        arguments.recursive,
        arguments.follow,
        arguments.force,
        UploadOptions(
            arguments.segment_size, arguments.force, arguments.keep_segments, has_s3_credentials(account, terminal)
        ),
        as_of(account, arguments, terminal).at,
    )
    jobs = CopyPlanner(account, workers, options).jobs(arguments.sources, arguments.destination)
    lines = ProgressLines(terminal, progress, is_quiet=arguments.quiet or arguments.json)
    report = CopySummary()
    try:
        for done in workers.run(jobs, lines.draw):
            report.add(done)
            if arguments.json:
                terminal.say(json.dumps(_to_json(done)))
    except KeyboardInterrupt:
        lines.clear()
        terminal.report_problem(f"interrupted after {report.copied} files; run the same command again to resume")
        raise
    finally:
        lines.clear()
        report.say(arguments, terminal)
    if not report.is_any:
        raise CommandError("there was nothing to copy", code=FAILED)
    return FAILED if report.failed else OK


class CopySummary:
    """The counts of copied, skipped and failed files, and a bounded number of errors to print at the end."""

    def __init__(self) -> None:
        self.copied = self.skipped = self.left_out = self.failed = self.unverified = 0
        self.size_bytes = 0
        self.errors: list[str] = []

    @property
    def is_any(self) -> bool:
        return bool(self.copied or self.skipped or self.left_out or self.failed)

    def add(self, done: JobResult) -> None:
        if done.kind is JobStatus.COPIED:
            self.copied += 1
            self.size_bytes += done.size_bytes
            self.unverified += not done.is_verified
        elif done.kind is JobStatus.SKIPPED:
            self.skipped += 1
        elif done.kind is JobStatus.LEFT_OUT:
            self.left_out += 1
        else:
            self.failed += 1
            if len(self.errors) < _ERRORS_SHOWN:
                self.errors.append(f"{done.source}: {done.why.removeprefix(f'{done.source}: ')}")

    def say(self, arguments: argparse.Namespace, terminal: Terminal) -> None:
        for error in self.errors:
            terminal.report_problem(printable(error))
        if self.failed > len(self.errors):
            terminal.report_problem(f"and {self.failed - len(self.errors)} more")
        if arguments.json:
            facts = {name: getattr(self, name) for name in ("copied", "skipped", "left_out", "failed", "unverified")}
            terminal.say(json.dumps({**facts, "bytes": self.size_bytes}))
        elif not arguments.quiet:
            terminal.say(self._summary())

    def _summary(self) -> str:
        parts = [f"{self.copied} copied ({format_size(self.size_bytes, True)})"]
        if self.skipped:
            parts.append(f"{self.skipped} already up to date")
        if self.left_out:
            parts.append(f"{self.left_out} ignored (links, devices)")
        if self.unverified:
            parts.append(f"{self.unverified} without a checksum to compare")
        if self.failed:
            parts.append(f"{self.failed} failed")
        return ", ".join(parts)


def _to_json(done: JobResult) -> dict[str, object]:
    facts: dict[str, object] = {
        "source": for_programs(done.source),
        "destination": for_programs(done.destination),
        "result": done.kind.value,
        "bytes": done.size_bytes,
    }
    if done.kind is JobStatus.COPIED:
        facts["is_verified"] = done.is_verified
    return {**facts, "why": done.why} if done.why else facts


def _jobs(text: str) -> int:
    if not (text.isascii() and text.isdigit() and 1 <= int(text) <= _JOBS_MAX):
        raise argparse.ArgumentTypeError(f"{text!r}: expected 1 to {_JOBS_MAX}")
    return int(text)


def _size(text: str) -> int:
    found = re.fullmatch(r"([1-9][0-9]{0,12})([kmg]?)(i?b)?", text.lower())
    if found is None:
        raise argparse.ArgumentTypeError(f"{text!r}: expected a size: 500M, 1G, or bytes")
    return int(found[1]) * _UNITS[found[2]]
