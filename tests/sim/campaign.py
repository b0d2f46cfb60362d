"""Runs the simulator on erasure-coded policies, with its seeds spread over the schemes, stores, mixes and faults.

    python -m tests.sim.campaign [--seeds 2000] [--first 1000] [--jobs 2] [--without moves]

The seeds run in batches that take turns, so an interrupted campaign has covered every kind of run. Each failure
is printed with the command that repeats it. The exit code is 1 if any seed has failed.
"""

import argparse
import re
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import cycle

BATCH_SEEDS = 15
"""Starting a batch costs about as much as one seed."""
MIXES = (
    ("--mix", "reads", "--faults", "4"),
    ("--mix", "race", "--faults", "interrupted,flapping,busy"),
    ("--mix", "plain"),
    ("--mix", "reads", "--faults", "interrupted,in-turns,moved"),
    ("--mix", "race", "--faults", "3"),
    ("--mix", "moves", "--faults", "none"),
    ("--mix", "churn", "--faults", "2"),
    ("--mix", "reads", "--faults", "2"),
    ("--mix", "moves", "--faults", "2"),
    ("--mix", "race", "--faults", "interrupted,clocks,emptied"),
    ("--mix", "locks", "--faults", "2"),
    ("--mix", "versions", "--faults", "2"),
    ("--mix", "plain", "--consistency", "available"),
)
SCHEMES = ("2+2", "4+2", "2+2")
STORES = ("packed", "packed", "unbatched", "packed", "packed")
"""Most batches have the settings of a new cluster. The three lengths have no common divisor, so that their cycles meet
in every combination.
"""


def batches(first: int, count: int, without: str = "", size: int = BATCH_SEEDS) -> Iterator[tuple[range, list[str]]]:
    """Yields the seeds and the other options of each batch. `without` names a mix to leave out."""
    starts = range(first, first + count, size)
    kinds = (kind for kind in zip(cycle(MIXES), cycle(SCHEMES), cycle(STORES)) if kind[0][1] != without)
    for start, (mix, scheme, store) in zip(starts, kinds, strict=False):
        yield range(start, min(start + size, first + count)), [*mix, "--scheme", scheme, "--store", store]


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.sim.campaign", description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--seeds", type=int, default=2000, help="the number of seeds")
    parser.add_argument("--first", type=int, default=1000, help="the first seed")
    parser.add_argument("--batch", type=int, default=BATCH_SEEDS, help="the number of seeds with the same options")
    parser.add_argument("--jobs", type=int, default=1, help="seeds at once")
    parser.add_argument("--without", default="", metavar="MIX", help="leave out a mix; `moves` is by far the slowest")
    arguments = parser.parse_args(argv)
    done, failed, began_s = 0, 0, time.monotonic()
    with suppress(KeyboardInterrupt):
        for seeds, options in batches(arguments.first, arguments.seeds, arguments.without, arguments.batch):
            chosen = ["--seeds", f"{seeds[0]}..{seeds[-1]}", "--jobs", str(arguments.jobs)]
            found = subprocess.run(
                [sys.executable, "-m", "tests.sim", *options, *chosen], capture_output=True, text=True
            )
            problems = dict(reversed(re.findall(r"^seed (\d+): (.*)", found.stdout, re.MULTILINE)))
            if found.returncode and not problems:
                problems = {str(seeds[0]): f"the batch ended with status {found.returncode}: {found.stderr[-300:]}"}
            for seed, problem in sorted(problems.items()):
                print(f"FAILED python -m tests.sim {' '.join(options)} --seed {seed}\n    {problem[:300]}")
            done, failed = done + len(seeds), failed + len(problems)
            print(f"{done} seeds, {failed} failed; {time.monotonic() - began_s:.0f} s", flush=True)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
