"""cluster/health/convergence.py: the evidence that all data is where the rings assign it."""

import json
import os
import time

import pytest

from objstore.cluster.health.convergence import Convergence, clean_jobs
from objstore.runtime.disk.fs import Fs
from tests.support.agents import Agents
from tests.support.clock import SimClock
from tests.support.sync_states import backfill

NAME = "object-replicator"
GOOD = {"is_complete": True, "is_everything": True, "failures": 0, "started": 120.0, "jobs": 7}


def jobs(entries):
    return clean_jobs(entries, NAME, 100.0, 200.0)


def test_a_whole_pass_without_failures_that_began_afterwards_is_evidence():
    assert jobs({NAME: GOOD}) == 7
    assert jobs({NAME: {**GOOD, "state": "running", "started": 100.0, "jobs": 0}}) == 0


@pytest.mark.parametrize(
    "entry",
    [
        {**GOOD, "failures": 1},
        {**GOOD, "is_complete": False},
        {**GOOD, "is_everything": False},
        {**GOOD, "started": 99.9},
        {**GOOD, "started": 201.0},
        {**GOOD, "started": "120"},
        {**GOOD, "failures": None},
        {**GOOD, "is_complete": 1},
        {**GOOD, "counts": {"without_vote": 3}},
        {name: value for name, value in GOOD.items() if name != "is_everything"},
        {"state": "running"},
        {},
        [],
        None,
    ],
    ids=str,
)
def test_anything_else_is_none(entry):
    assert jobs({NAME: entry}) is None
    assert jobs({f"{NAME} #0": {**GOOD, "workers": 2}, f"{NAME} #1": entry}) is None


def test_every_process_of_a_daemon_must_have_said_so():
    first = {**GOOD, "workers": 2}
    assert jobs({f"{NAME} #0": first, f"{NAME} #1": GOOD}) == 14
    assert jobs({f"{NAME} #0": first}) is None
    assert jobs({f"{NAME} #1": GOOD}) is None
    assert jobs({f"{NAME} #0": GOOD}) is None
    assert jobs({f"{NAME} #0": {**GOOD, "workers": 10**12}}) is None
    assert jobs({}) is None


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    with Agents(tmp_path_factory.mktemp("settled")) as agents:
        first = agents.first()
        first.round()
        backfill(first.directory, "n1", time.time())
        yield first.directory


def settled(directory, started_s, node="n1", **changes):
    """With daemons that began their last pass so long after the rings were there; changes: of one of them."""
    installed_s = os.stat(directory.etc / "rings.json").st_mtime
    entry = {**GOOD, "jobs": 0, "started": installed_s + started_s}
    entries = {f"{kind}-replicator": dict(entry) for kind in ("object", "container", "account")}
    entries["account-replicator"] |= changes
    directory.cache("n1").mkdir(parents=True, exist_ok=True)
    (directory.cache("n1") / "daemons.recon").write_text(json.dumps(entries))
    return Convergence(directory, node, Fs(), SimClock(installed_s + 1000)).version()


@pytest.mark.long
def test_a_node_is_settled_once_all_its_servers_have_had_the_rings_before_the_pass(directory):
    version = json.loads((directory.etc / "rings.json").read_text())["version"]
    assert settled(directory, 16) == version > 0
    assert settled(directory, 14) == 0
    assert settled(directory, 2000) == 0
    assert settled(directory, 16, failures=1) == 0
    assert settled(directory, 16, node="n9") == 0
    (directory.cache("n1") / "daemons.recon").unlink()
    assert Convergence(directory, "n1", Fs(), SimClock()).version() == 0


def test_a_replicator_that_found_nothing_where_something_is_has_not_found_itself(directory):
    path = directory.root.parent / "m1" / "d1" / "accounts" / "7"
    path.mkdir(parents=True)
    assert settled(directory, 16) == 0
    assert settled(directory, 16, jobs=1) > 0
    path.rmdir()
    assert settled(directory, 16) > 0


def test_partitions_in_a_folder_beside_the_drives_do_not_hold_up_a_step(directory):
    (directory.root.parent / "m1" / "backup" / "accounts" / "7").mkdir(parents=True)
    assert settled(directory, 16) > 0


def test_servers_that_read_rings_elsewhere_are_no_evidence(directory, tmp_path):
    path = directory.server_conf("n1", "container")
    before = path.read_text()
    path.write_text(before.replace("swift_dir = %(here)s/..", f"swift_dir = {tmp_path}"))
    try:
        assert settled(directory, 16) == 0
    finally:
        path.write_text(before)
    assert settled(directory, 16) > 0


UNDELIVERED = {"is_complete": False, "failures": 2, "counts": {"undelivered": 2}}


def test_data_that_a_full_drive_refuses_blocks_no_step(directory):
    assert settled(directory, 16, **UNDELIVERED) > 0
    assert settled(directory, 16, **UNDELIVERED | {"failures": 3}) == 0
    assert settled(directory, 16, **UNDELIVERED | {"is_interrupted": True}) == 0
    assert settled(directory, 16, **UNDELIVERED | {"counts": {"undelivered": 2, "without_vote": 1}}) == 0
