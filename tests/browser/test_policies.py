"""The console offers the storage policies for a new bucket, and shows what each of them tolerates."""

import json
from urllib.request import Request, urlopen

import pytest

from tests.support.cluster import Cluster, until
from tests.support.disks import own_disks

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    found = Cluster(tmp_path_factory.mktemp("policies") / "c", policies=("gold:3", "cold:2+2"), has_console=True)
    with own_disks(found), found:
        yield found


def test_a_bucket_is_created_in_the_chosen_policy(owner, ask):
    owner.presses("New bucket")
    owner.types("Name", "backups")
    owner.sees("Storage policy")
    owner.chooses_option("Storage policy", "cold")
    owner.sees("objstore bucket create backups --policy cold")
    owner.presses("Create")
    until(lambda: ask("HEAD", "/backups")[1].get("x-storage-policy") == "cold", "the bucket has the policy")
    assert owner.complaints() == []


def test_the_status_page_follows_the_failures(operator, cluster):
    def cells():
        return operator.runs(
            "return [...document.querySelectorAll('tbody tr:last-child td')].map((td) => td.textContent)"
        )

    until(lambda: cells() == ["2 drives or 2 nodes", "2 drives or 2 nodes", "1 drive or 1 node"], "full tolerance")
    operator.sees("Machines: 1; its loss is not survived; add ")
    operator.fits(360, 500)
    assert operator.runs("const box = document.querySelector('table').getBoundingClientRect(); return box.right <= 360")
    operator.fits(1280, 800)
    with cluster.killed("n2"):
        operator.reloads()
        until(lambda: cells() == ["1 drive or 1 node", "1 drive or 1 node", "none"], "one failure fewer")


def test_the_status_page_warns_of_figures_that_may_be_too_high(operator, cluster):
    unreadable = cluster.directory.etc / "object-9.ring.gz"
    unreadable.mkdir()
    try:
        operator.reloads()
        operator.sees("These figures may be too high")
    finally:
        unreadable.rmdir()


def test_a_bucket_shows_its_policy_and_its_move(owner, ask, cluster, user):
    ask("PUT", "/films")
    ask("PUT", "/films/one", bytes(2048))
    owner.reloads()
    owner.sees("Stored in gold")
    path = f"/v1/AUTH_{user.partition(':')[0]}/films?bucket-move=cold"
    frozen = cluster.freeze_daemons()
    try:
        assert cluster.raw_request("POST", path, headers={"X-Auth-Token": cluster.token("cluster:admin")})[0] == 202
        owner.reloads()
        owner.sees("Moving to cold")
        owner.follows("films")
        owner.sees("moving from the storage policy gold to cold, with 1 object and 2.0 KiB left")
    finally:
        cluster.thaw(frozen)
    assert owner.complaints() == []


def test_the_overview_shows_the_usable_capacity_of_each_policy(operator, cluster):
    headers = {"X-Auth-Token": cluster.token("cluster:admin")}
    with urlopen(Request(f"{cluster.console_url}/api/v1/cluster", headers=headers)) as response:
        report = json.load(response)
    shares = {each["policy"]: each["size_bytes"] / report["totals"]["size_bytes"] for each in report["capacity"]}
    assert shares == pytest.approx({"gold": 1 / 3, "cold": 1 / 2}, rel=0.03)
    operator.follows("Overview")
    for text in ("free for objects", "in gold, with 3 replicas", "in cold, with erasure coding 2+2"):
        operator.sees(text)
