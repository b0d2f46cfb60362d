"""object/handlers/ssync_overlap.py: which subrequests of a session overlap, and how their errors end it."""

import io

import pytest

from objstore.core.errors import ClientDisconnected
from objstore.core.wire.replication.ssync import BadLine, Subrequest
from objstore.object.handlers.ssync_overlap import WRITES_MAX, OverlappingWrites
from objstore.object.handlers.ssync_requests import DetachableBody
from objstore.runtime import green


class Session:
    """Its writes take many turns of the hub to sync."""

    def __init__(self, content=b"x" * 100):
        self.results, self.syncing, self.stored, self.most = [], [], [], 0
        self.writes = OverlappingWrites(DetachableBody(io.BytesIO(content)), self.results.append)

    def put(self, path, length=1):
        def store(body):
            content = body.read()
            self.syncing.append(path)
            self.most = max(self.most, len(self.syncing))
            for _ in range(50):
                green.sleep()
            self.syncing.remove(path)
            self.stored.append(content)

        self.writes.start(Subrequest("PUT", path, {}, length), store)


@pytest.mark.parametrize(("paths", "most"), [("abcdefgh", WRITES_MAX), ("aaaaaaaa", 1)])
def test_only_writes_of_different_objects_overlap(paths, most):
    session = Session(b"01234567")
    with session.writes:
        for path in paths:
            session.put(path)
        session.writes.finish()
    assert (session.most, b"".join(session.stored), session.results) == (most, b"01234567", [None] * 8)


def test_a_session_that_fails_waits_for_its_writes():
    session = Session()
    with pytest.raises(BadLine), session.writes:
        session.put("a")
        raise BadLine("no subrequest")
    assert session.stored == [b"x"]


def test_a_body_that_ends_early_ends_the_session_before_anything_else_is_read():
    session = Session(b"12")
    with session.writes:
        session.put("a")
        with pytest.raises(ClientDisconnected):
            session.put("b", 5)
    assert session.stored == [b"1"]
