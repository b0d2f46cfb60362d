"""A cluster that is configured like the recorded one, and the replay of a recorded conversation against it."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from tests.functional.pipelines import with_optional_filters
from tests.replay.cases import Case, load_folder
from tests.replay.run import run_case
from tests.replay.scope import load_scope
from tests.replay.world import TEMPAUTH_SETTINGS, Target
from tests.support.cluster import Cluster
from tests.support.quiet_daemons import quiet_daemons

CASES = load_folder(Path(__file__).parents[1] / "vectors" / "http")
_VERSION_DIFFERENCES = {
    "ov-enable": {4: "the account has no hidden container"},
    "ov-expiry": {2: "a HEAD shows X-Delete-At"},
    "ov-list-vmarker-null": {7: "is_latest does not depend on the marker"},
    "ov-restore": dict.fromkeys((3, 4, 5), "the restore adds a version"),
    "ov-symlink-get": dict.fromkeys((2, 3), "the current version is not a symlink"),
}
"""The steps in which versions differ from Swift's, as doc/s3-versions.md states. Only their status is compared."""
_GENERAL_SCOPE = load_scope()
_SCOPE = replace(
    _GENERAL_SCOPE,
    status_only={
        name: {**_GENERAL_SCOPE.status_only.get(name, {}), **_VERSION_DIFFERENCES.get(name, {})}
        for name in (*_GENERAL_SCOPE.status_only, *_VERSION_DIFFERENCES)
    },
)
# The policies of the recorded cluster. ec42 has replicas here, because the cluster has too few drives for 4+2.
_POLICIES = ("gold:3", "silver:2", "ec42:3")


def recorded_cluster(directory: Path, *, is_replicated: bool = True) -> Cluster:
    """Returns a cluster that is not started yet. Without is_replicated it has one node, which is much cheaper."""
    if is_replicated:
        cluster = Cluster(directory, policies=_POLICIES, proxy_workers=2, reads_drives=True)
    else:
        policies = [policy.partition(":")[0] + ":1" for policy in _POLICIES]
        cluster = Cluster(directory, nodes=1, replicas=1, policies=policies, reads_drives=True)
        quiet_daemons(cluster)
    cluster.configure("app:proxy-server", "account_autocreate", "true")
    cluster.configure("app:proxy-server", "allow_account_management", "true")
    with_optional_filters(cluster)
    realms = "[saio]\nkey = changeme\nkey2 = changeme\ncluster_saio_endpoint = http://127.0.0.1/v1/\n"
    (cluster.directory.etc / "container-sync-realms.conf").write_text(realms)
    cluster.configure("filter:container_sync", "current", "//saio/saio_endpoint")
    for key, value in TEMPAUTH_SETTINGS.items():
        cluster.configure("filter:tempauth", key, value)
    # No daemon ran there: what has ended is still listed.
    cluster.configure("object-expirer", "interval", 3600, kind="object")
    return cluster


@contextmanager
def running(cluster: Cluster) -> Iterator[Target]:
    """The cluster, started, as the endpoint of recorded cases."""
    with cluster:
        target = Target(*cluster.address)
        target.prepare()
        yield target


def play(case: Case, target: Target) -> None:
    """Fails where the answers differ from the recorded ones; skips what is not in scope, with the reason."""
    result = run_case(case, target, _SCOPE)
    if result.skipped:
        pytest.skip(result.skipped)
    assert result.passed, result.report()
