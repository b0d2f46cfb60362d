"""The report of the usage says when counts of its period have been lost."""

import os
import time
from contextlib import suppress

import apsw
import pytest

from objstore.admin.fan_out import NodeResponses
from objstore.admin.usage import cluster_usage
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.recovery import restore
from objstore.cluster.state import members
from objstore.runtime.disk.fs import Fs
from objstore.storage.db.usage_ledger import UsageLedger
from tests.support.cluster import objstore
from tests.support.members import make_member, make_members


@pytest.fixture
def directory(tmp_path):
    assert objstore("init", tmp_path / "c", "--nodes", 1, "--replicas", 1, "--port", 0, "--part-power", 4)[0] == 0
    return ClusterDirectory(tmp_path / "c")


def notes(directory, period="7-days"):
    return " ".join(cluster_usage(directory, period)["notes"])


def test_a_removed_node_is_noted_in_the_periods_that_began_before(directory, monkeypatch):
    for module in ("usage", "reports.stored_buckets"):
        monkeypatch.setattr(f"objstore.admin.{module}.query_other_nodes", lambda *_: NodeResponses())
    members.write(directory.etc, make_members(), Fs())
    assert notes(directory) == ""
    members.write(directory.etc, make_members().without_node(make_member(3).id, 1, time.time() - 3 * 86_400), Fs())
    assert "requests to removed nodes are not included" in notes(directory) and notes(directory, "today") == ""


def test_a_damaged_ledger_is_noted_in_the_periods_that_began_before(directory):
    directory.usage_ledger.parent.mkdir(exist_ok=True)
    directory.usage_ledger.write_bytes(b"damaged" * 1000)
    os.utime(directory.usage_ledger, (time.time() - 3 * 86_400,) * 2)
    with suppress(apsw.Error):
        UsageLedger(directory.usage_ledger).add(0, {}, (), 10)
    assert "requests to this node until" in notes(directory) and notes(directory, "today") == ""


def test_a_directory_that_was_restored_from_the_drives_is_noted(directory, monkeypatch):
    etc = directory.etc.rename(directory.root.parent / "copy")
    monkeypatch.setattr(restore, "extract", lambda content, draft, fs: etc.rename(draft))
    restore.install(directory, b"", Fs())
    assert "requests to this node until" in notes(directory)
