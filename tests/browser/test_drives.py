"""Adding and draining drives in the console: the plan is shown first, and progress until the drive is empty."""

import pytest

from objstore.ring.formats.ring_file import load
from tests.browser.conftest import restless_cluster
from tests.support.cluster import until


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """One whose rings change: the others keep theirs."""
    with restless_cluster(tmp_path_factory.mktemp("drives") / "c", nodes=1, replicas=1) as found:
        yield found


@pytest.mark.long
def test_a_drive_is_added_and_another_drained_until_it_is_empty(operator, cluster):
    where = cluster.directory.root
    cluster.request("PUT", "/c")
    for number in range(12):
        cluster.request("PUT", f"/c/{number}", b"x")
    operator.presses("Add a drive to n1")
    operator.types("New drive", "d2")
    operator.presses("Show the plan")
    operator.sees("Add this drive?")
    operator.sees("n1/d2")
    operator.sees(f"objstore drive add --cluster {where} n1 d2")
    assert not (where / "nodes" / "n1" / "d2").exists()
    operator.presses("Add")
    operator.presses("Drive n1/d2")
    operator.presses("Close")
    operator.presses("Drive n1/d1")
    operator.presses("Drain")
    operator.sees(f"objstore drive drain --cluster {where} n1 d1")
    operator.presses("Drain")
    operator.sees("left to move")
    operator.sees("Drained: empty")
    assert all(cluster.request("GET", f"/c/{number}")[2] == b"x" for number in range(12))
    operator.presses("Drive n1/d1")
    operator.presses("Remove")
    operator.presses("Show the plan")
    operator.presses("Remove")
    until(lambda: "d1" not in operator.page(), "the drive is gone")
    log = cluster.directory.log_file("changes", "-").read_text()
    changes = [f'author="cluster:admin" did="drive {words}"' for words in ("add n1 d2", "drain n1 d1", "remove n1 d1")]
    assert all(change in log for change in changes)
    assert operator.complaints() == []


@pytest.mark.long
def test_what_cannot_be_done_is_said_before_anything_is(operator, cluster):
    # The other test replaces the only drive, and may not have run.
    (drive,) = filter(None, load(cluster.directory.etc / "object.ring.gz").devices)
    operator.presses(f"Drive n1/{drive.device}")
    operator.presses("Drain")
    operator.sees("The change was refused")
