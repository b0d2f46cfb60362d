"""objstore-dispersion-report: reports how many replicas of the samples are where the rings place them.

The command takes the samples' names from the cluster's listings and queries the primaries of each. It does not query
handoffs, because a replica on a handoff is not in its place. It changes nothing. The JSON output has the same fields as
Swift's report.
"""

import argparse
import json
import sys
import time
from collections import Counter, deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from objstore.cli.dispersion.names import PREFIX, is_container_sample, object_container
from objstore.cli.dispersion.setup import DispersionSetup, add_arguments, load_setup
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cli.tool import tool_main, tool_parser
from objstore.cli.tools.replica_probe import ReplicaProbe, tool_client, where
from objstore.client.errors import ClientError
from objstore.cluster.local.identity import identity_of
from objstore.ring.model import Ring
from objstore.runtime import green

_EXAMPLE = """\
examples:
  objstore-dispersion-report
  objstore-dispersion-report /etc/swift/dispersion.conf -j
  objstore-dispersion-report -P silver --object-only -p

Exit codes: 0 all replicas are in place; 1 some are missing, or there are no samples (run objstore-dispersion-populate
first); 78 the configuration or the rings cannot be used.
"""
RESPONSE_TIMEOUT_S = 15.0
_WORDS = ("zero", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine")


@dataclass(slots=True)
class DispersionReport:
    """The result for one ring.

    overlapping: Samples that share a partition with another sample. They are not counted twice.
    missing: The number of missing replicas, by partition.
    errors: Messages for --debug.
    """

    kind: str
    ring: Ring
    samples: int = 0
    copies_found: int = 0
    copies_expected: int = 0
    overlapping: int = 0
    missing: dict[int, int] = field(default_factory=dict)
    replicas: dict[int, int] = field(default_factory=dict)
    errors: list[str] = field(default_factory=list)
    retries: int = 0
    elapsed_s: float = 0.0

    @property
    def pct_found(self) -> float:
        return 100.0 * self.copies_found / self.copies_expected if self.copies_expected else 0.0

    @property
    def pct_sampled(self) -> float:
        return 100.0 * (self.samples - self.overlapping) / self.ring.partition_count

    @property
    def is_whole(self) -> bool:
        return self.samples > 0 and not self.missing

    def by_missing(self) -> list[tuple[str, int]]:
        """Returns (number of missing replicas as a word or "all", number of partitions), with the worst case last."""
        counts: Counter[int] = Counter()
        lost = 0
        for partition, lacking in self.missing.items():
            if lacking >= self.replicas[partition]:
                lost += 1
            else:
                counts[lacking] += 1
        named = [(_word(lacking), counts[lacking]) for lacking in sorted(counts)]
        return [*named, *([("all", lost)] if lost else [])]


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser(
        "objstore-dispersion-report", "Report how many replicas of the samples are on their primary drives.", _EXAMPLE
    )
    add_arguments(parser)
    parser.add_argument("-d", "--debug", action="store_true", help="list each missing replica and its location")
    parser.add_argument("-j", "--dump-json", "--json", action="store_true", help="print JSON")
    parser.add_argument("-p", "--partitions", action="store_true", help="list the partitions with missing replicas")
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    setup = load_setup(arguments, containers="container_report", objects="object_report", with_deprecated=True)
    try:
        reports = list(_reports(setup))
    except ClientError as error:
        raise CommandError(str(error), code=FAILED) from None
    finally:
        setup.account.session.close()
    if arguments.dump_json or setup.settings.dump_json:
        terminal.say(json.dumps({each.kind: as_json(each, arguments.partitions) for each in reports}))
    for each in reports:
        if not (arguments.dump_json or setup.settings.dump_json):
            terminal.say("\n".join(lines(each, arguments.partitions)))
        for text in each.errors if arguments.debug else ():
            terminal.report_problem(f"ERROR: {text}")
        if not each.samples:
            terminal.report_problem(
                f"{each.kind}: there are no samples; create them with: objstore-dispersion-populate"
            )
    return OK if all(each.is_whole for each in reports) else FAILED


def _reports(setup: DispersionSetup) -> Iterator[DispersionReport]:
    """Yields a report for the container ring and for each selected object ring. Raises ClientError."""
    account = setup.account.name
    if setup.containers:
        names = [row.name for row in setup.account.containers(PREFIX) if is_container_sample(row.name)]
        yield measure_dispersion("container", setup, ((account, name) for name in names), setup.ring("container"), 0)
    for policy in setup.policies if setup.objects else ():
        container = object_container(policy, setup.cluster.policies)
        names = [row.name for row in setup.account.objects(container, PREFIX, is_unseen_empty=True)]
        kind = "object" if policy is setup.policies[0] else f"object:{policy.name}"
        found = ((account, container, name) for name in names)
        yield measure_dispersion(kind, setup, found, setup.ring(policy.ring_name), policy.index)


def measure_dispersion(
    kind: str, setup: DispersionSetup, samples: Iterable[tuple[str, ...]], ring: Ring, policy_index: int
) -> DispersionReport:
    """Queries every primary of every sample."""
    result = DispersionReport(kind, ring)
    client = tool_client(identity_of(setup.cluster), "dispersion-report", RESPONSE_TIMEOUT_S)
    survey = ReplicaProbe(setup.cluster, client, retries=setup.settings.retries)
    work: deque[tuple[int, tuple[str, ...]]] = deque()
    for names in samples:
        partition = ring.partition(setup.cluster.secrets.digest(*names))
        result.samples += 1
        if partition in result.replicas:
            result.overlapping += 1
        else:
            result.replicas[partition] = len(ring.primaries(partition))
            work.append((partition, names))
    began = time.monotonic()

    def run() -> None:
        while work:
            _check_sample(result, survey, *work.popleft(), policy_index)

    for task in [green.spawn(run) for _ in range(min(setup.settings.concurrency, len(work)))]:
        task.join()
    result.elapsed_s, result.retries = time.monotonic() - began, survey.retried
    return result


def _check_sample(
    result: DispersionReport, survey: ReplicaProbe, partition: int, names: tuple[str, ...], policy_index: int
) -> None:
    replies = survey.request_all(names, "HEAD", policy_index=policy_index)
    found = sum(reply.is_success for reply in replies)
    result.copies_found += found
    result.copies_expected += len(replies)
    if found < len(replies):
        result.missing[partition] = len(replies) - found
    for reply in replies:
        if not reply.is_success:
            output = f"returned a {reply.status}" if reply.status else reply.problem
            result.errors.append(f"{where(reply.node)} {output}")


def as_json(found: DispersionReport, with_partitions: bool) -> dict[str, object]:
    output: dict[str, object] = {
        "retries": found.retries,
        "overlapping": found.overlapping,
        "missing_one": 0,
        "missing_two": 0,
        "missing_all": 0,
        **{f"missing_{word}": count for word, count in found.by_missing()},
        "copies_found": found.copies_found,
        "copies_expected": found.copies_expected,
        "pct_found": found.pct_found,
    }
    if with_partitions:
        output["partitions"] = sorted(found.missing)
    return output


def lines(found: DispersionReport, with_partitions: bool) -> Sequence[str]:
    noun = found.kind.partition(":")[0]
    output = [] if noun == found.kind else [f"Using storage policy: {found.kind.partition(':')[2]}"]
    output.append(
        f"Queried {found.samples} {noun}s for dispersion reporting, {found.elapsed_s:.0f}s, {found.retries} retries"
    )
    if found.overlapping:
        output.append(f"There were {found.overlapping} overlapping partitions")
    for word, count in found.by_missing():
        copies = "all copies" if word == "all" else "one copy" if word == "one" else f"{word} copies"
        output.append(f"{'!!! ' if word == 'all' else ''}There were {count} partitions missing {copies}.")
    output.append(f"{found.pct_found:.2f}% of {noun} copies found ({found.copies_found} of {found.copies_expected})")
    output.append(f"Sample represents {found.pct_sampled:.2f}% of the {noun} partition space")
    if with_partitions and found.missing:
        output.append(f"Missing {noun} partitions: {' '.join(map(str, sorted(found.missing)))}")
    return output


def _word(number: int) -> str:
    return _WORDS[number] if number < len(_WORDS) else str(number)


main = tool_main(_parser, _run)

if __name__ == "__main__":
    sys.exit(main())
