"""A drive that has lost acknowledged records never vouches for their absence, or for an older version."""

import os
import shutil

import pytest

from objstore.backend.consistency.sync_state import mark_stale
from objstore.core.errors import DeviceUnavailable
from objstore.runtime.disk.fs import Fs
from tests.support.packed import (
    NOW,
    body_of,
    is_stale,
    log_directory,
    maintain,
    remove_index,
    shrink_limits,
    store,
    volumes,
)


def remove_log(root):
    shutil.rmtree(log_directory(root))


def remove_policy(root):
    shutil.rmtree(log_directory(root).parent)


def empty_log(root):
    for path in log_directory(root).iterdir():
        path.unlink()


def restore_log(root):
    remove_log(root)
    shutil.copytree(root / "copy", log_directory(root))


def restore_files(root):
    """Replaces each file by a rename, and keeps the newer volumes, as rsync would."""
    for path in (root / "copy").iterdir():
        path.rename(log_directory(root) / path.name)


def cut_without_head(root):
    os.truncate(volumes(root)[-1], 0)
    (log_directory(root) / "head").unlink()
    remove_index(root)


def cut_with_damaged_head(root):
    os.truncate(volumes(root)[-1], 0)
    (log_directory(root) / "head").write_bytes(b"\xff" * 37)


LOSSES = [remove_log, remove_policy, empty_log, restore_log, restore_files, cut_without_head, cut_with_damaged_head]


@pytest.mark.parametrize("lose", LOSSES)
@pytest.mark.parametrize("older_objects", [1, 30], ids=["one volume", "several volumes"])
@pytest.mark.parametrize("is_restarted", [True, False], ids=["stopped", "running"])
def test_the_first_call_after_a_loss_fails_and_leaves_the_drive_stale(
    engine, start, tmp_path, monkeypatch, lose, older_objects, is_restarted
):
    shrink_limits(monkeypatch)
    for name in range(older_objects):
        store(engine, name, b"old" * 50)
    shutil.copytree(log_directory(tmp_path), tmp_path / "copy")
    store(engine, 0, b"new", NOW + 1)
    lose(tmp_path)
    engine = start() if is_restarted else engine
    with pytest.raises(DeviceUnavailable):
        body_of(engine, 0)
    assert is_stale(tmp_path)
    store(engine, 0, b"backfilled", NOW + 2)
    (tmp_path / "sda/votes/objects").unlink()
    assert (body_of(start(), 0), is_stale(tmp_path)) == (b"backfilled", False)


@pytest.mark.parametrize(
    "call",
    [
        lambda engine: store(engine, "other", b""),
        lambda engine: engine.partitions("sda", 0),
        lambda engine: engine.hashes("sda", 0, "0"),
        lambda engine: engine.change_tokens("sda", 0, [0], NOW),
    ],
    ids=["store", "partitions", "hashes", "tokens"],
)
def test_every_kind_of_call_notices_a_removed_log(engine, start, tmp_path, call):
    store(engine, "o", b"body")
    remove_log(tmp_path)
    with pytest.raises(DeviceUnavailable):
        call(start())
    assert is_stale(tmp_path)


def test_a_log_whose_last_volume_is_empty_is_missed_too(engine, start, tmp_path):
    store(engine, "o", b"body")
    engine.drive("sda", 0).log.seal()
    remove_log(tmp_path)
    maintain(start())
    assert is_stale(tmp_path)


def test_the_witness_returns_after_the_drive_was_marked_as_stale(engine, start, tmp_path):
    store(engine, "o", b"body")
    mark_stale(Fs(), tmp_path / "sda")
    maintain(engine)
    remove_log(tmp_path)
    maintain(start())
    assert is_stale(tmp_path)


def test_a_copy_of_the_whole_drive_is_no_loss(engine, start, tmp_path):
    store(engine, "o", b"body")
    (tmp_path / "sda").rename(tmp_path / "old")
    shutil.copytree(tmp_path / "old", tmp_path / "sda")
    store(start(), "other", b"")
    assert (body_of(start(), "o"), is_stale(tmp_path)) == (b"body", False)
