"""A machine that is rolled back to a snapshot serves nothing that was overwritten or deleted since."""

import shutil
import time
from contextlib import ExitStack
from http.client import HTTPException
from itertools import product

import pytest

from objstore.runtime import pauses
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


def lose_writes(machines, snapshot):
    """Returns three machines. The first is rolled back and stopped, and the second has missed the same writes."""
    third, second, first = machines.add(), machines.add(), machines.add()

    def is_safe():
        return "survive the loss of any one" in third.objstore("status", third.directory.root, "--all")[1]

    until(is_safe, "the data has spread", 4 * PATIENCE_S, 5)
    assert {first.request("PUT", path, b"old" * (path != "/box"))[0] for path in ("/box", *KEYS)} == {201}
    first.stop()
    copy_directory(first.directory.root.parent, snapshot)
    first.start()
    second.stop()
    for key in KEYS[:10]:
        until(lambda key=key: first.request("PUT", key, b"new")[0] == 201, "the object is overwritten")
    assert {first.request("DELETE", key)[0] for key in KEYS[10:]} == {204}
    first.stop()
    roll_back(first, snapshot)
    return first, second, third


def are_all_served(*machines):
    """Fails if a read returns what the snapshot has."""
    replies = []
    for machine, key in product(machines, KEYS):
        try:
            replies.append((key, *machine.request("GET", key)[::2]))
        except OSError, HTTPException:  # A process that was rolled back ends.
            return False
    served = [(key, status, body) for key, status, body in replies if status != 503]
    assert [each for each in served if (each[2] != b"new" if each[0] in KEYS[:10] else each[1] != 404)] == []
    return len(served) == len(replies)


def test_no_read_returns_what_the_snapshot_has(tmp_path):
    with Machines(tmp_path) as machines:
        first, second, third = lose_writes(machines, tmp_path / "snapshot")
        first.start_unready()
        until(lambda: "was rolled back" in first.output(), "the machine has noticed")
        second.start()
        first.wait_ready()
        until(lambda: are_all_served(first, second, third), "every machine serves every key", poll_s=1)
        assert "was rolled back" not in second.logs() + third.logs() + second.output()


@pytest.mark.parametrize("reader", ["own proxy", "another proxy"])
def test_a_machine_that_resumes_with_its_memory_does_not_count_before_it_is_checked(tmp_path, reader):
    """The machine starts unchecked, and is then paused. Its agent stays so, which prolongs the time until its turn."""
    with Machines(tmp_path) as machines, ExitStack() as cleanup:
        first, second, third = lose_writes(machines, tmp_path / "snapshot")
        cleanup.callback(third.thaw, third.freeze_daemons())
        cleanup.callback(third.thaw, witness := third.freeze(None, "agent"))
        first.start()
        cleanup.callback(first.thaw, agent := first.freeze_daemons("agent"))
        paused = first.freeze(None)
        long_enough_s = time.monotonic() + 2 * pauses.GAP_S
        third.thaw(witness)
        second.start()
        cleanup.callback(second.thaw, second.freeze_daemons())
        until(lambda: time.monotonic() > long_enough_s, "the pause is noticeable")
        first.thaw([pid for pid in paused if pid not in agent])
        readers = (first, second) if reader == "own proxy" else (second, first)
        until(lambda: are_all_served(*readers), "both machines serve every key", poll_s=1)
        assert "was rolled back" in first.logs()
