"""Writes database files with or without page checksums. See doc/decisions/0083-page-checksums.md.

A checksum certifies whatever a page holds. A file therefore gets checksums only if it is new, if it is derived from one
that has them, or if it has been verified. The functions block.
"""

import os
import time
from contextlib import closing
from itertools import chain
from urllib.parse import quote

from objstore.runtime.disk import sql_header
from objstore.runtime.disk.sql import VERSION, Connection, add_checksums
from objstore.runtime.disk.sql_header import CHECKSUM_BYTES, PageFormat
from objstore.storage.db.connection import connect, retry_while_busy


def has_checksums(path: str) -> bool:
    """Raises apsw.Error or Busy."""
    with closing(retry_while_busy(lambda: connect(path), time.sleep)) as connection:
        return connection.page_format() is PageFormat.CHECKSUMS


def inherit(source: Connection, new: Connection) -> None:
    """Gives an empty database checksums if the source of its contents has them."""
    if source.page_format() is PageFormat.CHECKSUMS:
        new.enable_checksums()


def rewrite(source: Connection, target: str, *, with_checksums: bool) -> None:
    """Copies a database to an empty file, without free pages and without a sync. Raises apsw.Error or OSError.

    The ROWIDs that replication uses stay, because they are declared as INTEGER PRIMARY KEY. Other tables may get new
    ones, in the same order.
    """
    reserved_bytes = CHECKSUM_BYTES if with_checksums else 0
    source.execute("VACUUM INTO ?", (f"file:{quote(target)}?reserve={reserved_bytes}",))
    # VACUUM leaves the pages without checksums that it writes before page 1, which are most of a large file.
    with open(target, "r+b") as file:
        header = sql_header.parse(file.read(sql_header.HEADER_BYTES))
        assert header is not None and header.reserved_bytes == reserved_bytes
        size = header.page_bytes
        application_id = sql_header.checksums_id(VERSION) if with_checksums else 0
        first = sql_header.with_application_id(os.pread(file.fileno(), size, 0), application_id)
        others = (os.pread(file.fileno(), size, at) for at in range(size, os.fstat(file.fileno()).st_size, size))
        file.seek(0)
        file.writelines(add_checksums(chain([first], others)) if with_checksums else [first])


def stamped(image: bytes) -> bytes:
    """Returns a serialized database with its checksums, because a database in memory has only room for them."""
    header = sql_header.parse(image)
    assert header is not None
    return b"".join(add_checksums(image[at : at + header.page_bytes] for at in range(0, len(image), header.page_bytes)))
