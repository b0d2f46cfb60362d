"""A machine that is rolled back to a snapshot serves nothing that was overwritten or deleted since."""

import shutil

import pytest

from tests.damage.copies import copy_directory
from tests.support.cluster import PATIENCE_S, until
from tests.support.machines import Machines

pytestmark = [pytest.mark.cluster, pytest.mark.long]
KEYS = [f"/box/{number}" for number in range(20)]


def roll_back(machine, snapshot):
    """A snapshot of a whole machine keeps the inodes, by which a node recognizes its drives."""
    folder = machine.directory.root.parent
    shutil.rmtree(folder)
    snapshot.rename(folder)
    for record in folder.glob("etc/cache/*/votes-d1-*"):
        state = folder / "drives/d1/votes" / record.name.removeprefix("votes-d1-")
        record.write_text(" ".join([state.read_text().split()[0], str(state.stat().st_ino)] * 2))


def test_no_read_returns_what_the_snapshot_has(tmp_path):
    with Machines(tmp_path) as machines:
        third, second, first = machines.add(), machines.add(), machines.add()

        def is_safe():
            return "survive the loss of any one" in third.objstore("status", third.directory.root, "--all")[1]

        until(is_safe, "the data has spread", 4 * PATIENCE_S, 5)
        assert {first.request("PUT", path, b"old" * (path != "/box"))[0] for path in ("/box", *KEYS)} == {201}
        first.stop()
        copy_directory(first.directory.root.parent, tmp_path / "snapshot")
        first.start()
        second.stop()
        for key in KEYS[:10]:
            until(lambda key=key: first.request("PUT", key, b"new")[0] == 201, "the object is overwritten")
        assert {first.request("DELETE", key)[0] for key in KEYS[10:]} == {204}
        first.stop()
        roll_back(first, tmp_path / "snapshot")
        first.start_unready()
        until(lambda: "was rolled back" in first.output(), "the machine has noticed")
        second.start()

        def are_all_served():
            replies = [(key, *each.request("GET", key)[::2]) for each in (first, second, third) for key in KEYS]
            served = [(key, status, body) for key, status, body in replies if status != 503]
            assert all(body == b"new" if key in KEYS[:10] else status == 404 for key, status, body in served)
            return len(served) == len(replies)

        first.wait_ready()
        until(are_all_served, "every machine serves every key", poll_s=1)
        assert "was rolled back" not in second.logs() + third.logs() + second.output()
