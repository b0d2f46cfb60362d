"""/metrics of real processes: workers report as one server, even across restarts, and only operators have access."""

import os
import re
import signal

import pytest
from prometheus_client.parser import text_string_to_metric_families

from objstore.proxy.middleware.monitoring.metrics import metrics_token
from objstore.runtime.config.cluster import load_cluster
from tests.support.cluster import Cluster, until

pytestmark = pytest.mark.cluster
WORKERS = 3


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("metrics") / "c"
    found = Cluster(directory, nodes=1, replicas=1, proxy_workers=WORKERS).init()
    # As files that were written before there was this filter.
    conf = found.directory.proxy_conf
    conf.write_text(re.sub(r"(?<=\s)metrics\s+", "", conf.read_text(), count=1))
    assert "metrics" not in found.setting("pipeline:main", "pipeline")
    with found:
        yield found


def samples(cluster, address=None):
    """(name, labels as a set of pairs) → value, of the proxy or of the server at an address."""
    token = metrics_token(load_cluster(cluster.directory.etc).secrets)
    answer = cluster.ask("GET", "/metrics", {"Authorization": f"Bearer {token}"}, address=address)
    assert answer.status == 200, answer
    return {
        (sample.name, frozenset(sample.labels.items())): sample.value
        for family in text_string_to_metric_families(answer.body.decode())
        for sample in family.samples
    }


def sum_of(found, metric, **labels):
    return sum(value for (name, pairs), value in found.items() if name == metric and pairs >= {*labels.items()})


def listings(cluster):
    return sum_of(samples(cluster), "objstore_http_requests_total", api="swift", method="GET", status="204")


@pytest.mark.long
def test_counters_go_on_when_workers_die_and_when_all_are_replaced(cluster):
    def ask(times):
        for _ in range(times):
            assert cluster.request("GET")[0] == 204

    def counted(times):
        """A worker counts a request when its answer is out."""
        until(lambda: listings(cluster) >= before + times, f"{times} requests are counted")
        assert listings(cluster) == before + times

    before = listings(cluster)
    ask(20)
    counted(20)
    for pid in cluster.pids(role="proxy-server"):
        os.kill(pid, signal.SIGKILL)
        until(lambda pid=pid: pid not in cluster.pids(role="proxy-server"), "it is gone")
        cluster.wait_ready()
        counted(20)
    ask(5)
    cluster.reload()
    counted(25)
    ask(5)
    counted(30)
    until(lambda: sum_of(samples(cluster), "objstore_workers") == WORKERS, "all workers are seen")


def test_each_api_is_told_apart(cluster):
    requests = {
        "s3": cluster.ask("GET", "/bucket", {"Authorization": "AWS nobody:x"}).status,
        "other": cluster.ask("GET", "/info").status,
    }
    for api, status in requests.items():
        until(
            lambda api=api, status=status: sum_of(
                samples(cluster), "objstore_http_requests_total", api=api, status=str(status)
            ),
            f"a request of {api} is counted",
        )


def test_scrapes_are_not_counted_as_requests(cluster):
    """The other tests of this file contribute fewer than ten requests to this count."""
    counts = [sum_of(samples(cluster), "objstore_http_requests_total", api="other", status="200") for _ in range(60)]
    assert counts[-1] < 10


@pytest.mark.parametrize(("group", "status"), [(".reseller_admin", 200), (".admin", 401)])
def test_of_users_only_reseller_administrators_are_answered(cluster, group, status):
    user = f"ops{status}:ops"
    cluster.add_user(user, "secret", group)
    credentials = {"X-Auth-User": user, "X-Auth-Key": "secret"}
    token = until(lambda: cluster.ask("GET", "/auth/v1.0", credentials).header("x-auth-token"), "the user is known")

    def is_known_to_all():
        """A connection may reach any worker, and a worker that does not know the user yet would refuse it."""
        account = f"/v1/AUTH_ops{status}"
        return all(cluster.ask("GET", account, {"X-Auth-Token": token}).status in (200, 204) for _ in range(20))

    until(is_known_to_all, "every worker knows the user")
    assert cluster.ask("GET", "/metrics", {"X-Auth-Token": token}).status == status


def test_strangers_learn_nothing_from_this_machine_either(cluster):
    answer = cluster.ask("GET", "/metrics")
    assert answer.status == 401 and b"objstore_" not in answer.body


@pytest.mark.long
@pytest.mark.parametrize("kind", ["object", "container", "account"])
def test_a_storage_server_tells_of_its_node_and_its_daemons(cluster, kind):
    (address,) = {process.ports for process in cluster.processes() if process.role == kind}
    assert cluster.request("PUT", "/c")[0] in (201, 202) and cluster.request("PUT", "/c/o", b"x")[0] == 201

    def has_replicated():
        found = samples(cluster, ("127.0.0.1", address[0]))
        started = sum_of(found, "objstore_daemon_pass_start_timestamp_seconds", daemon=f"{kind}-replicator")
        return found if started and sum_of(found, "objstore_replication_timestamp_seconds", kind=kind) else None

    found = until(has_replicated, "a pass of the replicator is seen")
    assert sum_of(found, "objstore_http_requests_total", api="cluster", method="PUT") >= 1
    assert sum_of(found, "objstore_drive_mounted") == 1
    assert sum_of(found, "objstore_ring_version", ring=kind) >= 1
