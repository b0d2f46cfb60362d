"""objstore check: verifies that all data is there, and shows what uses the space on the drives."""

import argparse
import json
import os
import sqlite3
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any

from objstore.admin.check.acceptance import accept_losses, follow_up_options, require_all_drives
from objstore.admin.check.directory import FINDINGS_KEPT, CheckDirectory
from objstore.admin.check.drives import NodeNames
from objstore.admin.check.findings import CheckVerdict
from objstore.admin.check.memory import corrupt_objects, remember_findings
from objstore.admin.check.options import CheckOptions
from objstore.admin.check.report import findings_in
from objstore.admin.check.run import STEPS, CheckProgress, UnknownBucket, can_resume, run_check
from objstore.admin.check.spool import CheckSpool
from objstore.backend.peers.waker import wake_drives
from objstore.cli.cluster.arguments import add_directory, existing_directory
from objstore.cli.cluster.check_report import plan_lines, progress_line, report_lines
from objstore.cli.cluster.ring_changes import confirm_change
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, INTERRUPTED, OK, USAGE, CommandError, Terminal, stop_writing
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.identity import identity_of
from objstore.cluster.local.servers import scan_servers
from objstore.cluster.state import members
from objstore.core.errors import DomainError
from objstore.http.client.peer_identity import calling_as
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.disk import presence

EXAMPLE = """\
example:
  objstore check                          verify all references and copies, and account for the space
  objstore check --read-data              also read every byte of every copy
  objstore check --read-data-subset 10%   read a random tenth of the objects
  objstore check --bucket photos --json
  objstore check --repair                 also rebuild a lost listing from its objects
  objstore check --accept-loss --dry-run  show what is lost for good, and what clients would see without it
  objstore check --accept-loss --bucket photos

The command checks all nodes of a running cluster. After an interruption, the same command continues the check.
Exit codes: 0 OK; 3 DEGRADED: all data can be read, but copies or rows are missing; 1 DAMAGED;
4 INCOMPLETE: a drive did not respond, or the check could not run.
"""
EXIT_CODES = {CheckVerdict.OK: OK, CheckVerdict.DAMAGED: FAILED, CheckVerdict.DEGRADED: 3, CheckVerdict.INCOMPLETE: 4}
_NO_VERDICT = EXIT_CODES[CheckVerdict.INCOMPLETE]
"""A check that cannot run must not look like one that has found damage."""
_SCREEN_S, _FILE_S, _LOG_S = 0.2, 1.0, 30.0
"""The intervals of progress on a terminal, for the console, and on any other standard error."""
_ERASE_LINE = "\r\x1b[K"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_directory(parser)
    parser.add_argument("--bucket", metavar="NAME", type=_bucket, help="check only this bucket, or ACCOUNT/NAME")
    reading = parser.add_mutually_exclusive_group()
    reading.add_argument("--read-data", action="store_true", help="also read and verify every byte of every copy")
    reading.add_argument(
        "--read-data-subset", metavar="PERCENT", type=_share, help="read a random share of the objects, such as 10%%"
    )
    parser.add_argument(
        "--repair", action="store_true", help="restore copies and rows, and remove what is proven to be unused"
    )
    parser.add_argument("--accept-loss", action="store_true", help="list what is lost for good, and give it up")
    parser.add_argument("--dry-run", action="store_true", help="with --accept-loss: only show the plan")
    parser.add_argument("-y", "--yes", action="store_true", help="with --accept-loss: do not prompt for confirmation")
    parser.add_argument("--restart", action="store_true", help="start again instead of continuing an interrupted check")
    parser.add_argument(
        "--work-dir",
        metavar="DIR",
        type=Path,
        help="keep the working file here, which needs about 300 bytes for each object (default: DIR/cache/check)",
    )
    parser.add_argument("-v", "--verbose", action="store_true", help="list all findings, not only the first of a kind")
    parser.add_argument("--json", action="store_true", help="print one JSON object, with all findings")


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if not arguments.accept_loss and (arguments.dry_run or arguments.yes):
        raise CommandError("nothing was changed: --dry-run and --yes apply only to --accept-loss", code=USAGE)
    if arguments.dry_run and arguments.repair:
        raise CommandError(
            "nothing was changed: --repair has no --dry-run; a check without it is the preview", code=USAGE
        )
    if arguments.accept_loss and arguments.json and not (arguments.yes or arguments.dry_run):
        raise CommandError("--json cannot prompt for confirmation: add --yes, or --dry-run for a preview", code=USAGE)
    directory = existing_directory(arguments)
    cluster, files = load_cluster(directory.etc), CheckDirectory.of(directory)
    share = 1.0 if arguments.read_data else arguments.read_data_subset or 0.0
    options = CheckOptions(
        arguments.bucket or "", share, arguments.repair, corrupt=tuple(sorted(corrupt_objects(directory)))
    )
    path = files.spool
    if arguments.work_dir is not None:
        if not presence.is_dir(arguments.work_dir):
            raise CommandError(f"--work-dir {arguments.work_dir}: expected an existing directory", code=USAGE)
        path = arguments.work_dir.resolve() / f"objstore-check-{cluster.secrets.hash_path('check')[:8]}.db"
    progress = _ProgressPrinter(terminal, files, options)
    try:
        with files.running(), calling_as(identity_of(cluster)):
            wake_drives(cluster, "check")
            command = _CheckCommand(directory, cluster, _node_names(directory), path, progress, arguments)
            return command.accept_loss(options) if arguments.accept_loss else command.report(options, {})
    except KeyboardInterrupt:
        progress.clear()
        terminal.report_problem("interrupted; the same command continues the check")
        return INTERRUPTED
    except UnknownBucket as error:
        raise CommandError(printable(str(error)), code=USAGE) from None
    except sqlite3.Error as error:
        advice = "free some space there, choose another place with --work-dir, or start again with --restart"
        raise CommandError(f"{path}: {error}; {advice}", code=_NO_VERDICT) from None
    except (DomainError, OSError) as error:
        raise CommandError(printable(str(error)), code=_NO_VERDICT) from None


