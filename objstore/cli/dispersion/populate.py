"""objstore-dispersion-populate: creates containers and objects in a sample of the partitions, for the report.

The command is idempotent. An existing sample is written again with the same empty or short body.
"""

import argparse
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass

from objstore.cli.dispersion.names import PREFIX, is_container_sample, object_container, sample_count, sample_names
from objstore.cli.dispersion.setup import DispersionSetup, add_arguments, load_setup
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cli.tool import tool_main, tool_parser
from objstore.client.errors import ClientError
from objstore.ring.model import Ring

_EXAMPLE = """\
example:
  objstore-dispersion-populate /etc/swift/dispersion.conf      then run, as often as needed: objstore-dispersion-report

Exit codes: 0 all samples exist; 1 some could not be created; 78 the configuration or the rings cannot be used.
"""
_PROGRESS_S = 1.0


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser(
        "objstore-dispersion-populate", "Create sample containers and objects for the dispersion report.", _EXAMPLE
    )
    add_arguments(parser)
    parser.add_argument(
        "--container-suffix-start", type=int, default=0, metavar="N", help="number of the first container (default: 0)"
    )
    parser.add_argument(
        "--object-suffix-start", type=int, default=0, metavar="N", help="number of the first object (default: 0)"
    )
    parser.add_argument("--no-overlap", action="store_true", help="only add to partitions that have no sample yet")
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    setup = load_setup(arguments, containers="container_populate", objects="object_populate", with_deprecated=False)
    try:
        failures = _populate(setup, arguments, terminal)
    except ClientError as error:
        raise CommandError(str(error), code=FAILED) from None
    finally:
        setup.account.session.close()
    return FAILED if failures else OK


def _populate(setup: DispersionSetup, arguments: argparse.Namespace, terminal: Terminal) -> int:
    """Creates all samples and returns the number of failures. Raises ClientError."""
    account, failures = setup.account.name, 0
    if setup.containers:
        place = _PartitionOf(setup, setup.ring("container"), (account,))
        existing = [row.name for row in setup.account.containers(PREFIX) if is_container_sample(row.name)]
        names = _names(setup, place, existing, arguments, arguments.container_suffix_start)
        failures += _put("containers", [(f"/{name}", b"") for name in names], setup, terminal)
    for policy in setup.policies if setup.objects else ():
        if len(setup.policies) > 1:
            terminal.say(f"Using storage policy: {policy.name}")
        container = object_container(policy, setup.cluster.policies)
        setup.account.put(f"/{container}", headers={"X-Storage-Policy": policy.name})
        place = _PartitionOf(setup, setup.ring(policy.ring_name), (account, container))
        existing = [row.name for row in setup.account.objects(container, PREFIX, is_unseen_empty=True)]
        names = _names(setup, place, existing, arguments, arguments.object_suffix_start)
        failures += _put("objects", [(f"/{container}/{name}", name.encode()) for name in names], setup, terminal)
    return failures


@dataclass(frozen=True, slots=True)
class _PartitionOf:
    """A function from a sample's name to its partition. `above` is the account, or the account and the container."""

    setup: DispersionSetup
    ring: Ring
    above: tuple[str, ...]

    def __call__(self, name: str) -> int:
        names = (*self.above, name)
        return self.ring.partition(self.setup.cluster.secrets.digest(*names))


def _names(
    setup: DispersionSetup, place: _PartitionOf, existing: Sequence[str], arguments: argparse.Namespace, start: int
) -> list[str]:
    """Returns the names of the samples to create, given the existing ones."""
    wanted = sample_count(place.ring.partition_count, setup.settings.dispersion_coverage)
    if not arguments.no_overlap:
        return list(sample_names(place, wanted, start))
    taken = {place(name) for name in existing}
    return list(sample_names(place, wanted - len(taken), start, taken))


def _put(what: str, items: Sequence[tuple[str, bytes]], setup: DispersionSetup, terminal: Terminal) -> int:
    """Sends a PUT for each item and returns the number of failures."""
    began, done, failures, reported_s = time.monotonic(), 0, 0, 0.0
    before = setup.account.session.retried
    with ThreadPoolExecutor(setup.settings.concurrency) as pool:
        futures = [pool.submit(setup.account.put, path, body) for path, body in items]
        for future in as_completed(futures):
            error = future.exception()
            if isinstance(error, ClientError):
                failures += 1
                terminal.report_problem(str(error))
            elif error is not None:
                raise error
            done += 1
            now = time.monotonic()
            if terminal.stderr.isatty() and now - reported_s > _PROGRESS_S:
                reported_s = now
                left_s = (now - began) / done * (len(items) - done)
                terminal.stderr.write(f"\r{what}: {done} of {len(items)}, {left_s:.0f} s left \x1b[K")
    if reported_s:
        terminal.stderr.write("\r\x1b[K")
    elapsed_s, retried = time.monotonic() - began, setup.account.session.retried - before
    terminal.say(f"Created {done - failures} {what} for dispersion reporting, {elapsed_s:.0f}s, {retried} retries")
    return failures


main = tool_main(_parser, _run)

if __name__ == "__main__":
    sys.exit(main())
