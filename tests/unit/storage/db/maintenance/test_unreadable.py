"""A failed read is not damage, unless the block is still unreadable at a later audit."""

import ctypes
import errno
import os
from contextlib import contextmanager

import apsw
import pytest

from objstore.backend.daemon.database_auditor import DatabaseAuditor
from objstore.backend.daemon.pass_ import EVERYTHING, FAILURES
from objstore.core.errors import Damaged
from objstore.core.listing import Selection
from objstore.runtime.disk.devices import Devices
from objstore.storage.db.maintenance.unreadable import PERMANENT_S
from tests.support.clock import SimClock
from tests.support.damage import leaves_of
from tests.support.databases import LOGGER, make_container, row

PREAD = ctypes.CFUNCTYPE(
    ctypes.c_ssize_t, ctypes.c_int, ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int64, use_errno=True
)


@contextmanager
def unreadable(broker, bad_offset):
    inode = os.stat(broker.database.current()).st_ino

    @PREAD
    def pread(fd, buffer, count, offset):
        if os.fstat(fd).st_ino == inode and offset <= bad_offset < offset + count:
            ctypes.set_errno(errno.EIO)
            return -1
        ctypes.memmove(buffer, data := os.pread(fd, count, offset), len(data))
        return len(data)

    broker.database.shared.handles.close()
    shim = apsw.VFS("unreadable", "unix")
    try:
        assert any(
            [shim.xSetSystemCall(name, ctypes.cast(pread, ctypes.c_void_p).value) for name in ("pread", "pread64")]
        )
        yield
    finally:
        shim.xSetSystemCall(None, 0)
        shim.unregister()


@pytest.fixture(params=["header", "schema", "rows"])
def bad_block(request, tmp_path):
    broker = make_container(tmp_path)
    broker.add(row("o"))
    broker.database.flush()
    offsets = {"header": 0, "schema": 4000, "rows": leaves_of(broker.database.current(), "object")[0]}
    return broker, lambda: unreadable(broker, offsets[request.param])


def audited(broker, tmp_path, now_s):
    """Each pass has an auditor of its own, as with --once."""
    auditor = DatabaseAuditor(
        "auditor", broker.database.shared, Devices(tmp_path, False), LOGGER, clock=SimClock(now_s)
    )
    (counts,) = map(auditor.run, list(auditor.jobs(EVERYTHING)))
    return counts


def test_a_request_fails_and_leaves_the_database_in_place(bad_block):
    broker, failing = bad_block
    with failing(), pytest.raises(Damaged):
        broker.listing(Selection(limit=10), 0)
    assert b'"o"' in broker.listing(Selection(limit=10), 0)


def test_the_auditor_quarantines_a_file_that_stays_unreadable(bad_block, tmp_path):
    broker, failing = bad_block
    with failing():
        assert [audited(broker, tmp_path, now_s) for now_s in (1e9, 1e9 + 1)] == [{FAILURES: 1}] * 2
        assert audited(broker, tmp_path, 1e9 + PERMANENT_S)["quarantined"] == 1


def test_a_successful_audit_forgives_a_failure(bad_block, tmp_path):
    broker, failing = bad_block
    for now_s in (1e9, 1e9 + 2 * PERMANENT_S):
        with failing():
            assert audited(broker, tmp_path, now_s) == {FAILURES: 1}
        assert audited(broker, tmp_path, now_s + 1) == {"passed": 1}
