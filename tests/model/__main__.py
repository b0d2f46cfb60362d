"""Compares clusters with the model: python -m tests.model --seeds 1..200. tests/model/__init__.py describes it.

It prints a line for each seed, so an interrupted range can be continued. The exit code is 1 if a run has failed.
"""

import argparse
import os
import sys
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path

if __name__ == "__main__" and os.environ.get("PYTHONHASHSEED") != "0":
    # The order of a set depends on the hash seed.
    os.execve(
        sys.executable, [sys.executable, "-m", "tests.model", *sys.argv[1:]], {**os.environ, "PYTHONHASHSEED": "0"}
    )
if "--processes" not in sys.argv:
    from tests.model import simulation  # It replaces the clocks, and so precedes every other import.

from tests.model.generator import FEATURES, LINKS, generate
from tests.model.outcome import Outcome
from tests.model.program import Program
from tests.model.shrink import shrink
from tests.support.seed_lists import parse_seeds


def main() -> int:
    arguments = _parser().parse_args()
    run = _runner(arguments)
    programs = ((str(path), Program.parse(path.read_text())) for path in arguments.replay)
    if not arguments.replay:
        draw = partial(generate, has_calendar=not arguments.processes, only=arguments.only)
        programs = ((f"seed {each}", draw(each)) for each in arguments.seeds)
    failed, passed, totals = [], 0, Counter()
    for name, program in programs:
        outcome = run(program)
        totals.update(outcome.counts)
        if arguments.log or arguments.trace:
            print(Program(program.setup, []), *outcome.log, sep="\n")
        verdict = f"FAILED, {outcome.kind}" if outcome.kind else "passed"
        print(f"{name}: {verdict}; {len(program.steps)} steps, {outcome.cpu_s:.1f} CPU-seconds", flush=True)
        if not outcome.kind:
            passed += 1
            continue
        failed.append(name.removeprefix("seed "))
        if arguments.shrink:
            program, outcome = shrink(program, outcome, run, arguments.shrink)
            print(f"# Save this program, and run it with --replay FILE:\n{program}", end="")
        print(outcome.text, flush=True)
        if len(failed) >= arguments.failures:
            break
    if arguments.counts:
        print("".join(f"count {name}: {count}\n" for name, count in sorted(totals.items())), end="")
    print(f"{passed} passed, {len(failed)} failed{': ' if failed else ''}{', '.join(failed)}")
    return 1 if failed else 0


def _runner(arguments: argparse.Namespace) -> Callable[[Program], Outcome]:
    if arguments.processes:
        from tests.model.processes import run_on_processes

        return run_on_processes
    if arguments.mutation and arguments.mutation not in simulation.MUTATIONS:
        _parser().error(f"the mutations are: {', '.join(simulation.MUTATIONS)}")
    simulation.prepare()
    return partial(simulation.simulate, mutation=arguments.mutation, traces=arguments.trace)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m tests.model",
        description="Run generated programs on objstore and on a model of it, and compare every response.",
        allow_abbrev=False,
    )
    add = parser.add_argument
    add("--seeds", type=parse_seeds, default=range(1, 21), metavar="A..B", help="a range, or a list such as 3,7..9")
    names = [*FEATURES, *filter(None, LINKS)]
    add("--only", nargs="+", default=[], choices=names, metavar="NAME", help=f"draw only from: {', '.join(names)}")
    add("--replay", type=Path, nargs="+", default=[], metavar="FILE", help="run these programs instead")
    add("--processes", action="store_true", help="use the clusters of `objstore up` instead of the simulator")
    add("--shrink", type=int, default=200, metavar="N", help="the most runs that shrink a failure; 0 for none")
    add("--failures", type=int, default=1_000_000, metavar="N", help="stop after so many failures")
    add("--mutation", default="", help="in the simulator, introduce a bug of mutations.py")
    add("--log", action="store_true", help="show each step")
    add("--trace", action="store_true", help="in the simulator, also show the messages between servers")
    add("--counts", action="store_true", help="show how often each kind of step has succeeded")
    return parser


if __name__ == "__main__":
    sys.exit(main())
