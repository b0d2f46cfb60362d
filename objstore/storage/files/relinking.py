"""Moves and links hash directories between the partitions of one drive. places.py decides when.

A move is one rename under the locks of both partitions, so a crash leaves the object whole in either place. If both
places exist, as they do after Swift's relinker, the files are first linked into the target. Timestamps then decide
which of them are live. The functions raise OSError or LockTimeout.
"""

import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from itertools import islice

from objstore.core.hashing import suffix_of
from objstore.core.part_power import HASH_BITS, partition_at
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import is_hash, is_partition, is_suffix
from objstore.storage.drive_power import DrivePower
from objstore.storage.files.cleanup import clean
from objstore.storage.files.hashes import PICKLE, PartitionHashes
from objstore.storage.files.replica import removal_order
from objstore.storage.fragments import is_committed
from objstore.storage.reclaim import CleaningRules
from objstore.storage.resolve import resolve

_SAMPLES = 32


def directory_of(top: str, partition: int | str, hash_hex: str) -> str:
    return f"{top}/{partition}/{suffix_of(hash_hex)}/{hash_hex}"


def file_names(directory: str) -> tuple[str, ...]:
    try:
        return tuple(sorted(os.listdir(directory)))
    except FileNotFoundError, NotADirectoryError:
        return ()


def partition_numbers(top: str) -> list[int]:
    """Returns the numbers of the partition directories, highest first."""
    return sorted(map(int, filter(is_partition, file_names(top))), reverse=True)


def hashes_in(top: str, partition: int) -> Iterator[str]:
    """Lazily yields the names of a partition's hash directories."""
    for suffix in filter(is_suffix, file_names(f"{top}/{partition}")):
        yield from (name for name in file_names(f"{top}/{partition}/{suffix}") if is_hash(name) and name[-3:] == suffix)


def observed_power(top: str, ring_power: int) -> DrivePower | None:
    """Returns the placement of a drive that has no record, from a sample of its objects, or None without objects."""
    numbers, powers = partition_numbers(top)[::-1], set[int]()
    position, stride = 0, max(1, len(numbers) // _SAMPLES)
    while position < len(numbers):
        number = numbers[position]
        hashes = hashes_in(top, number)
        # Partition 0 fits many powers, so only its highest hash tells anything.
        sample = list(islice(hashes, _SAMPLES)) if number else sorted(hashes)[-1:]
        for hash_hex in sample:
            fitting = [
                power
                for power in range(ring_power + 2)
                if power <= HASH_BITS and partition_at(hash_hex, power) == number
            ]
            if fitting:
                powers.add(fitting[0] if number else min(fitting[-1], ring_power))
        position += stride if number and sample else 1
    if not powers:
        return None
    lowest = min(*powers, ring_power)
    return DrivePower(ring_power, lowest, 1 << ring_power - 1 if lowest < ring_power else 0, max(powers) > ring_power)


def move(fs: Fs, top: str, source: int, targets: Mapping[str, int], is_wanted: Callable[[], bool]) -> None:
    """Durably moves hash directories out of a partition, if is_wanted() confirms that under the locks.

    targets: The new partition of each hash.
    """
    with _changing(fs, top, source, targets) as present:
        if not is_wanted():
            return
        emptied, filled = set[str](), set[str]()
        for hash_hex, target in present.items():
            old, new = directory_of(top, source, hash_hex), directory_of(top, target, hash_hex)
            if presence.lexists(new):
                _link_files(fs, old, new, file_names(old))
                for name in dict.fromkeys((*removal_order(file_names(old)), *file_names(old))):
                    fs.unlink(f"{old}/{name}")
                fs.remove_directory(old)
            else:
                fs.rename(old, new)
            emptied.add(os.path.dirname(old))
            filled.add(os.path.dirname(new))
        fs.sync_directories([*sorted(filled), *sorted(emptied)])
        for directory in sorted(emptied):
            fs.remove_directory(directory)


def link(fs: Fs, top: str, source: int, hash_hex: str, target: int, rules: CleaningRules) -> None:
    """Durably gives the files of a hash directory second links, as Swift does before an increase.

    A prepared fragment gets none, because no tombstone would supersede it after its version is discarded.
    """
    old, new = directory_of(top, source, hash_hex), directory_of(top, target, hash_hex)
    if source != target and presence.is_dir(old):
        with _changing(fs, top, source, {hash_hex: target}) as present:
            if present:
                fs.make_directories(new)
                names = file_names(old)
                live = resolve(names)
                prepared = {file.name for file in live.fragments if not is_committed(live, file.timestamp)}
                _link_files(fs, old, new, [name for name in names if name not in prepared])
                clean(fs, new, rules)


def wait_for_writers(fs: Fs, top: str, partition: int) -> None:
    """Returns when every write that has been admitted to a partition so far has linked its file."""
    with suppress(FileNotFoundError, NotADirectoryError), PartitionHashes(fs, f"{top}/{partition}").locked():
        pass


@contextmanager
def _changing(fs: Fs, top: str, source: int, targets: Mapping[str, int]) -> Iterator[dict[str, int]]:
    """Holds the locks, with the suffixes invalidated and durable in the targets. Yields the hashes that still exist."""
    with ExitStack() as locks:
        for number in sorted({source, *targets.values()}):  # Ascending order rules out a deadlock.
            fs.make_directories(f"{top}/{number}")
            locks.enter_context(PartitionHashes(fs, f"{top}/{number}").locked())
        present = {each: to for each, to in targets.items() if presence.is_dir(directory_of(top, source, each))}
        _invalidate(fs, f"{top}/{source}", present)
        for target in sorted(set(present.values())):
            arriving = [each for each, to in present.items() if to == target]
            _invalidate(fs, f"{top}/{target}", arriving)
            for suffix in sorted(set(map(suffix_of, arriving))):
                fs.create_directories(f"{top}/{target}/{suffix}")
            # Another process may have created these directories without having synced them yet.
            fs.sync_directories([f"{top}/{target}", top])
        yield present


def _invalidate(fs: Fs, partition: str, hashes: Iterable[str]) -> None:
    suffixes = sorted(set(map(suffix_of, hashes)))
    # With hashes.pkl, each line would need its own sync.
    if len(suffixes) > 1 and fs.unlink(f"{partition}/{PICKLE}"):
        fs.sync_directory(partition)
    for suffix in suffixes:
        PartitionHashes(fs, partition).list_changed(suffix)


def _link_files(fs: Fs, source: str, target: str, names: Iterable[str]) -> None:
    for name in sorted(names):  # Overflow files sort before their owners.
        with suppress(FileNotFoundError, FileExistsError):
            fs.link_name(f"{source}/{name}", f"{target}/{name}")
    fs.sync_directory(target)
