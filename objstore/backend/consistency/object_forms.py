"""Compares the forms that one name has in two storage policies, and chooses the next step of its conversion. Pure.

A form is what a quorum read of one policy returns: an object, a tombstone or nothing. The newest form is the name's
current state. See doc/decisions/0044-bucket-moves.md.

A copy must keep the object's time, and must still supersede what an earlier move has left in its policy. The upper half
of a timestamp's offset therefore counts generations, which no client sees:

    generation 0    the object as it was written
    generation 1    the tombstone that retires it
    generation 2    its copy in the other policy; and so on for every further move

The lower half keeps its meaning for the filters, which use it to order a follow-up directly after a write.
"""

from collections.abc import Iterable
from enum import Enum

from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import ReplicaTimes

_GENERATION = 1 << 32


def original_timestamp(stamp: Timestamp) -> Timestamp:
    """Returns a timestamp without its generation."""
    return Timestamp(stamp.ticks, stamp.offset % _GENERATION)


def in_generation(stamp: Timestamp, generation: int) -> Timestamp:
    return Timestamp(stamp.ticks, generation * _GENERATION + stamp.offset % _GENERATION)


def is_retired(form: ReplicaTimes) -> bool:
    """Returns whether a form is a tombstone which only records that the object has left this policy."""
    return not form.is_there and _generation(form.data) % 2 == 1


def form_rank(form: ReplicaTimes) -> tuple[Timestamp, bool, Timestamp, int]:
    """Returns the sort key under which the greatest form is current.

    A copy outranks its original only when it also has the last POST.
    """
    return original_timestamp(form.data), not is_retired(form), original_timestamp(form.touched), _generation(form.data)


def is_same_body(one: ReplicaTimes, other: ReplicaTimes) -> bool:
    return one.is_there and other.is_there and original_timestamp(one.data) == original_timestamp(other.data)


def retiring_timestamp(form: ReplicaTimes) -> Timestamp:
    """Returns the timestamp of the tombstone that removes exactly this object, and no later write."""
    return Timestamp(form.data.ticks, form.data.offset + _GENERATION)


def copy_timestamp(stamp: Timestamp, forms: Iterable[ReplicaTimes]) -> Timestamp:
    """Returns the timestamp for the copy of an object or tombstone. It follows all forms and their retirement."""
    return _in_generation(stamp, forms, 2)


def follow_up_above_copies(stamp: Timestamp, forms: Iterable[ReplicaTimes]) -> Timestamp:
    """Returns the timestamp for a newer write whose sender has chosen `stamp`.

    If the write differs from a stored one only by its offset, it must also follow a copy that is still in flight.
    """
    same_tick = [form for form in forms if form.data.ticks == stamp.ticks]
    return _in_generation(stamp, same_tick, 4) if same_tick else stamp


class ConversionStep(Enum):
    NONE = "the source has nothing that the target lacks, and no object"
    COPY_TOMBSTONE = "the source has the latest deletion"
    COPY_BODY = "the target lacks the object, or has a copy that has not been verified"
    COPY_METADATA = "the target has a verified copy without the last POST"
    RETIRE = "the object in the source has a verified copy, or has been replaced or deleted"


def conversion_step(source: ReplicaTimes, target: ReplicaTimes, verified: Timestamp | None) -> ConversionStep:
    """Returns the next step. `verified` is the data timestamp of the copy that the caller has read back, if any."""
    is_ahead = form_rank(source) > form_rank(target)
    if not source.is_there:
        is_news = is_ahead and source.is_known and not is_retired(source)
        return ConversionStep.COPY_TOMBSTONE if is_news else ConversionStep.NONE
    if not is_same_body(source, target):
        # A void tombstone (core/replicas.py) proves no deletion. The copy fails until it has been reclaimed.
        return ConversionStep.COPY_BODY if is_ahead or is_retired(target) else ConversionStep.RETIRE
    if target.data != verified or target.data <= retiring_timestamp(source):
        return ConversionStep.COPY_BODY
    return ConversionStep.COPY_METADATA if is_ahead else ConversionStep.RETIRE


def _generation(stamp: Timestamp) -> int:
    return stamp.offset // _GENERATION


def _in_generation(stamp: Timestamp, forms: Iterable[ReplicaTimes], later_by: int) -> Timestamp:
    latest = max((_generation(form.data) for form in forms if form.data.ticks == stamp.ticks), default=0)
    return in_generation(stamp, latest + latest % 2 + later_by)
