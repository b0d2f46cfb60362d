"""The contract of all background work: a Pass discovers jobs, and runs each one when the runner calls it.

Replicators, auditors, updaters, the expirer and the reaper define what to do. The runner (backend/daemon/runner.py)
alone decides when, how often, how fast, on which drives and in how many threads. All daemons therefore share one set of
options, signals, recon entries and metrics.

Every pass follows these rules:

1. A job is idempotent and can be interrupted between any two of its effects, because the runner may be killed.
2. A job takes seconds, not hours. Larger work is split into several jobs.
3. jobs() only reads from the drives. The runner iterates it lazily in a native thread, so it must not use green
   primitives or the log. run() is called in a green thread, and sends disk work that can stall to the drive's threads.
4. A job counts work that it cannot do (a peer is down, a file is unreadable) under `failures`, and leaves the data
   unchanged. It raises only for bugs and for errors that must stop the pass. The runner logs and counts the error, and
   continues.
"""

import math
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import ClassVar, NamedTuple, Protocol

from objstore.backend.daemon.pace import DueTime

Counts = Mapping[str, int]
"""A job's counters, such as {"success": 3, "failures": 1, "bytes": 4096}. The runner adds them up."""

FAILURES = "failures"
"""The only counter that the runner interprets. A pass with failures is reported as incomplete."""
UNDELIVERED = "undelivered"
"""The counter of those failures in which data was to be sent to another drive, and was not stored there."""
DEFERRED = "deferred"
"""The counter of work that a job has left to a later pass, although nothing has failed."""


@dataclass(frozen=True, slots=True)
class PassScope:
    """The part of a node's data that a pass covers, from the options --devices, --partitions and --policies.

    A field that is None means no restriction.

    devices: Drive names, as in the ring.
    partitions: Partition numbers.
    policies: Policy indexes, for passes over objects.
    is_share: Whether `devices` is the share of one of several processes that together cover all drives
    (worker_share.py).
    is_once: Whether an operator has requested this one pass, which then includes the work that is not due yet.
    """

    devices: frozenset[str] | None = None
    partitions: frozenset[int] | None = None
    policies: frozenset[int] | None = None
    is_share: bool = False
    is_once: bool = False

    @property
    def is_everything(self) -> bool:
        """Whether nothing is excluded, so that the results of a pass are worth reporting."""
        return (self.devices is None or self.is_share) and self.partitions is None and self.policies is None

    def has_device(self, device: str) -> bool:
        return self.devices is None or device in self.devices

    def has_partition(self, partition: int) -> bool:
        return self.partitions is None or partition in self.partitions

    def has_policy(self, policy_index: int) -> bool:
        return self.policies is None or policy_index in self.policies


EVERYTHING = PassScope()


@dataclass(frozen=True, slots=True)
class PassJob:
    """One unit of a pass's work. Passes subclass it to add their own fields.

    key: An identifier that is unique within the pass, such as "sdb1/objects-1/1723". It appears in logs and progress
    reports.
    device: The drive that the job uses, or "" for none. The runner spreads its threads over the drives.
    due: The time beyond which a limit that is not strict does not delay the job, or None.
    """

    key: str
    device: str
    due: DueTime | None = field(default=None, kw_only=True, compare=False, repr=False)


def due_order(job: PassJob) -> float:
    """Returns a sort key. Jobs without a due time come first."""
    return -math.inf if job.due is None else job.due.monotonic_s


@dataclass(frozen=True, slots=True)
class PassReport:
    """The result of a pass.

    started_s, elapsed_s: The start as Unix time, and the duration, in seconds.
    is_complete: Whether every job was run and none counted a failure.
    is_interrupted: Whether the pass ended before it had run all jobs.
    """

    started_s: float
    elapsed_s: float
    job_count: int
    counts: Counts = field(default_factory=dict)
    is_complete: bool = True
    is_interrupted: bool = False


class RestRule(NamedTuple):
    """When a pass may rest.

    is_work: Returns whether a job with these counters has changed something, or has left something to do.
    is_periodic: Whether its work does not follow from recent changes, so that it needs no last pass.
    """

    is_work: Callable[[Counts], bool]
    is_periodic: bool = False


def all_but(*idle: str) -> Callable[[Counts], bool]:
    """Returns the test by which every other counter shows work."""
    return lambda counts: any(count and name not in idle for name, count in counts.items())


def any_of(*names: str) -> Callable[[Counts], bool]:
    """Returns the test by which only these counters and failures show work."""
    return lambda counts: any(map(counts.get, (*names, FAILURES)))


EVERY_JOB = RestRule(lambda counts: True)


class Pass[J: PassJob](Protocol):
    """One kind of background work.

    name: The daemon's name in commands, logs and `ps`, such as "object-updater".
    rest_rule: When the daemon may rest (rest.py).
    """

    name: str
    rest_rule: ClassVar[RestRule] = EVERY_JOB

    def jobs(self, scope: PassScope) -> Iterator[J]:
        """Yields all current jobs, the most urgent first."""
        ...

    def run(self, job: J) -> Counts:
        """Runs one job and returns its counters. Rule 4 above states when it may raise."""
        ...

    def finished(self, report: PassReport) -> Mapping[str, object]:
        """Returns the entries for the recon file of the daemon's server type, or {} for none.

        The runner calls it after the last job of a pass. The entries use Swift's keys where Swift has them.
        """
        ...

    def further_jobs(self) -> Iterator[J]:
        """Yields the jobs that earlier jobs have produced, as a comparison of replicas does.

        The runner calls it after all jobs have run, under the same rules as jobs(), and repeats until it yields
        nothing.
        """
        return iter(())

    def next_due_s(self, report: PassReport) -> float:
        """Returns the Unix time at which a rest must end, or infinity for midnight. It may send requests."""
        return math.inf
