"""Deleted data does not return when a month passes before a node learns of the deletion, and the deletions are
reclaimed afterwards (doc/decisions/0048-reclaim-horizon.md)."""

from contextlib import closing

import pytest

from tests.support.healing import OneDirectory, Scene, prepared
from tests.support.network_cluster import with_clock
from tests.support.packed import LARGE
from tests.support.rounds import Part, Rounds

pytestmark = [pytest.mark.cluster, pytest.mark.long]

HOUR_S = 3600
MONTH_S = 30 * 24 * HOUR_S
REPAIRING = ("object-replicator", "object-reconstructor", "container-replicator", "account-replicator")
AWAY = "n2"
NAMES = [f"o{number}" for number in range(16)]


class LaterSite(OneDirectory):
    """A site whose daemons run a month later, and `step_s` later each time that they start."""

    ahead_s, step_s = MONTH_S, 2 * HOUR_S

    def rounds(self, nodes=()):
        self.ahead_s += self.step_s
        return Rounds([Part(self.cluster.directory.root, tuple(nodes), tuple(with_clock(self.ahead_s)))])


@pytest.mark.parametrize("options", [{}, {"nodes": 5, "policies": ("cold:2+2",)}], ids=["replicas", "2+2"])
def test_deletions_wait_for_a_node_that_is_away_for_a_month(tmp_path, options):
    with closing(prepared(tmp_path / "c", **options)) as cluster:
        cluster.wait_for_slow_nodes()
        for kind in ("account", "container", "object"):
            cluster.configure(f"{kind}-replicator", "conn_timeout", 10, kind=kind)
        cluster.start("--no-daemons")
        scene = Scene(OneDirectory(cluster))
        ledger = scene.ledger
        ledger.container("c", {"X-Container-Meta-Colour": "blue"})
        for name in NAMES:
            ledger.container(f"gone-{name}")
            ledger.put("c", name, b"first")
        scene.round(daemons=("container-updater",))
        with cluster.killed("n1"):  # The node that will be away becomes a handoff for some objects.
            for number, name in enumerate(NAMES):
                ledger.put("c", name, (b"small", 2 * LARGE)[number % 2])
        others = [node for node in cluster.nodes if node != AWAY]
        cluster.kill_node(AWAY)
        for name in NAMES:
            ledger.delete("c", name)
            assert cluster.request("DELETE", f"/gone-{name}")[0] == 204
            del ledger.expected[f"gone-{name}"]
        assert cluster.request("POST", "/c", headers={"X-Remove-Container-Meta-Colour": "x"})[0] == 204
        scene.round(others, ("object-updater", "container-updater"))
        cluster.stop()

        cluster.within = tuple(with_clock(MONTH_S + 30 * HOUR_S))
        cluster._tokens.clear()
        cluster.start("--no-daemons")
        scene.site = LaterSite(cluster)
        with cluster.killed(AWAY):
            for _ in range(2):
                scene.round(others, REPAIRING)
        # Its servers are back, but its daemons have not yet delivered what it holds as a handoff.
        for _ in range(2):
            scene.round(others, REPAIRING)
        scene.round([AWAY], REPAIRING)
        assert {cluster.request("GET", f"/c/{name}", headers={"X-Newest": "yes"})[0] for name in NAMES} == {404}
        assert {cluster.request("HEAD", f"/gone-{name}", headers={"X-Newest": "yes"})[0] for name in NAMES} == {404}
        scene.site.step_s = 0
        scene.heal()
        assert "x-container-meta-colour" not in cluster.request("HEAD", "/c", headers={"X-Newest": "yes"})[1]

        rows, disks = 0, scene.site.disks()
        scene.site.step_s = 2 * HOUR_S
        for _ in range(8):
            for cache in cluster.directory.root.glob("cache/*/*.agreements"):  # These expire by the monotonic clock.
                cache.unlink()
            reports = scene.round(daemons=REPAIRING)
            rows += sum(each["container-replicator"].counts.get("rows_reclaimed", 0) for each in reports.values())
            left = [each for each in disks.objects() if each.names], len(disks.databases("container"))
            if left == ([], 1):
                break
        assert (left, rows >= len(NAMES)) == (([], 1), True)
