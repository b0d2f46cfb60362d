"""The pages about the cluster claim only what the drives and real requests confirm."""

import os
import shutil
from contextlib import ExitStack, closing

import pytest

from tests.browser.test_layout import PHONE
from tests.cluster.test_events import Site
from tests.support.cluster import Cluster, until
from tests.support.events import Webhook
from tests.support.mounts import Mount

pytestmark = pytest.mark.long
SLOT = "return document.querySelector('[aria-label=\"Drive n1/d1\"]')?.textContent"
NARROWEST = "return Math.min(...[...document.querySelectorAll('.ring dd')].map((each) => each.clientWidth))"
OVERFLOWS = (
    "return [...document.querySelectorAll('.rings .scrolled')].some((each) => each.scrollWidth > each.clientWidth)"
)


def administers(person, cluster, page):
    person.opens(cluster.console_url)
    person.logs_in("cluster:admin", cluster.key("cluster:admin"))
    person.follows(page)


def test_a_shared_disk_an_unfinished_drain_and_a_stopped_cluster_are_shown_as_such(person, tmp_path):
    with closing(Cluster(tmp_path / "c", part_power=3, has_console=True)) as cluster:
        cluster.start("--no-daemons")  # Nothing moves.
        assert [cluster.request("PUT", path, b"")[0] for path in ("/c", *(f"/c/{n}" for n in range(8)))] == [201] * 9
        administers(person, cluster, "Status")
        person.sees("share one file system or disk; their data does not survive its failure")
        assert "2 drives" not in person.page()

        assert (
            cluster.objstore("drive", "drain", cluster.directory.root, "n1", "d1", "--yes", "--reduce-tolerance")[0]
            == 0
        )
        person.fits(*PHONE)
        person.goes_to("#/cluster/rings")
        person.sees("of the data is left to move")
        assert person.runs(NARROWEST) > 150 and not person.runs(OVERFLOWS)

        person.fits(1280, 800)
        person.follows("Overview")
        until(lambda: person.runs(SLOT) == "d1draining", "the drive is not called drained")

        cluster.stop()
        person.sees("UNKNOWN")
        person.sees("The state of the nodes and drives is unknown.")
        assert "OK" not in person.page() and "free for objects" not in person.page()


def test_the_reserve_is_not_free_for_objects(person, tmp_path):
    with ExitStack() as stack:
        point = stack.enter_context(Mount(tmp_path, tmp_path / "a", "tmpfs", 256 << 20)).point
        options = {"nodes": 1, "replicas": 1, "has_console": True, "options": ["--drives", point]}
        cluster = stack.enter_context(closing(Cluster(tmp_path / "c", **options))).init()
        cluster.configure("DEFAULT", "fallocate_reserve", "20%", kind="object")
        cluster.start("--no-daemons")
        assert cluster.request("PUT", "/c")[0] == 201
        with open(point / "filler", "wb") as file:
            os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(point).free - (50 << 20))
        assert cluster.request("PUT", "/c/o", bytes(100_000))[0] == 507
        administers(person, cluster, "Overview")
        person.sees("free for objects")
        assert "\n0 bytes free for objects" in person.page()


def test_a_failing_event_target_shows_before_its_backlog_is_a_problem(person, tmp_path):
    site = Site(tmp_path, nodes=1, replicas=1, has_console=True)
    with Webhook() as hook, site.cluster as cluster:
        site.connect("box", hook.url)
        hook.status = 503
        assert site.s3.put("/box/key", b"x").status == 200
        root = cluster.directory.root
        until(lambda: "for box, which is failing" in cluster.objstore("status", root)[1], "the command says so", 120, 2)
        administers(person, cluster, "Status")
        person.sees("Deliveries to the event target box are failing (")
