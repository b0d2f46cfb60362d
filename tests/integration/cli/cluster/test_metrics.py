"""objstore metrics: the scrape configuration for Prometheus."""

import json
import re

import pytest

from objstore.proxy.middleware.monitoring.metrics import metrics_token
from objstore.runtime.config.cluster import load_cluster
from tests.support.cluster import objstore


@pytest.fixture
def directory(tmp_path):
    code, _, error = objstore("init", tmp_path / "c", "--nodes", 3, "--port", 18080, "--part-power", 4)
    assert code == 0, error
    return tmp_path / "c"


def jobs(*arguments):
    """Job → (its targets, its other settings)."""
    code, output, error = objstore("metrics", *arguments)
    assert (code, error) == (0, "")
    assert output.startswith("scrape_configs:\n  - job_name: ")
    found = {}
    for job in output.split("  - job_name: ")[1:]:
        name, targets, *rest = job.splitlines()
        found[name] = json.loads(re.fullmatch(r"    static_configs: \[{targets: (.*)}\]", targets)[1]), rest
    return found


def test_all_servers_of_the_rings_and_the_proxy_with_the_token(directory):
    found = jobs(directory)
    assert {name: len(targets) for name, (targets, _) in found.items()} == {
        "objstore-proxy": 1, "objstore-object": 3, "objstore-container": 3, "objstore-account": 3
    }  # fmt: skip
    token = metrics_token(load_cluster(directory / "etc").secrets)
    secret = f"    authorization: {{credentials: {token}}}"
    assert found["objstore-proxy"] == (["127.0.0.1:18080"], ["    scheme: http", secret])
    assert all(rest == [secret] for name, (_, rest) in found.items() if name != "objstore-proxy")


def test_a_machine_without_a_cluster_directory_and_proxies_elsewhere(directory):
    (directory / "etc" / "proxy-server.conf").unlink()
    proxies = ("--proxy", "10.0.0.7:80", "--proxy", "https://a.example:443", "--proxy", "[::1]:80")
    found = jobs("--conf", directory / "etc", *proxies)
    assert found["objstore-proxy"][0] == ["10.0.0.7:80", "[::1]:80"]
    assert found["objstore-proxy-tls"][0] == ["a.example:443"]
    assert found["objstore-proxy-tls"][1][0] == "    scheme: https"
    assert len(found["objstore-object"][0]) == 3


def test_what_cannot_be_read_is_said(directory, tmp_path):
    assert objstore("metrics")[0] == 2
    assert objstore("metrics", tmp_path / "nothing")[0] == 78
    (directory / "etc" / "object.ring.gz").write_text("x")
    code, output, error = objstore("metrics", directory)
    assert (code, output) == (78, "") and "object.ring.gz" in error
