"""storage/files/scrub.py: the detection of out-of-band changes, which no invalidation records."""

import os
import shutil

import pytest

from objstore.runtime.disk.fs import Fs
from objstore.storage.files.scrub import scrub_partition
from objstore.storage.reclaim import CleaningRules
from objstore.storage.replicas import ScrubResult
from tests.support.cluster import until
from tests.support.objects import make_address, make_disk_engine, put, ts

ADDRESS = make_address()
NOW = ts(4_000_000_000.0)
"""Later than any directory is really changed."""


@pytest.fixture
def engine(tmp_path):
    """With one object that has been hashed."""
    engine = make_disk_engine(tmp_path)
    put(engine, ADDRESS)
    hash_later(engine, tmp_path)
    return engine


def hash_later(engine, tmp_path):
    """When the clock of the file system has gone on: it ticks every few milliseconds."""
    probe = tmp_path / "probe"
    probe.touch()
    first_ns = os.stat(probe).st_ctime_ns
    until(lambda: os.utime(probe) or os.stat(probe).st_ctime_ns > first_ns + 10_000_000, "the clock goes on")
    engine.hashes("sda", 0, "5")


def look(tmp_path, reclaim_age_s=1e10, **more):
    return scrub_partition(Fs(), str(tmp_path / "sda" / "objects" / "5"), CleaningRules(NOW, reclaim_age_s), **more)


def directory(tmp_path):
    return tmp_path / "sda" / "objects" / "5" / ADDRESS.suffix / ADDRESS.hash_hex


def test_what_was_hashed_after_its_last_change_is_not_overlooked(engine, tmp_path):
    assert look(tmp_path) == ScrubResult((), 2)
    assert look(tmp_path, is_quick=True) == ScrubResult((), 1)


@pytest.mark.parametrize("is_quick", [False, True])
def test_an_object_whose_directory_has_gone_is_found(engine, tmp_path, is_quick):
    shutil.rmtree(directory(tmp_path))
    assert look(tmp_path, is_quick=is_quick).suffixes == (ADDRESS.suffix,)
    engine.invalidate("sda", 0, "5", look(tmp_path).suffixes)
    assert engine.hashes("sda", 0, "5") == {}


def test_an_object_that_has_lost_its_file_is_found(engine, tmp_path):
    (name,) = os.listdir(directory(tmp_path))
    os.unlink(directory(tmp_path) / name)
    assert look(tmp_path).suffixes == (ADDRESS.suffix,)


def test_a_tombstone_is_found_when_it_is_old_enough_to_go(engine, tmp_path):
    engine.delete(ADDRESS, ts(1_800_000_000.0))
    hash_later(engine, tmp_path)
    assert look(tmp_path).suffixes == ()
    assert look(tmp_path, reclaim_age_s=604_800.0).suffixes == (ADDRESS.suffix,)


def test_where_nothing_was_hashed_nothing_is_overlooked(tmp_path):
    assert look(tmp_path) == ScrubResult()


@pytest.mark.parametrize("is_quick", [False, True])
def test_what_is_listed_as_changed_is_not_overlooked(engine, tmp_path, is_quick):
    put(engine, ADDRESS, at=1_700_000_005.0)
    put(engine, make_address("other"))
    assert look(tmp_path, is_quick=is_quick).suffixes == ()


@pytest.mark.parametrize("loses", ["directory", "file"])
def test_a_loss_is_found_although_a_later_write_has_renewed_the_hashes(engine, tmp_path, loses):
    since_ns = os.stat(directory(tmp_path)).st_ctime_ns
    shutil.rmtree(directory(tmp_path))
    if loses == "file":
        directory(tmp_path).mkdir()
    put(engine, make_address("other", partition="5"))
    hash_later(engine, tmp_path)
    assert look(tmp_path).suffixes == look(tmp_path, is_quick=True, since_ns=since_ns).suffixes == (ADDRESS.suffix,)