def _node_names(directory: ClusterDirectory) -> NodeNames:
    known = members.read(directory.etc)
    if known is None:
        return {server.address: server.node for server in scan_servers(directory)}
    return {(node.ip, port): node.name for node in known.nodes for port in node.ports.values()}


@dataclass(frozen=True, slots=True)
class _CheckCommand:
    """`path` is that of the spool."""

    directory: ClusterDirectory
    cluster: Cluster
    nodes: NodeNames
    path: Path
    progress: _ProgressPrinter
    arguments: argparse.Namespace

    def report(self, options: CheckOptions, more: Mapping[str, object]) -> int:
        """more: Further fields of the JSON report."""
        with self._checked(options) as (summary, spool):
            lines = report_lines(summary, findings_in(spool), is_verbose=self.arguments.verbose)
            self._print({**summary, **more}, spool, lines)
        return EXIT_CODES[CheckVerdict(summary["verdict"])]

    def accept_loss(self, options: CheckOptions) -> int:
        arguments, terminal = self.arguments, self.progress.terminal
        with self._checked(options) as (summary, spool):
            require_all_drives(spool)
            if arguments.dry_run or not arguments.json:
                self._print({**summary, "accepted": None}, spool, plan_lines(summary, findings_in(spool)))
            if arguments.dry_run:
                return OK
            if summary["acceptable"] and not confirm_change(arguments, terminal):
                return FAILED
            count = accept_losses(self.cluster, options, spool, self.nodes)
        if summary["acceptable"] and not arguments.json:
            terminal.say(f"Accepted {count:,} of {summary['acceptable']:,}. Repairing the rest, and checking again.")
        return self.report(follow_up_options(options), {"accepted": count})

    @contextmanager
    def _checked(self, options: CheckOptions) -> Iterator[tuple[dict[str, Any], CheckSpool]]:
        """Runs or continues a check, and yields its summary and its spool, which is removed afterwards."""
        progress, path = self.progress, self.path
        progress(CheckProgress(1, STEPS[0][0], None, {}))
        is_resumed = not self.arguments.restart and _is_resumable(self.cluster, self.nodes, options, path)
        progress.clear()
        if not is_resumed:
            CheckSpool.remove(path)
            path.touch(0o600)
        else:
            progress.terminal.report_problem("continuing the interrupted check; --restart starts again")
        with closing(CheckSpool.open(path, sorts_beside=True)) as spool:
            try:
                summary = run_check(self.cluster, options, spool, progress, self.nodes)
            except (DomainError, OSError, sqlite3.Error) as error:
                progress.note_failure(error)
                if isinstance(error, UnknownBucket):
                    CheckSpool.remove(path)
                raise
            finally:
                progress.clear()
            progress.files.note_report(summary | {"findings": list(islice(findings_in(spool), FINDINGS_KEPT))})
            remember_findings(self.directory, options, findings_in(spool), is_complete=not summary["silent"])
            try:
                yield summary, spool
            finally:
                CheckSpool.remove(path)

    def _print(self, summary: Mapping[str, Any], spool: CheckSpool, lines: Iterable[str]) -> None:
        terminal = self.progress.terminal
        try:
            if self.arguments.json:
                _print_json(summary, findings_in(spool), terminal)
            else:
                for line in lines:
                    terminal.say(printable(line))
        except BrokenPipeError:
            stop_writing()  # The exit code is the verdict's, also if the reader has left.


