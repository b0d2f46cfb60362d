"""Replication between two clusters of real processes, while processes are killed and sites are lost."""

import os
import shutil
import signal
import sqlite3
import subprocess
import time
from contextlib import closing
from urllib.request import ProxyHandler, Request, build_opener

import pytest

from objstore.backend.daemon import recon
from objstore.proxy.middleware.monitoring.metrics import metrics_token
from objstore.ring.formats.ring_file import load
from objstore.runtime.config.cluster import load_cluster
from tests.support.cluster import Cluster, until
from tests.support.cluster_pair import ClusterPair, listed_keys, new_bucket
from tests.support.network_cluster import with_clock

pytestmark = [pytest.mark.cluster, pytest.mark.long]
PATIENCE_S, DAY_S = 180, 86400


def pair_of(tmp_path, nodes=1, **settings):
    source = Cluster(tmp_path / "source", nodes=nodes, replicas=nodes)
    for name, value in {"interval": 1, "takeover_time": 5, "poll_interval": 1, **settings}.items():
        source.configure("container-copier", name, value, kind="container")
    return ClusterPair(source, Cluster(tmp_path / "target", nodes=1, replicas=1))


def replicated_bucket(pair, name="box", **options):
    for cluster in (pair.source, pair.target):
        new_bucket(pair.s3(cluster), name, **options)
    pair.replicate(name, "--deletions")


def write(pair, *keys):
    for key in keys:
        until(lambda: pair.s3(pair.source).put(f"/box/{key}", b"x").status == 200, "a PUT succeeds", PATIENCE_S)  # noqa: B023


def copied_keys(pair):
    """Waits until the recovery point has passed the present, and returns the keys at the target."""
    now_s = time.time()
    until(lambda: (pair.status("box").get("recovery_point_s") or 0) > now_s, "the point advances", PATIENCE_S, 1)
    return listed_keys(pair.s3(pair.target), "box")


def test_acknowledged_changes_survive_killed_processes_and_the_loss_of_any_node(tmp_path):
    with pair_of(tmp_path, nodes=3) as pair:
        source, expected = pair.source, ["calm", "crash", "daemons"]
        replicated_bucket(pair)
        write(pair, "calm")
        assert copied_keys(pair) == ["calm"]
        for key, kill in (("crash", source.crash), ("daemons", None)):
            frozen = source.freeze_daemons()
            write(pair, key)
            if kill is not None:
                kill()
                source.start()
            for pid in frozen if kill is None else ():
                os.kill(pid, signal.SIGKILL)
        assert copied_keys(pair) == expected
        for node in source.nodes:
            with source.killed(node):
                write(pair, node)
                expected.append(node)
                assert copied_keys(pair) == sorted(expected)
        source_ids, target_ids = (
            pair.s3(each).get("/box?versions").texts("Version/VersionId") for each in (source, pair.target)
        )
        assert set(target_ids) <= set(source_ids)
        source.assert_no_traceback()


def test_a_deletion_outlasts_an_outage_that_is_longer_than_reclaim_age(tmp_path):
    pair = pair_of(tmp_path)
    for kind in ("container", "object"):
        pair.source.configure(f"{kind}-replicator", "interval", 0.5, kind=kind)

    def deleted_rows():
        found = set()
        for path in pair.source.device_path(pair.source.nodes[0]).glob("containers/*/*/*/*.db"):
            with closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True, timeout=30)) as connection:
                found |= {name for (name,) in connection.execute("SELECT name FROM object WHERE deleted")}
        return found

    def reported(key):
        return recon.read(recon.recon_file(pair.source.directory.cache("n1"), "container")).get(key)

    def restart(ahead_s):
        pair.source.stop()
        pair.source.within = tuple(with_clock(ahead_s)) if ahead_s else ()
        pair.source.start()

    with pair:
        source, s3 = pair.source, pair.s3(pair.source)
        replicated_bucket(pair, is_versioned=False)
        new_bucket(s3, "plain", is_versioned=False)
        write(pair, "deleted", "kept")
        assert copied_keys(pair) == ["deleted", "kept"]
        pair.target.stop()
        assert s3.delete("/box/deleted").status == s3.delete("/plain/control").status == 204
        until(lambda: "control" in deleted_rows(), "the pending row is merged", PATIENCE_S, 0.5)
        until(
            lambda: "1 changes pending" in source.objstore("status", source.directory.root)[1], "status", PATIENCE_S, 1
        )
        server = load(source.directory.etc / "container.ring.gz").devices[0]
        token = {"Authorization": f"Bearer {metrics_token(load_cluster(source.directory.etc).secrets)}"}
        with build_opener(ProxyHandler({})).open(
            Request(f"http://{server.ip}:{server.port}/metrics", None, token)
        ) as page:
            assert b'pending_operations{target="second"} 1' in page.read()
        # The reclaim horizon advances after two passes that are an hour apart, and databases are visited once a day.
        until(lambda: reported(recon.REPLICATED_UNTIL), "the first pass", PATIENCE_S, 0.5)
        aged_s = time.time() + 7 * DAY_S
        restart(8 * DAY_S)
        until(lambda: max(reported(recon.REPLICATED_UNTIL)["containers"]["d1"]) > aged_s, "a pass", PATIENCE_S, 0.5)
        restart(8 * DAY_S + 7200)
        until(lambda: (reported(recon.RECLAIM_HORIZON) or 0) > aged_s, "the horizon advances", PATIENCE_S, 0.5)
        restart(10 * DAY_S)
        until(lambda: "control" not in deleted_rows(), "a bucket without rules reclaims its row", PATIENCE_S, 1)
        assert "deleted" in deleted_rows()
        restart(0)
        pair.target.start()
        until(lambda: listed_keys(pair.s3(pair.target), "box") == ["kept"], "the deletion arrives", PATIENCE_S, 1)


def test_a_restored_source_deletes_nothing_and_an_empty_target_is_filled_again(tmp_path):
    with pair_of(tmp_path, compare_interval=3) as pair:
        source, target = pair.source, pair.target
        drives = [each.device_path(each.nodes[0]) for each in (source, target)]

        def restarted(cluster, action, *arguments):
            cluster.stop()
            action(*arguments)
            cluster.start()

        def back_up(drive):
            subprocess.run(["cp", "-a", drive, tmp_path / str(drives.index(drive))], check=True)

        def restore(drive):
            shutil.rmtree(drive)
            (tmp_path / str(drives.index(drive))).rename(drive)

        replicated_bucket(pair)
        restarted(target, back_up, drives[1])
        write(pair, "early")
        assert copied_keys(pair) == ["early"]
        restarted(source, back_up, drives[0])
        write(pair, "late")
        assert copied_keys(pair) == ["early", "late"]
        restarted(source, restore, drives[0])
        write(pair, "restored")
        assert copied_keys(pair) == ["early", "late", "restored"]
        for action in ("resync", "verify"):
            assert (result := pair.command(action, "box"))[0] == 0, result
        assert copied_keys(pair) == ["early", "late", "restored"]
        restarted(target, restore, drives[1])
        until(lambda: listed_keys(pair.s3(target), "box") == ["early", "restored"], "the repair", PATIENCE_S, 1)
        assert listed_keys(pair.s3(source), "box") == ["early", "restored"]
