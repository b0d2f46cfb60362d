"""The container-lifecycle daemon on a machine whose clock is ahead of those of the container servers."""

import time
from collections import Counter

import pytest

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.jobs.lifecycle.daemon import factory
from objstore.jobs.lifecycle.settings import ContainerLifecycleSettings
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.devices import Devices
from tests.support.clock import SimClock
from tests.support.lifecycle import DAY_S, LifecycleWorld, expire, expire_on, prefix, rule
from tests.support.s3_uploads import ACCOUNT
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(params=["strong", pytest.param("available", marks=pytest.mark.long)])
def world(request, tmp_path):
    with StorageNodes(tmp_path, nodes=1, consistency=request.param) as nodes:
        yield LifecycleWorld(nodes)


def run_ahead(world, days):
    """Runs one pass of a daemon from the real factory, and returns its counters."""
    nodes, bare = world.nodes, world.nodes.proxy().app
    daemon = factory(
        DaemonContext(
            "container-lifecycle",
            ContainerLifecycleSettings.from_pairs({})[0],
            load_cluster(nodes.directory),
            Devices(nodes.device_root(0), mount_check=False),
            ("127.0.0.1", nodes.port(0, "container")),
            SimClock(time.time() + days * DAY_S),
            lambda section: {},
            lambda path, filters=(), **_: world.pipeline.app if filters else bare.at_the_edge(bare),
        )
    )
    return sum((Counter(daemon.run(job)) for job in daemon.jobs(EVERYTHING)), Counter())


def test_nothing_expires_early_and_no_tombstone_is_dated_in_the_future(world):
    bucket = world.bucket(rule(expire(1), prefix("young")), rule(expire_on("2020-01-01"), prefix("due")))
    for key in ("young", "due"):
        world.put(bucket, key)
    assert run_ahead(world, days=400) == {"buckets": 1, "scanned": 2, "expired": 1}
    assert world.keys(bucket) == ["young"]
    world.put(bucket, "due", b"again")
    stored = world.s3.swift.get(f"{ACCOUNT}/{bucket}/due")
    assert stored.body == b"again" and float(stored.headers["x-timestamp"]) < time.time() + DAY_S
