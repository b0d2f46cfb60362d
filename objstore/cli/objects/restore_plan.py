"""Shows the plan of a restore, asks for confirmation, and executes it. `objstore restore` and `trash` share this."""

import argparse
import json
import shlex
import tempfile
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from functools import partial

from objstore.admin.buckets import restore
from objstore.admin.buckets.restore import RestoreStep
from objstore.cli.objects.progress import ProgressLines
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.location import RemoteLocation
from objstore.client.transfer.object_info import container_headers
from objstore.client.transfer.workers import JobResult, JobStatus, TransferJob, Workers
from objstore.core.sizes import describe_size

CONCURRENCY = 8
_STEPS_SHOWN = 20
_PROBLEMS_SHOWN = 100
_NEW = (
    "An object also counts as new if a user has permanently deleted its version of that time; "
    "--keep-new keeps all new objects."
)


def add_plan_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("-n", "--dry-run", action="store_true", help="only show the whole plan")
    parser.add_argument("-y", "--yes", action="store_true", help="do not prompt for confirmation")
    parser.add_argument("--json", action="store_true", help="print one JSON object per line")


def bucket_headers(account: Account, bucket: str) -> dict[str, str]:
    """Returns the headers of a bucket that has versions. Raises CommandError."""
    headers = container_headers(account, bucket)
    if headers is None:
        raise CommandError(printable(f"there is no bucket {bucket}; see: objstore bucket list"), code=FAILED)
    if "x-versions-enabled" not in headers:
        advice = f"to keep them from now on, run: objstore bucket set {shlex.quote(bucket)} --trash 7d"
        raise CommandError(printable(f"the bucket {bucket} has kept no earlier versions; {advice}"), code=FAILED)
    return dict(headers)


def confirm(arguments: argparse.Namespace, terminal: Terminal, question: str) -> None:
    """Raises CommandError unless the user agrees."""
    if not arguments.yes and not terminal.is_interactive:
        raise CommandError("cannot prompt without a terminal; add --yes to proceed", code=USAGE)
    if not arguments.yes and not terminal.confirm(question):
        raise CommandError("nothing was changed", code=FAILED)


def run_plan(
    account: Account,
    arguments: argparse.Namespace,
    terminal: Terminal,
    steps: Iterable[RestoreStep],
    workers: Workers,
    copy: Callable[[RestoreStep], JobResult] | None = None,
) -> int:
    """Shows the steps for `arguments.place`, and executes exactly these. With copy(), they are for another bucket."""
    where: RemoteLocation = arguments.place
    with tempfile.TemporaryFile("w+", encoding="ascii") as plan:  # It can have millions of steps.
        count = _show(steps, plan.write, arguments, terminal)
        if not count or arguments.dry_run:
            return OK
        if copy is None and bucket_headers(account, where.container)["x-versions-enabled"].lower() == "false":
            advice = f"run: objstore bucket set {shlex.quote(where.container)} --versioning"
            raise CommandError(
                printable(f"a restore needs versioning, so that it can be undone; {advice}"), code=FAILED
            )
        confirm(arguments, terminal, f"make {count} change{'s' if count > 1 else ''}?")
        if copy is None:
            at = restore.cluster_time(account, where)
            undo = f"to undo this, run: objstore restore {shlex.quote(where.path[1:])} --to {at}"
            terminal.say(json.dumps({"undo_to": at}) if arguments.json else printable(undo))
        do = copy or partial(restore.execute, account, where.container)
        plan.seek(0)
        planned = (RestoreStep(*json.loads(line)) for line in plan)
        jobs = (TransferJob(step.name, "", step.size_bytes, partial(do, step)) for step in planned)
        return run_jobs(jobs, workers, arguments, terminal, "restored")


def _show(
    steps: Iterable[RestoreStep], keep: Callable[[str], object], arguments: argparse.Namespace, terminal: Terminal
) -> int:
    counts, sizes = Counter[str](), Counter[str]()
    for step in steps:
        keep(json.dumps(step) + "\n")
        counts[step.action] += 1
        sizes[step.action] += step.size_bytes
        if arguments.json:
            terminal.say(json.dumps({"action": step.action, "name": step.name, "bytes": step.size_bytes}))
        elif arguments.dry_run or counts.total() <= _STEPS_SHOWN:
            terminal.say(f"  {step.action:9}  {describe_size(step.size_bytes):>10}  {printable(step.name)}")
    if not arguments.json:
        if counts.total() > _STEPS_SHOWN and not arguments.dry_run:
            terminal.say(f"  and {counts.total() - _STEPS_SHOWN} more; --dry-run lists all")
        totals = [f"{action} {count} ({describe_size(sizes[action])})" for action, count in counts.items()]
        terminal.say(f"plan: {', '.join(totals)}" if totals else "there is nothing to restore")
        if counts[restore.DELETE]:
            terminal.say(_NEW)
    return counts.total()


def run_jobs(
    jobs: Iterator[TransferJob], workers: Workers, arguments: argparse.Namespace, terminal: Terminal, verb: str
) -> int:
    """Runs the jobs, reports those that were left out or have failed, and returns the exit code."""
    lines = ProgressLines(terminal, workers.progress, unit="objects", is_quiet=arguments.json)
    done = private = left_out = failed = 0
    try:
        for result in workers.run(jobs, lines.draw):
            done += result.why in ("", restore.PRIVATE)
            private += result.why == restore.PRIVATE
            left_out += result.kind is JobStatus.LEFT_OUT
            failed += result.kind is JobStatus.FAILED
            if result.why and (private if result.why == restore.PRIVATE else left_out + failed) <= _PROBLEMS_SHOWN:
                lines.clear()
                terminal.report_problem(printable(f"{result.source}: {result.why}"))
    finally:
        lines.clear()
        counts = {verb: done, **({"made_private": private} if private else {}), "left_out": left_out, "failed": failed}
        summary = ", ".join(
            f"{count} {name.replace('_', ' ')}" for name, count in counts.items() if count or name == verb
        )
        terminal.say(json.dumps(counts) if arguments.json else summary)
    return FAILED if left_out or failed else OK
