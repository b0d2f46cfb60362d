"""Runs the simulator: python -m tests.sim --seeds 1000..3000, or --seed N to repeat one run.

tests/sim/__init__.py describes it. The exit code is 0 if every seed passed, and 1 if any failed. Each failure is
reported with its seed and the end of its trace.
"""

import argparse
import gc
import json
import os
import resource
import signal
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

if __name__ == "__main__" and os.environ.get("PYTHONHASHSEED") != "0":
    # The order of a set depends on the hash seed. The restart precedes the imports, which take longer than a run.
    os.execve(sys.executable, [sys.executable, "-m", "tests.sim", *sys.argv[1:]], {**os.environ, "PYTHONHASHSEED": "0"})

from tests.sim import host

host.install()

from objstore.core.policy import ErasureScheme  # noqa: E402  (objstore may be imported only now)
from objstore.storage.erasure.library import driver_of  # noqa: E402
from tests.sim.fragment_scenarios import SCENARIOS  # noqa: E402
from tests.sim.mutations import MUTATIONS  # noqa: E402
from tests.sim.new_cluster import CONSISTENCY  # noqa: E402
from tests.sim.run import AVAILABLE_MIXES, ERASURE_MIXES, JUDGED, MEMORY, MIXES, has_attributes, run_seed  # noqa: E402
from tests.sim.stores import STORES  # noqa: E402
from tests.sim.tally import Tally  # noqa: E402
from tests.sim.troubles import ALL_TROUBLES, ERASURE_TROUBLES, TROUBLES, troubles_of  # noqa: E402
from tests.sim.versions import FEATURES  # noqa: E402
from tests.sim.world import SEGMENT_BYTES  # noqa: E402

_SECONDS_PER_SEED = 300
"""The CPU time after which a run is stopped and its current position is reported."""
_TAIL = 60
_Run = tuple[int, str]
"""A seed and, for the mix `reads`, the faults (see --faults)."""
perf_counter = time.perf_counter


def main(argv: list[str] | None = None) -> int:
    arguments = _parser().parse_args(argv)
    if arguments.scheme and arguments.mix not in ERASURE_MIXES:
        _parser().error(f"--scheme works with the mixes {', '.join(ERASURE_MIXES)}")
    if arguments.consistency == "available" and arguments.mix not in AVAILABLE_MIXES:
        _parser().error(f"--consistency available works with the mixes {', '.join(AVAILABLE_MIXES)}")
    if arguments.replicas != 3 and arguments.mix != "versions":
        _parser().error("--replicas works with the mix versions")
    if arguments.mix in SCENARIOS and not arguments.scheme:
        _parser().error(f"the mix {arguments.mix} needs --scheme")
    if arguments.scheme:
        driver_of(arguments.scheme)  # Every run then starts with the library in memory.
    seeds = [arguments.seed] if arguments.seed is not None else arguments.seeds
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    gc.collect()
    gc.freeze()
    gc.disable()
    if arguments.mix in (*JUDGED, "versions", "snapshots"):
        return _judge_reads(seeds, arguments)
    failed = []
    begun = perf_counter()
    for (seed, _), outcome in _outcomes([(seed, arguments.faults or "") for seed in seeds], arguments):
        if arguments.digest:
            print(f"seed {seed}: {_digest(outcome['trace'])}", flush=True)
        if outcome["problems"]:
            failed.append(seed)
            _tell(seed, outcome, arguments)
        elif arguments.trace:
            print("\n".join(outcome["trace"]))
        if len(failed) >= arguments.failures:
            break
    print(
        f"{len(seeds)} seeds, {len(failed)} failed{': ' if failed else ''}{', '.join(map(str, failed))}; "
        f"{perf_counter() - begun:.1f} s"
    )
    return 1 if failed else 0


