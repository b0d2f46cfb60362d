"""python -m tests.soak [--mix MIX] [--seconds N] [--seed S] [--[no-]namespaces]: exits with 0 if no
problem is found."""

import argparse
import sys
import tempfile
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from tests.soak.on_cluster import soak_on_loopback
from tests.soak.on_network import soak_on_network
from tests.soak.reads import judge_reads
from tests.support.namespaces import why_not


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.soak", description=__doc__)
    parser.add_argument(
        "--mix",
        choices=("plain", "reads"),
        default="plain",
        help="plain: whether anything is lost at the end; reads: whether any answer on the way misses an acknowledged "
        "write, on a network whose links are cut",
    )
    parser.add_argument(
        "--victims",
        type=int,
        choices=range(1, 5),
        default=1,
        help="of the mix reads: nodes that are hurt, also at once (1: a majority of all copies is always well)",
    )
    parser.add_argument("--scheme", default="", metavar="K+M", help="erasure coding, with a node for each fragment")
    parser.add_argument("--drives", action="store_true", help="add drives meanwhile (the mix plain, on loopback)")
    parser.add_argument("--seconds", type=float, default=30.0, help="of clients and faults (30)")
    parser.add_argument("--seed", type=int, default=None, help="what is done to whom (the clock's)")
    parser.add_argument("--directory", type=Path, default=None, help="where the cluster lies (a temporary one)")
    parser.add_argument(
        "--namespaces",
        action=argparse.BooleanOptionalAction,
        default=None,
        help="machines with links that are cut, or all on loopback (links, where root may make them)",
    )
    arguments = parser.parse_args(argv)
    reason = why_not()
    is_of_reads = arguments.mix == "reads"
    if is_of_reads and arguments.namespaces is False:
        parser.error("--no-namespaces: --mix reads cuts links")
    if (is_of_reads or arguments.namespaces) and reason:
        parser.error(f"--namespaces: {reason}")
    if arguments.drives and (is_of_reads or arguments.namespaces):
        parser.error("--drives: it works only with the mix plain on loopback")
    has_links = not (reason or arguments.drives) if arguments.namespaces is None else arguments.namespaces
    begin = soak_on_network if has_links else partial(soak_on_loopback, changes_drives=arguments.drives)
    if is_of_reads:
        begin = partial(judge_reads, victim_count=arguments.victims)
    seed = int(time.time()) if arguments.seed is None else arguments.seed
    print(f"seed {seed}, {'on a network whose links are cut' if has_links else 'on loopback'}", flush=True)
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
        say = partial(print, flush=True)
        outcome = begin(Path(directory), arguments.seconds, seed, say, scheme=arguments.scheme)
    print(outcome.report)
    return 1 if outcome.problems else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
