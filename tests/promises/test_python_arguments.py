"""Classes and functions whose parameters have changed still accept those of earlier releases, with a warning."""

import importlib
import inspect
from dataclasses import replace
from unittest.mock import MagicMock

import pytest

from objstore.cluster.health.rules import ClusterSnapshot
from objstore.compatibility.moved_names import ARGUMENTS, FIELDS
from objstore.core.errors import DeviceUnavailable
from objstore.core.policy import Policies
from objstore.object.passes.update.unreported import UnreportedRows
from objstore.replication.objects.digest_exchange import summarise
from objstore.replication.objects.drive_source import DriveSource
from objstore.replication.objects.ssync_sender import SsyncPartition
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.fs import Fs
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.files.partitions import PartitionDirectories
from objstore.storage.memory.engine import MemoryEngine
from objstore.storage.outbox.intent_markers import boot_id, create_marker
from objstore.wire.expiry_queue import ExpiryQueue
from tests.support.clock import SimClock
from tests.support.objects import SECRETS, make_address, make_disk_engine, put

ADDRESS = make_address()
ROWS = [(module, name, released) for module, rows in ARGUMENTS.items() for name, released in rows.items()]


@pytest.fixture
def engine(tmp_path):
    made = make_disk_engine(tmp_path)
    put(made, ADDRESS)
    return made


@pytest.fixture
def places(engine):
    return PartitionDirectories(engine.devices, engine.fs)


@pytest.mark.parametrize(("module", "name", "released"), ROWS, ids=[row[1] for row in ROWS])
def test_released_arguments_are_accepted_by_position_and_by_keyword(engine, places, tmp_path, module, name, released):
    target = getattr(importlib.import_module(module), name)
    real = {"engine": engine, "places": places, "policies": Policies.single(), "devices": ["sda"], "clock": SimClock()}
    real |= {"layout": DeviceLayout(f"{tmp_path}/sda"), "device": "sda", "partitions": []}
    given = {each: real.get(each, MagicMock()) for each in (word.partition(".")[0] for word in released.split())}
    for args, kwargs in ((given.values(), {}), ((), given)):
        with pytest.warns(DeprecationWarning, match=name) as caught:
            made = target(*args, **kwargs)
        assert caught[0].filename == __file__
        if "engines" in inspect.signature(target).parameters:
            assert made.engines[0].partitions("sda", 0) == [ADDRESS.partition]


def test_replication_reads_through_the_given_engine(engine, places):
    with pytest.deprecated_call():
        summaries = summarise(engine, places, SimClock(), "sda", 0, [5])
        source = DriveSource(engine, places, SECRETS, DeviceThreads(1), "sda", SsyncPartition(0, "5"))
    assert summaries.keys() == {5}
    opened = source.open(ADDRESS.hash_hex)
    opened.close()
    assert opened.name == ADDRESS.name


def test_unreported_rows_are_recovered_from_the_given_layout(engine, tmp_path):
    layout = DeviceLayout(f"{tmp_path}/sda")
    create_marker(Fs(), layout, 0, boot_id()).abandon()
    with pytest.deprecated_call():
        rows = UnreportedRows(Fs(), layout, Policies.single(), SECRETS, ExpiryQueue(SECRETS), boot_id())
    assert rows.run() == 1


def test_the_memory_engine_has_the_drives_that_are_named():
    with pytest.deprecated_call():
        engine = MemoryEngine(["sda"], SimClock())
    put(engine, ADDRESS)
    assert engine.live(ADDRESS).data is not None
    with pytest.raises(DeviceUnavailable):
        engine.check_free_space("sdb", 0)


def test_every_renamed_field_leads_to_a_current_parameter():
    for module, rows in FIELDS.items():
        for qualified, new in rows.items():
            owner, _, old = qualified.partition(".")
            parameters = inspect.signature(getattr(importlib.import_module(module), owner)).parameters
            assert new in parameters and old not in parameters


def test_a_renamed_field_is_set_and_read_by_its_old_name():
    with pytest.warns(DeprecationWarning, match="stale_partitions") as caught:
        snapshot = ClusterSnapshot(voteless={"n1": 3})
        assert snapshot.voteless == snapshot.stale_partitions == {"n1": 3}
        assert replace(snapshot, voteless={}).stale_partitions == {}
    assert caught[0].filename == __file__