def _judge_reads(seeds: Sequence[int], arguments: argparse.Namespace) -> int:
    """Runs every seed with each choice of faults, and counts the violations by kind.

    After an interrupt, the runs that have finished are still counted.
    """
    tally = Tally()
    choices = (
        [arguments.faults]
        if arguments.faults
        else ["none", *(() if arguments.mix in ("moves", "growth", "power") else _known(arguments))]
    )
    failed = 0
    with suppress(KeyboardInterrupt):
        for (seed, faults), outcome in _outcomes([(seed, each) for seed in seeds for each in choices], arguments):
            tally.add(faults, seed, outcome["problems"], outcome["kinds"], len(outcome["unanswered"]))
            if arguments.digest:
                print(f"seed {seed}, {faults}: {_digest(outcome['trace'])}", flush=True)
            if arguments.trace:
                print("\n".join(outcome["trace"]))
            if arguments.seed is not None:
                print("\n".join([f"--- faults: {faults}", *outcome["problems"]]))
            elif outcome["problems"]:
                print(f"--faults {faults} --seed {seed} does not hold")
                print(f"seed {seed}: {outcome['problems'][0].splitlines()[0]}", flush=True)
            failed += bool(outcome["problems"])
            if failed >= arguments.failures:
                break
    print(tally)
    return 1 if tally.has_violations else 0


def _known(arguments: argparse.Namespace) -> Sequence[str]:
    return [*(ERASURE_TROUBLES if arguments.scheme else TROUBLES)]


def _scheme(text: str) -> ErasureScheme:
    data, _, parity = text.partition("+")
    return ErasureScheme(int(data), int(parity), segment_size=SEGMENT_BYTES)


def _faults(text: str) -> str:
    unknown = set(troubles_of(text)) - ALL_TROUBLES.keys()
    if unknown:
        raise argparse.ArgumentTypeError(f"unknown: {', '.join(sorted(unknown))}; there are {', '.join(ALL_TROUBLES)}")
    return text


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m tests.sim",
        description="Simulate a cluster in one thread, with faults that a seed determines.",
        epilog="example: python -m tests.sim --seeds 1..200     python -m tests.sim --seed 17 --trace",
    )
    parser.add_argument("--seed", type=int, help="run only this seed")
    parser.add_argument("--seeds", type=_range, default=range(1, 51), metavar="A..B", help="run this range of seeds")
    parser.add_argument("--trace", action="store_true", help="show everything that happened, not only the end of it")
    parser.add_argument("--digest", action="store_true", help="print a digest of each seed's trace")
    parser.add_argument(
        "--mix",
        choices=MIXES,
        default=MIXES[0],
        help="what goes wrong (deep: losses.py; accounts: reaped.py; rsync: rsync.py; policies: policy_split.py); "
        "reads: whether every read sees what was acknowledged (reads.py); churn: the same, of one container; "
        "race: of one object; swaps: the same with conditional writes; "
        "moves: whether every request succeeds when a drive is lost during a change (moving.py); "
        "growth: the same while the replica count rises (growing.py); "
        "power: the same while the partition power rises (power.py); "
        "versions: the check of reads for versions, multipart uploads and conditions through S3 (versions.py); "
        "snapshots: whether snapshots have the right versions and keep them (snapshots.py)",
    )
    parser.add_argument(
        "--faults",
        type=_faults,
        metavar="NAMES",
        help=f"of reads, versions and locks: none, all, a list such as killed,clocks, "
        f"or how many, which then differ by seed; there are {', '.join(ALL_TROUBLES)} "
        "(default: none, then each alone)",
    )
    parser.add_argument(
        "--store",
        choices=STORES,
        default="packed",
        help="how every policy stores its objects; unbatched has HTTP requests and files only (default: %(default)s)",
    )
    parser.add_argument(
        "--consistency",
        choices=("strong", "available"),
        help=f"that setting (default: {CONSISTENCY}, and available in the mix policies)",
    )
    parser.add_argument(
        "--features",
        nargs="*",
        choices=FEATURES,
        metavar="NAME",
        help=f"of versions: any or none of {', '.join(FEATURES)} (default: races, and moves and splits by seed)",
    )
    parser.add_argument("--replicas", type=int, choices=(2, 3), default=3, help="of versions: the replica count")
    parser.add_argument("--scheme", type=_scheme, metavar="K+M", help="store the objects with this erasure coding")
    parser.add_argument("--mutation", choices=sorted(MUTATIONS), help="break something on purpose")
    parser.add_argument("--keep", action="store_true", help="leave the nodes' files where they are")
    parser.add_argument("--memory", type=Path, default=_memory(), metavar="DIR", help="where the nodes' files are")
    parser.add_argument(
        "--failures", type=int, default=1_000_000, metavar="N", help="stop after so many runs that failed"
    )
    parser.add_argument("--jobs", type=int, default=1, metavar="N", help="seeds at once")
    return parser


