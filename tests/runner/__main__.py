"""The command line behind bin/runtests, when that is given no arguments for pytest."""

import argparse
import fcntl
import fnmatch
import os
import shutil
import sys

from tests.runner import parts, results
from tests.runner.schedule import Schedule


def parser():
    made = argparse.ArgumentParser(prog="runtests", description="Runs the tests in parts, side by side.")
    made.add_argument("--all", action="store_true", help="run every test that has not yet passed on this commit")
    made.add_argument("--since", metavar="COMMIT", help="with --all, also accept results of COMMIT and later commits")
    made.add_argument("--again", action="store_true", help="with --all, accept no earlier results")
    made.add_argument("--part", action="append", metavar="PATTERN", help="run only such parts, as in 'clients.*'")
    # Parts with real servers wait for half of the time, so it takes more than two parts to keep a core busy.
    slots = 2 * len(os.sched_getaffinity(0)) + 1
    made.add_argument("--jobs", type=int, default=slots, metavar="N", help="run N parts at once (default: %(default)s)")
    return made


def main(words):
    arguments = parser().parse_args(words)
    if arguments.jobs < 1:
        parser().error("--jobs must be at least 1")
    if (arguments.since or arguments.again) and not arguments.all:
        parser().error("--since and --again need --all")
    chosen = parts.all_parts() if arguments.all else parts.default_parts()
    names = [part.name for part in chosen]
    for pattern in arguments.part or ():
        if not fnmatch.filter(names, pattern):
            parser().error(f"no part matches {pattern!r}; the parts are {', '.join(names)}")
    chosen = [part for part in chosen if any(fnmatch.fnmatch(part.name, each) for each in arguments.part or ["*"])]
    try:
        return run(chosen, results.COMPLETE if arguments.all else results.DEFAULT, arguments)
    except ValueError as error:
        parser().error(str(error))


def run(chosen, folder, arguments):
    """Runs the parts that have not passed yet, and returns the exit code. Raises ValueError."""
    accepted = set()
    if arguments.all and not arguments.again:
        # Without git, nothing shows that the code is still the same.
        accepted = {results.commit()} - {results.NO_COMMIT}
        accepted |= results.commits_since(arguments.since) if arguments.since else set()
    folder.parent.mkdir(exist_ok=True)
    with folder.with_suffix(".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise ValueError(f"another run is writing to {folder}; wait for it, or use another checkout") from None
        if not arguments.all:
            shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(exist_ok=True)
        records = [results.PartRecord(folder, part, accepted) for part in chosen]
        due = [record for record in records if not record.has_passed]
        if len(due) < len(records):
            print(f"{len(records) - len(due)} of {len(records)} parts have already passed; --again repeats them.")
        return Schedule(due, arguments.jobs).run()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
