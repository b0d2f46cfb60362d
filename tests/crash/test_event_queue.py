"""After a power cut, an entry of an event queue is in its old state or its new one, and an acknowledged one is new."""

import json

import pytest

from objstore.core.events.record import ObjectEvent
from objstore.core.wire.event_queue import QueuedEvent, queued_event
from objstore.storage.db.replication.wire_rows import object_row_of
from tests.crash.power_cuts import Operation, before_and_after, every_power_cut
from tests.crash.test_crash_points import broker_at, made
from tests.support.databases import NOW

EVENT = ObjectEvent("ObjectCreated:Put", "AUTH_a", "bucket", "é" * 512, "rule", NOW.internal, "time", size=1)
ENTRY = QueuedEvent("hook", f"{NOW.normal}-0", EVENT)
INTENT = ENTRY._replace(event=EVENT._replace(size=None), is_intent=True)
STEPS = {
    "intent": ([], INTENT.row(), [INTENT]),
    "event": ([INTENT.row()], ENTRY.row(), [ENTRY]),
    "event after its intent was resolved": ([INTENT.row(), INTENT.removal(NOW)], ENTRY.row(), [ENTRY]),
    "delivery": ([INTENT.row(), ENTRY.row()], ENTRY.removal(NOW), []),
}
"""The earlier rows, the row that is stored, and the entries that result."""


def store(place, rows, fs=None):
    for row in rows:
        broker_at(place, fs).add_many([object_row_of(json.loads(json.dumps(row.item())), 0)])


def entries(place):
    database = broker_at(place).database
    database.flush()
    query = "SELECT name, etag, content_type FROM object WHERE deleted = 0"
    rows = database.read(lambda connection: connection.execute(query).fetchall())
    database.shared.handles.close()
    return [queued_event("hook", {"name": name, "hash": text, "content_type": kind}) for name, text, kind in rows]


@pytest.mark.parametrize(("earlier", "row", "expected"), STEPS.values(), ids=STEPS)
def test_a_step_is_atomic_and_durable(tmp_path, earlier, row, expected):
    def prepare(place):
        made()(place)
        store(place, earlier)

    operation = Operation(lambda place, fs: store(place, [row], fs), entries, prepare)
    old, new = before_and_after(operation, tmp_path)
    assert new == expected != old
    states = list(every_power_cut(operation, tmp_path))
    assert states and all(operation.fits(found.state, old, new, found.is_done) for found in states)