def _memory() -> Path:
    """Returns the memory file system if it has extended attributes (Linux 6.6), or else the temporary directory."""
    return MEMORY if MEMORY.is_dir() and has_attributes(MEMORY) else Path(tempfile.gettempdir())


def _range(text: str) -> range:
    first, _, last = text.partition("..")
    return range(int(first), int(last or first) + 1) if last else range(1, int(first) + 1)


def _outcomes(runs: Iterable[_Run], arguments: argparse.Namespace) -> Iterator[tuple[_Run, dict]]:
    """Forks a child for each run, so that all runs start from the same state."""
    waiting = list(runs)[::-1]
    running: dict[int, tuple[_Run, int]] = {}
    while waiting or running:
        while waiting and len(running) < arguments.jobs:
            run = waiting.pop()
            pid, fd = _start(run, arguments)
            running[pid] = run, fd
        pid = next(iter(running))
        run, fd = running.pop(pid)
        yield run, _result(pid, fd)


def _start(run: _Run, arguments: argparse.Namespace) -> tuple[int, int]:
    receiving, sending = os.pipe()
    sys.stdout.flush()
    pid = os.fork()
    if pid:
        os.close(sending)
        return pid, receiving
    status = 1
    try:
        os.close(receiving)
        signal.signal(signal.SIGPROF, host.out_of_time)
        signal.setitimer(signal.ITIMER_PROF, _SECONDS_PER_SEED)
        if arguments.mutation:
            MUTATIONS[arguments.mutation]()
        seed, faults = run
        troubles = troubles_of(faults, seed, _known(arguments))
        outcome = run_seed(
            seed,
            arguments.memory,
            keeps=arguments.keep,
            mix=arguments.mix,
            store=arguments.store,
            troubles=troubles,
            scheme=arguments.scheme,
            consistency=arguments.consistency or "",
            features=arguments.features,
            replica_count=arguments.replicas,
        )
        with open(sending, "wb") as file:
            file.write(json.dumps(asdict(outcome)).encode("utf-8", "backslashreplace"))
        status = 0
    except KeyboardInterrupt:
        pass  # The run's files have been removed, and the parent reports the earlier runs.
    except BaseException:
        import traceback

        traceback.print_exc()
    finally:
        os._exit(status)


def _result(pid: int, fd: int) -> dict:
    with open(fd, "rb") as file:
        data = file.read()
    _, status = os.waitpid(pid, 0)
    if status or not data:
        return {"problems": [f"the run ended with status {status}"], "trace": [], "kinds": [], "unanswered": []}
    return json.loads(data)


def _digest(trace: list[str]) -> str:
    import hashlib

    return hashlib.md5("\n".join(trace).encode("utf-8", "backslashreplace")).hexdigest()


def _tell(seed: int, outcome: dict, arguments: argparse.Namespace) -> None:
    trace = outcome["trace"] if arguments.trace else outcome["trace"][-_TAIL:]
    names = ("mix", "store", "consistency", "replicas", "scheme", "faults")
    options = " ".join(f"--{name} {value}" for name in names if (value := getattr(arguments, name)))
    print(f"--- seed {seed} failed; all of it: python -m tests.sim {options} --seed {seed} --trace")
    print("\n".join(trace))
    for problem in outcome["problems"]:
        print(f"seed {seed}: {problem}")
    sys.stdout.flush()


if __name__ == "__main__":
    sys.exit(main())
