"""No power cut loses an acknowledged row of the journal, or makes a listing look damaged."""

import time
from contextlib import closing
from pathlib import Path

import pytest

from objstore.container.template import ContainerTemplate
from objstore.core.listing import Selection
from objstore.core.part_power import partition_at
from objstore.replication.databases.relocation import relocate
from objstore.runtime.disk.fs import Fs
from objstore.storage.db import losses
from objstore.storage.db.container.broker import KIND, ContainerBroker
from objstore.storage.db.database import Databases
from objstore.storage.db.pending import journal
from objstore.storage.db.replication.summary import build_together
from tests.crash.power_cuts import Operation, before_and_after, every_power_cut
from tests.support.databases import LOGGER, NOW, SECRETS, device, row, time_of

POWER = 3


def broker_at(place, name="a", fs=None):
    databases, hash_hex = Databases(KIND, LOGGER, fs or Fs()), SECRETS.hash_path("A", name)
    return ContainerBroker(databases.at(device(place), str(partition_at(hash_hex, POWER)), hash_hex))


def with_rows(*names):
    def prepare(place):
        for bucket in "ab":
            with closing((broker := broker_at(place, bucket)).database.shared):
                broker.create("A", bucket, NOW, NOW, 0)
                for name in names:
                    broker.add(row(name))

    return prepare


def with_a_bad_copy(place):
    with_rows("old")(place)
    path = Path(journal.journal_of(broker_at(place).database.location).path)
    path.write_bytes(bytes(512) + path.read_bytes()[512:])


def listings(place):
    found = []
    for bucket in "ab":
        with closing((broker := broker_at(place, bucket)).database.shared):
            broker.add(row("later"))
            found.append(([each.name[:9] for each in broker.live_rows(Selection(99), 0)], broker.database.loss()))
    return found


def changing(change):
    def run(place, fs):
        with closing((broker := broker_at(place, "a", fs)).database.shared):
            change(broker)

    return run


def create(broker, name="a"):
    ContainerTemplate().create(broker, "A", name, NOW, 0, {}, may_stay_unbuilt=True)


def unbuilt(*buckets):
    def prepare(place):
        for bucket in buckets:
            with closing((broker := broker_at(place, bucket)).database.shared):
                create(broker, bucket)
                broker.add(row("old", deleted=int(bucket == "a")))
                assert not broker.database.location.files()

    return prepare


def states(place):
    """Returns the state and the loss of each bucket. The state is False if it has no database."""
    found = []
    for bucket in "ab":
        with closing((broker := broker_at(place, bucket)).database.shared):
            loss = losses.inspect(broker.database)
            names = broker.exists and [each.name for each in broker.live_rows(Selection(99), 0)]
            found.append((broker.exists and (broker.info().is_deleted, names), loss))
    return found


def build(broker):
    databases, drive = broker.database.shared, broker.database.location.device_path
    build_together(databases, journal.journal_at(drive, KIND.datadir).unbuilt())


def delete(broker):
    broker.delete(time_of(50), is_final=True)


ADD = changing(lambda broker: broker.add(row("new")))
OPERATIONS = {
    "first row": Operation(ADD, listings, with_rows()),
    "later row": Operation(ADD, listings, with_rows("old")),
    "row for a new file": Operation(changing(lambda broker: broker.add(row("x" * 40_000))), listings, with_rows("old")),
    "repair": Operation(ADD, listings, with_a_bad_copy),
    "merge": Operation(changing(lambda broker: broker.database.flush()), listings, with_rows("old")),
    "relocation": Operation(
        changing(lambda broker: relocate(broker.database, POWER + 5, time.time())), listings, with_rows("old")
    ),
    "creation": Operation(changing(create), states, unbuilt("b")),
    "deletion while unbuilt": Operation(changing(delete), states, unbuilt("a", "b")),
    "build": Operation(changing(build), states, unbuilt("a", "b")),
}


@pytest.mark.parametrize("name", OPERATIONS)
def test_a_power_cut_leaves_the_old_or_the_new_listing(name, tmp_path):
    operation = OPERATIONS[name]
    old, new = before_and_after(operation, tmp_path)
    assert not any(loss for _, loss in new)
    for found in every_power_cut(operation, tmp_path):
        assert operation.fits(found.state, old, new, found.is_done), found
