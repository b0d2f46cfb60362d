"""The members of a cluster of the last release convert only together, or without one that an operator excludes."""

import shutil

import pytest

from objstore.runtime.config.cluster import load_cluster
from tests.promises import releases, upgraded
from tests.promises.test_upgrade import installed, start_three, wait_until_in_sync
from tests.promises.upgraded import fingerprints
from tests.support.cluster import PATIENCE_S, TODAY, objstore, until
from tests.support.machines import Machines

pytestmark = [pytest.mark.cluster, pytest.mark.long]


@pytest.fixture(scope="module")
def earlier(tmp_path_factory):
    return installed(list(releases.COMMITS)[-1], tmp_path_factory.mktemp("release"))


@pytest.fixture
def machines(earlier, tmp_path):
    with Machines(tmp_path) as machines:
        start_three(machines, earlier, has_features=False, is_brief=True)
        wait_until_in_sync(machines.all)
        yield machines.all


def store_versions(machine, *, has_links):
    """Returns a check of the versions, for any machine."""
    if has_links:
        code, _, error = machine.objstore("config", "set", machine.directory.root, "stored_format=4")
        assert code == 0, error
    assert machine.request("PUT", "/photos", None, {"X-Versions-Enabled": "true"})[0] == 201
    bodies = {machine.request("PUT", "/photos/a", body)[1]["x-object-version-id"]: body for body in (b"1", b"22")}

    def check(other):
        for version_id, body in bodies.items():
            until(lambda: other.request("GET", "/photos/a", query=f"?version-id={version_id}")[2] == body, "it is read")  # noqa: B023

    return check


def start_waiting(machine, text):
    machine.program = TODAY
    process = machine.start_unready()
    until(lambda: text in machine.output(), f"it says {text!r}")
    return process


def test_an_operator_who_begins_with_one_node_loses_nothing(earlier, machines):
    first, second, third = machines
    check = store_versions(first, has_links=True)
    second.stop()
    before = fingerprints(second.drives[0]), second.directory.swift_conf.read_text()
    process = start_waiting(second, "waiting for n1 (")
    assert "n3 (" in second.output() and "To turn back" in second.output()
    assert [second.ask("GET", path).status for path in ("/health/live", "/health/ready", "/v1/a")] == [200, 503, 503]
    code, _, error = objstore("status", second.directory.root)
    assert code != 0 and "is being upgraded: waiting for n1" in error
    code, _, error = objstore("upgrade", second.directory.root, "--without", "n3")
    assert code == 78 and "that node responds" in error
    check(first)
    assert objstore("down", second.directory.root)[0] == 0 and process.wait(PATIENCE_S) == 0
    assert (fingerprints(second.drives[0]), second.directory.swift_conf.read_text()) == before
    second.program = earlier
    check(second.start())

    # The consent that the second node has left does not count while it runs the earlier release.
    for machine in (first, third):
        machine.stop()
    for machine in (first, third):
        start_waiting(machine, "waiting for n2 (")
        assert not load_cluster(machine.directory.etc).upgrade_steps
    second.stop()
    start_waiting(second, "upgrade: ")
    for machine in machines:
        machine.wait_ready()
    for machine in machines:
        check(machine)
        upgraded.assert_present_format(machine)
        machine.assert_no_traceback()
    upgraded.await_checksums(third)


@pytest.mark.parametrize("has_links", [True, False], ids=["links", "native"])
def test_an_excluded_member_returns_only_with_data_that_needs_no_conversion(machines, has_links):
    first, second, third = machines
    check = store_versions(first, has_links=has_links)
    for machine in machines:
        machine.stop()
    for machine in (first, second):
        start_waiting(machine, "waiting for")
    assert objstore("upgrade", second.directory.root, "--without", "n3")[0] == 0
    for machine in (first, second):
        machine.wait_ready()
    check(first)

    before = fingerprints(third.drives[0])
    process = start_waiting(third, "upgrade: ")
    if has_links:
        assert process.wait(PATIENCE_S) == 78 and "must not return" in third.output()
        assert fingerprints(third.drives[0]) == before
        shutil.rmtree(third.drives[0])
        third.drives[0].mkdir()
        third.start_unready()
    third.wait_ready()
    wait_until_in_sync(machines)
    second.stop()
    check(third)
    upgraded.assert_present_format(third)
