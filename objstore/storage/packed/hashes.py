"""Suffix hashes over both forms, which do not depend on the form of any object.

Those of the records are computed from the index on every call, and never stored. As with files, hashing also
removes what is superseded or has reached the reclaim age.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
from hashlib import md5

from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.storage.address import is_hash
from objstore.storage.files.relinking import file_names
from objstore.storage.packed.drive import PolicyDrive
from objstore.storage.packed.rows import ENTRY_BYTES, committed_index, names_of
from objstore.storage.reclaim import CleaningRules, reclaimable
from objstore.storage.resolve import resolve, suffix_hash

_PLAIN_SIZES = frozenset(ENTRY_BYTES + len(name) for name in ("0000000000.00000.data", "0000000000.00000.ts"))
"""The sizes of a row with one record whose timestamp has no offset. Unless it is a POST, its name is its hash part."""


def suffix_hashes(
    drive: PolicyDrive, partition: str, rules: CleaningRules, recalculate: Collection[str], relist: bool
) -> dict[str, str]:
    """Implements Engine.hashes()."""
    directory = f"{drive.top}/{partition}"
    belongs = drive.places.gather(partition)
    file_suffixes = set(file_names(directory))
    rows = drive.partition_rows(partition)
    shared = [key for key in rows if key.hex()[-3:] in file_suffixes] if file_suffixes else []
    doubled = [key for key in shared if file_names(drive.directory(partition, key.hex()))]
    for key in doubled:
        drive.settle(drive.address(partition, key.hex()))
    if _reclaim(drive, partition, expired_keys(rows, rules), rules) or doubled:
        rows = drive.partition_rows(partition)
    hashes = drive.files.hashes(drive.device, drive.policy_index, partition, recalculate, relist=relist)
    by_suffix = defaultdict[str, dict[str, bytes]](dict)
    for key, row in sorted(rows.items()):
        hash_hex = key.hex()
        by_suffix[hash_hex[-3:]][hash_hex] = row
    for suffix, objects in by_suffix.items():
        if suffix in file_suffixes or suffix in hashes:
            digest = _hash_with_files(f"{directory}/{suffix}", objects, belongs)
        elif all(map(_is_plain, objects.values())):
            digest = md5(b"".join([row[ENTRY_BYTES:] for row in objects.values()]), usedforsecurity=False).hexdigest()
        else:
            digest = suffix_hash(resolve(names_of(row)) for row in objects.values())
        if digest:
            hashes[suffix] = digest
    return hashes


def expired_keys(rows: Mapping[bytes, bytes], rules: CleaningRules) -> list[bytes]:
    """Returns the keys whose records include a tombstone, or a POST without data, that has reached the reclaim age."""
    limit = b"%010d" % max(0, rules.now.ticks // TICKS_PER_SECOND - int(rules.reclaim_age_s) + 1)
    return [
        key
        for key, row in rows.items()
        if (len(row) not in _PLAIN_SIZES or (row[ENTRY_BYTES:] < limit and not row.endswith(b".data")))
        and committed_index(row) is None
        and min(names_of(row)).encode() < limit
        and reclaimable(resolve(names_of(row)), rules)
    ]


def _reclaim(drive: PolicyDrive, partition: str, keys: Iterable[bytes], rules: CleaningRules) -> bool:
    """Removes the expired records of these keys, and returns whether there were any."""
    addresses = [drive.address(partition, key.hex()) for key in keys]
    if not addresses:
        return False
    with drive.log.begin() as transaction:
        for address in addresses:
            parts = drive.look_within(transaction, address)
            # A tombstone stays as long as a file that it supersedes.
            expired = set() if parts.live.obsolete else {file.name for file in reclaimable(parts.live, rules)}
            if not expired.isdisjoint(names_of(parts.row)):
                transaction.keep(parts.key, [name for name in names_of(parts.row) if name not in expired])
    return True


def _is_plain(row: bytes) -> bool:
    return len(row) in _PLAIN_SIZES and not row.endswith(b".meta")


def _hash_with_files(directory: str, rows: Mapping[str, bytes], belongs: Callable[[str], bool]) -> str:
    listed = {each for each in file_names(directory) if is_hash(each) and belongs(each)}
    live_sets = []
    for hash_hex in sorted(listed | rows.keys()):
        files = file_names(f"{directory}/{hash_hex}") if hash_hex in listed else ()
        live_sets.append(resolve({*files, *names_of(rows.get(hash_hex, b""))}))
    return suffix_hash(live_sets)
