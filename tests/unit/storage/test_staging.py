"""Staged bodies on a drive. Each engine stands for another worker of the server."""

import errno
import os
import random
import time

import pytest

from objstore.core.errors import DriveFull, StagedBodyMissing
from objstore.core.timestamp import Timestamp
from objstore.core.wire.staging import StagedBody
from objstore.runtime.checksum import crc32c
from objstore.runtime.disk.devices import FreeSpaceTracker
from objstore.runtime.disk.fs import Fs
from objstore.storage.block_checksums import BLOCK_BYTES_MIN, BlockHasher
from objstore.storage.temporaries import STAGED_AGE_S, old_temporaries
from tests.support.clock import SimClock
from tests.support.objects import make_packed_engine, ts
from tests.support.packed import LARGE, NOW, address, body_of

BODY = random.Random(1).randbytes(len(LARGE))
STAGED = StagedBody("a" * 64, len(BODY), crc32c(BODY))


class WithoutAnonymousFiles(Fs):
    def open_unnamed(self, directory):
        raise OSError(errno.EOPNOTSUPP, "Operation not supported")


@pytest.fixture(params=[Fs, WithoutAnonymousFiles])
def worker(request, tmp_path):
    return lambda: make_packed_engine(tmp_path, SimClock(NOW), request.param())


@pytest.fixture
def staging(worker):
    with worker().stage(address(0), STAGED.size, STAGED.token) as writer:
        writer.write(BODY)
        writer.share()
        yield writer


def test_another_worker_stores_the_body_with_its_block_checksums(tmp_path, worker, staging):
    with worker().resume(address(0), STAGED) as writer:
        writer.commit(ts(NOW), {"etag": "e"})
    staging.__exit__(None, None, None)
    expected = BlockHasher()
    expected.update(BODY)
    with worker().open(address(0)) as stored:
        assert (stored.checksum_store.load(), stored.crc32c) == (expected.checksums, STAGED.crc)
    assert (body_of(worker(), 0), os.listdir(tmp_path / "sda/tmp")) == (BODY, [])


def test_an_attempt_that_is_overtaken_does_not_change_the_metadata_of_the_next(worker, staging):
    with worker().resume(address(0), STAGED) as first, worker().resume(address(0), STAGED) as second:
        second.commit(ts(NOW + 1), {"x-object-meta-attempt": "2"})
        first.commit(ts(NOW), {"x-object-meta-attempt": "1"})
    with worker().open(address(0)) as stored:
        assert (stored.timestamp, stored.headers["x-object-meta-attempt"]) == (ts(NOW + 1), "2")
    assert body_of(worker(), 0) == BODY


def test_a_small_body_is_packed_although_its_own_file_has_taken_the_last_free_space(worker, monkeypatch):
    def refuse(*_):
        raise DriveFull("sda", "the reserve has been reached")

    engine, staged = worker(), StagedBody(STAGED.token, 5, crc32c(b"small"))
    with engine.stage(address(0), staged.size, staged.token) as staging:
        staging.write(b"small")
        staging.share()
        for name in ("check", "take"):
            monkeypatch.setattr(FreeSpaceTracker, name, refuse)
        with engine.resume(address(0), staged) as writer:
            writer.commit(ts(NOW), {"etag": "e"})
    assert body_of(engine, 0) == b"small"


@pytest.mark.parametrize(("name", "token"), [(1, STAGED.token), (0, "b" * 64)])
def test_a_body_belongs_to_one_object_and_one_token(worker, staging, name, token):
    with pytest.raises(StagedBodyMissing):
        worker().resume(address(name), STAGED._replace(token=token))


def test_the_names_that_a_crash_leaves_are_removed_long_before_other_temporary_files(tmp_path, staging):
    (tmp_path / "sda/tmp/other").touch()
    found = [
        old_temporaries(str(tmp_path / "sda/tmp"), Timestamp.from_seconds(time.time() + later_s), 100 * STAGED_AGE_S)
        for later_s in (STAGED_AGE_S / 2, 2 * STAGED_AGE_S)
    ]
    assert (found[0], [os.path.basename(path)[:7] for path in found[1]]) == ([], ["staged-"] * 2)


@pytest.mark.parametrize("size", [0, 1, BLOCK_BYTES_MIN, BLOCK_BYTES_MIN + 1, 3 * BLOCK_BYTES_MIN])
def test_a_hasher_continues_from_a_table(size):
    begun, whole = BlockHasher(), BlockHasher()
    begun.update(BODY[:size])
    continued = BlockHasher.after(begun.checksums)
    continued.update(BODY[size:])
    whole.update(BODY)
    assert continued.checksums == whole.checksums
