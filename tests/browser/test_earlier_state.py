"""The console shows a bucket as it was at a time, restores that state, and sets the trash."""

import time

import pytest

from tests.support.cluster import until

pytestmark = pytest.mark.long
CHOOSE = """
const [input, time] = [document.querySelector('input[type=datetime-local]'), new Date(arguments[0] * 1000)];
input.value = new Date(time - time.getTimezoneOffset() * 60000).toISOString().slice(0, 19);
input.dispatchEvent(new Event('change'));
"""


def test_an_earlier_state_is_browsed_and_restored_after_its_plan(owner, ask):
    ask("PUT", "/undone")
    owner.goes_to("#/in/undone")
    owner.presses("Settings")
    owner.presses("Edit trash")
    owner.types("Days to keep deleted and overwritten objects", "7")
    owner.presses("Save")
    owner.sees("7 days")
    for name in ("<i>kept", "trip/day"):
        ask("PUT", f"/undone/{name}", b"good")
    good = int(time.time()) + 1
    until(lambda: time.time() > good, "the next second has begun")
    ask("PUT", "/undone/<i>kept", b"damage")
    ask("PUT", "/undone/new", b"damage")
    ask("DELETE", "/undone/trip/day")

    owner.reloads()
    owner.sees("As of")
    owner.runs(CHOOSE, good)
    until(lambda: owner.names() == ["<i>kept", "trip/"], "the earlier state is listed")
    owner.follows("trip/")
    owner.presses("Download day")
    until(lambda: [path.read_bytes() for path in owner.downloads.glob("day")] == [b"good"], "the version is saved")
    owner.goes_to("#/in/undone")
    until(lambda: owner.names() == ["<i>kept", "trip/"], "the time has stayed")
    owner.presses("Restore this state")
    for line in ("Revert 1 object:\n<i>kept", "Delete 1 object:\nnew", "Bring back 1 object:\ntrip/day"):
        owner.sees(line)
    owner.presses("Restore")
    owner.sees("To undo it")
    assert [ask("GET", f"/undone/{name}")[2] for name in ("<i>kept", "trip/day")] == [b"good", b"good"]
    assert (ask("GET", "/undone/new")[0], owner.complaints()) == (404, [])
