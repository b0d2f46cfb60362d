"""Gives the large fragment archives of a policy the ETag that Swift needs, when the policy is converted to files.

A packed policy does not compute the MD5 of an archive (object/handlers/put_body.py). The metadata of a file cannot be
changed atomically, so the archive is written again under its name, like any upload.
"""

from collections.abc import Iterator
from hashlib import md5

from objstore.runtime.checksum import parse_crc
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import CRC_HEADER, ETAG
from objstore.storage.packed.drive import PolicyDrive
from objstore.storage.replicas import DamagedObject, OpenReplica
from objstore.storage.resolve import versions_of

_PIECE_BYTES = 1 << 20


def add_archive_etags(drive: PolicyDrive, partition: str) -> Iterator[str]:
    """Lazily rewrites the archives without an ETag, and yields the hash of each. Corrupt ones are left to the auditor.

    Raises DomainError or OSError.
    """
    files = drive.files.partition(drive.device, drive.policy_index, partition)
    hashes, errors = files.scan()
    if errors:
        raise errors[0]
    for hash_hex in hashes:
        for fragment in versions_of(*files.live_sets([hash_hex])).fragments:
            try:
                opened = files.open_replica(hash_hex, fragment)
            except DamagedObject:
                continue
            if opened is None:
                continue
            try:
                is_rewritten = _rewrite(drive, drive.address(partition, hash_hex)._replace(name=opened.name), opened)
            finally:
                opened.close()
            if is_rewritten:
                yield hash_hex


def _rewrite(drive: PolicyDrive, address: ObjectAddress, opened: OpenReplica) -> bool:
    if opened.data is None or opened.body is None or ETAG in opened.data:
        return False
    digest = md5(usedforsecurity=False)
    with drive.files.create(address, opened.size) as writer:
        while piece := opened.body.pread(_PIECE_BYTES, writer.size):
            digest.update(piece)
            writer.write(piece)
        if writer.crc32c != parse_crc(opened.data.get(CRC_HEADER)):
            return False
        writer.commit(opened.times.data, {**opened.data, ETAG: digest.hexdigest()}, fragment=opened.fragment)
    return True
