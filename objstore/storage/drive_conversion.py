"""Moves all objects of one policy on one drive into the form that the policy's engine writes.

The conversion makes passes over the drive's partitions, until a whole pass finds nothing to move. It can be interrupted
anywhere, and it continues from the last progress that its caller has kept. Servers and daemons keep using the drive.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from objstore.core.errors import DomainError
from objstore.storage.address import is_partition
from objstore.storage.engine import Engine

STEP_OBJECTS = 256
"""The number of objects between two reports of progress."""


@dataclass(frozen=True, slots=True)
class ConversionProgress:
    """The state of one drive's conversion.

    moved: The number of objects that have changed their form, in all passes.
    passes: The number of complete passes.
    visited, partitions: How many partitions the current pass has visited, and how many it has to visit.
    next_partition: The lowest partition that the current pass has not visited.
    problem: The most recent error, until a pass without errors is complete.
    """

    moved: int = 0
    passes: int = 0
    visited: int = 0
    partitions: int = 0
    next_partition: int = 0
    is_finished: bool = False
    problem: str = ""


def conversion_pass(
    engine: Engine, device: str, policy_index: int, progress: ConversionProgress
) -> Iterator[ConversionProgress]:
    """Makes one pass, or the rest of an interrupted one, and yields the progress after each step.

    A partition that fails is left to the next pass. Raises DomainError or OSError if the whole drive fails.
    """
    power = _power(engine, device, policy_index)
    numbers = sorted(int(name) for name in engine.partitions(device, policy_index) if is_partition(name))
    left = [number for number in numbers if number >= progress.next_partition]
    is_whole, moved_before, problem = not progress.next_partition, progress.moved, ""
    progress = replace(progress, visited=len(numbers) - len(left), partitions=len(numbers), is_finished=False)
    yield progress
    for number in left:
        try:
            partition = engine.partition(device, policy_index, str(number))
            while moved := partition.convert(STEP_OBJECTS):
                progress = replace(progress, moved=progress.moved + moved)
                yield progress
        except (DomainError, OSError) as error:
            problem = f"partition {number}: {error}"
            progress = replace(progress, problem=problem)
        progress = replace(progress, visited=progress.visited + 1, next_partition=number + 1)
        yield progress
    while engine.maintain(device, policy_index):
        yield progress
    # The pass may have missed partitions if their power has risen meanwhile.
    is_whole = is_whole and _power(engine, device, policy_index) == power
    is_finished = is_whole and progress.moved == moved_before and not problem
    yield replace(progress, passes=progress.passes + 1, next_partition=0, is_finished=is_finished, problem=problem)


def _power(engine: Engine, device: str, policy_index: int) -> int | None:
    found = engine.placement(device, policy_index)
    return None if found is None else found.power
