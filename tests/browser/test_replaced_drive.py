"""Replacing a drive in the console, with progress shown until the new drive has all the data."""

import re

import pytest

from tests.browser.conftest import restless_cluster
from tests.support.cluster import until
from tests.support.drive_objects import DriveObjects


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Of two copies one can go: of a single one the drive would have to be drained."""
    with restless_cluster(tmp_path_factory.mktemp("replaced") / "c", nodes=2, replicas=2) as found:
        yield found


def partitions(page, drive):
    """How many a drive has, as the page says; None: it has no such drive."""
    found = re.search(rf"^{drive}\b(?:.*\n){{1,6}}?\d+ partitions? assigned, (\d+) with data", page, re.MULTILINE)
    return found and int(found[1])


@pytest.mark.long
def test_a_drive_is_replaced_and_the_new_one_filled(operator, cluster):
    where = cluster.directory.root
    cluster.request("PUT", "/c")
    for number in range(12):
        cluster.request("PUT", f"/c/{number}", b"x")
    operator.presses("Drive n1/d1")
    operator.presses("Replace")
    operator.types("New drive", "d2")
    operator.presses("Show the plan")
    operator.sees("Replace this drive?")
    operator.sees(f"objstore drive replace --cluster {where} n1 d1 d2")
    operator.presses("Replace")
    until(lambda: partitions(operator.page(), "d2") is not None, "the new drive is there")
    # The other node's d1 has a copy of everything.
    until(lambda: partitions(operator.page(), "d2") == partitions(operator.page(), "d1") > 0, "it has everything")
    until(lambda: len(DriveObjects(where / "nodes" / "n1" / "d2").bodies()) == 12, "all objects are there")
    assert (
        'author="cluster:admin" did="drive replace n1 d1 d2"' in cluster.directory.log_file("changes", "-").read_text()
    )
    assert operator.complaints() == []