def _is_resumable(cluster: Cluster, nodes: NodeNames, options: CheckOptions, path: Path) -> bool:
    if not presence.exists(path):
        return False
    # A file that is damaged, or from another release, is replaced.
    with suppress(sqlite3.DatabaseError, TypeError, ValueError), closing(CheckSpool.open(path)) as spool:
        state = spool.state()
        return state is not None and can_resume(cluster, options, state, time.time(), nodes)
    return False


def _print_json(summary: Mapping[str, Any], findings: Iterable[Mapping[str, Any]], terminal: Terminal) -> None:
    """Prints one finding in each line, so that they need not fit into memory."""
    terminal.stdout.write(json.dumps(summary, indent=2).removesuffix("\n}") + ',\n  "findings": [')
    for number, finding in enumerate(findings):
        terminal.stdout.write(f"{',' if number else ''}\n    {json.dumps(finding)}")
    terminal.say("\n  ]\n}")


@dataclass(slots=True)
class _ProgressPrinter:
    """Shows the progress on standard error, and stores it for the console."""

    terminal: Terminal
    files: CheckDirectory
    options: CheckOptions
    _shown_s: float = 0.0
    _stored_s: float = 0.0
    _is_on_screen: bool = False

    def __call__(self, progress: CheckProgress) -> None:
        now_s, stderr = time.monotonic(), self.terminal.stderr
        if not self._stored_s or now_s - self._stored_s >= _FILE_S:
            self._stored_s = now_s
            self._store(progress._asdict() | {"steps": len(STEPS), "text": progress_line(progress)})
        if stderr.isatty():
            if progress.share is None or now_s - self._shown_s >= _SCREEN_S:
                self._shown_s, self._is_on_screen = now_s, True
                print(_ERASE_LINE + progress_line(progress), end="", file=stderr, flush=True)
        elif not self._shown_s:
            self._shown_s = now_s
        elif now_s - self._shown_s >= _LOG_S:
            self._shown_s = now_s
            print(progress_line(progress), file=stderr, flush=True)

    def note_failure(self, error: Exception) -> None:
        with suppress(OSError):
            self._store({"error": str(error)})

    def clear(self) -> None:
        if self._is_on_screen:
            self._is_on_screen = False
            print(_ERASE_LINE, end="", file=self.terminal.stderr, flush=True)

    def _store(self, values: Mapping[str, object]) -> None:
        options = self.options
        chosen = {"bucket": options.bucket, "read_percent": options.read_share * 100, "repair": options.repairs}
        self.files.note_progress({"pid": os.getpid(), **chosen, **values})


def _share(text: str) -> float:
    try:
        percent = float(text.removesuffix("%"))
    except ValueError:
        percent = 0.0
    if not 0 < percent <= 100:
        raise argparse.ArgumentTypeError(f"{text!r}: expected a percentage above 0 and up to 100, such as 10%")
    return percent / 100


def _bucket(text: str) -> str:
    name = text.removeprefix("s3://").removesuffix("/")
    if name.count("/") > 1 or not all(name.split("/")):
        raise argparse.ArgumentTypeError(f"{text!r}: expected NAME or ACCOUNT/NAME")
    return name
