"""The alert rules in etc/prometheus, checked by promtool, and a real Prometheus that scrapes a real cluster."""

import json
import re
import subprocess
import urllib.error
import urllib.request
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlencode

import pytest

from tests.clients.tools import prometheus
from tests.support.cluster import Cluster, objstore, until
from tests.support.ports import PortBlock

ROOT = Path(__file__).parents[2]
RULES = ROOT / "etc" / "prometheus" / "objstore.rules.yml"
DASHBOARD = ROOT / "etc" / "grafana" / "objstore.json"
ALERTS = re.findall(r"- alert: (\w+)", RULES.read_text())
DAY = 1440
SERVER = 'instance="10.0.0.1:6200", job="objstore-object"'
PROXY = 'server="proxy", api="s3", method="GET"'

# A healthy cluster, by series; the values are promtool's: start+step x count, one a minute.
HEALTHY = {
    f"up{{{SERVER}}}": "1x9000",
    f'objstore_http_requests_total{{{PROXY}, status="200"}}': "0+600x9000",
    f'objstore_http_requests_total{{{PROXY}, status="503"}}': "0x9000",
    f'objstore_http_first_byte_seconds_bucket{{{PROXY}, le="0.01"}}': "0+600x9000",
    f'objstore_http_first_byte_seconds_bucket{{{PROXY}, le="5.0"}}': "0+600x9000",
    f'objstore_http_first_byte_seconds_bucket{{{PROXY}, le="+Inf"}}': "0+600x9000",
    f'objstore_drive_mounted{{{SERVER}, device="sdb1"}}': "1x9000",
    f'objstore_drive_errors{{{SERVER}, device="sdb1"}}': "0x9000",
    f'objstore_drive_size_bytes{{{SERVER}, device="sdb1"}}': "1000x9000",
    f'objstore_drive_available_bytes{{{SERVER}, device="sdb1"}}': "500x9000",
    f"objstore_node_seen_timestamp_seconds{{{SERVER}}}": "0+60x9000",
    f'objstore_replication_timestamp_seconds{{{SERVER}, kind="object"}}': "0+60x9000",
    f'objstore_policy_tolerated_failures{{{SERVER}, policy="cold", of="writes"}}': "1x9000",
    f'objstore_erasure_spare_fragments{{{SERVER}, policy="cold"}}': "2x9000",
    f"objstore_async_pendings{{{SERVER}}}": "5x9000",
    f"objstore_async_pending_oldest_timestamp_seconds{{{SERVER}}}": "0+60x9000",
    f'objstore_event_backlog_age_seconds{{{SERVER}, target="hook"}}': "1x9000",
    f'objstore_bucket_replication_behind_seconds{{{SERVER}, target="t"}}': "1x9000",
    f'objstore_bucket_replication_failed_operations{{{SERVER}, target="t"}}': "0x9000",
    f'objstore_damaged_items{{{SERVER}, device="sdb1"}}': "0x9000",
    f'objstore_quarantined_items{{{SERVER}, kind="object"}}': "3x9000",
    f'objstore_verification_remaining_seconds{{{SERVER}, device="sdb1", kind="object"}}': "2592000-60x9000",
    f'objstore_daemon_pass_failures{{{SERVER}, daemon="object-updater"}}': "0x9000",
    f'objstore_ring_version{{{SERVER}, ring="object"}}': "7x9000",
    'objstore_ring_version{instance="10.0.0.2:6200", job="objstore-object", ring="object"}': "7x9000",
    'objstore_certificate_expiry_timestamp_seconds{instance="10.0.0.1:8080", job="objstore-proxy-tls"}': "8640000x9000",
}
# What is wrong then: (metric, part of its labels, values, minutes until it is seen).
FAULTS = {
    "ObjstoreServerDown": ("up", "", "0x9000", 10),
    "ObjstoreErrors": ("objstore_http_requests_total", "503", "0+60x9000", 30),
    "ObjstoreSlow": ("objstore_http_first_byte_seconds_bucket", "0.01", "0x9000", 30),
    "ObjstoreDriveMissing": ("objstore_drive_mounted", "", "0x9000", 10),
    "ObjstoreWritesFail": ("objstore_policy_tolerated_failures", "", "-1x9000", 10),
    "ObjstoreNoSpareFragments": ("objstore_erasure_spare_fragments", "", "0x9000", 10),
    "ObjstoreDriveStalls": ("objstore_node_seen_timestamp_seconds", "", "0x9000", 20),
    "ObjstoreDriveErrors": ("objstore_drive_errors", "", "2x9000", 10),
    "ObjstoreDriveNearlyFull": ("objstore_drive_available_bytes", "", "50x9000", 30),
    "ObjstoreDriveFull": ("objstore_drive_available_bytes", "", "5x9000", 30),
    "ObjstoreReplicationLate": ("objstore_replication_timestamp_seconds", "", "0x9000", 2 * DAY),
    "ObjstoreReplicationStandsStill": ("objstore_replication_timestamp_seconds", "", "0x9000", 6 * DAY),
    "ObjstoreRowsWait": ("objstore_async_pending_oldest_timestamp_seconds", "", "0x9000", 90),
    "ObjstoreEventsWait": ("objstore_event_backlog_age_seconds", "", "0+60x9000", 60),
    "ObjstoreBucketReplicationLags": ("objstore_bucket_replication_behind_seconds", "", "0+60x9000", 60),
    "ObjstoreVerificationOverdue": ("objstore_verification_remaining_seconds", "", "600-60x9000", 140),
    "ObjstoreDamageNotRepaired": ("objstore_damaged_items", "", "1x9000", 70),
    "ObjstoreQuarantine": ("objstore_quarantined_items", "", "3x60 4x8900", 120),
    "ObjstoreDaemonFails": ("objstore_daemon_pass_failures", "", "1x9000", 400),
    "ObjstoreRingsDiffer": ("objstore_ring_version", "10.0.0.2", "8x9000", 30),
    "ObjstoreCertificateEnds": ("objstore_certificate_expiry_timestamp_seconds", "", "864000x9000", 10),
}
ALSO = {"ObjstoreReplicationStandsStill": {"ObjstoreReplicationLate"}}


@pytest.fixture(scope="module")
def promtool():
    return prometheus()[1]


def fires(promtool, directory, series, minutes, expected):
    """Whether exactly these alerts fire after so long."""
    test = {
        "rule_files": [str(RULES)],
        "evaluation_interval": "5m",
        "tests": [
            {
                "interval": "1m",
                "input_series": [{"series": name, "values": values} for name, values in series.items()],
                "promql_expr_test": [
                    {
                        "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
                        "eval_time": f"{minutes}m",
                        "exp_samples": [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in sorted(expected)],
                    }
                ],
            }
        ],
    }
    file = directory / "test.yml"
    file.write_text(json.dumps(test))
    done = subprocess.run([promtool, "test", "rules", file], capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.long_except("30")
@pytest.mark.parametrize("minutes", [30, 6 * DAY])
def test_no_alert_in_a_healthy_cluster(promtool, tmp_path, minutes):
    fires(promtool, tmp_path, HEALTHY, minutes, ())


@pytest.mark.sampled
@pytest.mark.parametrize("alert", ALERTS)
def test_an_alert_fires_for_its_fault_alone(promtool, tmp_path, alert):
    metric, labels, values, minutes = FAULTS[alert]
    series = {
        name: values if name.startswith(f"{metric}{{") and labels in name else healthy
        for name, healthy in HEALTHY.items()
    }
    assert series != HEALTHY
    fires(promtool, tmp_path, series, minutes, {alert, *ALSO.get(alert, ())})


class Server:
    """A Prometheus on loopback. ask(what, …): what its API answers."""

    def __init__(self, port):
        self._url = f"http://127.0.0.1:{port}/api/v1"

    def ask(self, what, **query):
        with urllib.request.urlopen(f"{self._url}/{what}?{urlencode(query)}", timeout=30) as answer:
            found = json.load(answer)
        assert found["status"] == "success", found
        return found["data"]

    def is_there(self):
        try:
            return self.ask("status/buildinfo")
        except urllib.error.HTTPError as error:
            error.close()
            return None
        except OSError:
            return None


@contextmanager
def running(directory, configuration):
    ports = PortBlock()
    (directory / "prometheus.yml").write_text(configuration)
    command = [
        prometheus()[0],
        f"--config.file={directory}/prometheus.yml",
        f"--storage.tsdb.path={directory}/data",
        f"--web.listen-address=127.0.0.1:{ports.first}",
    ]
    with open(directory / "log", "wb") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log)
    try:
        server = Server(ports.first)
        until(server.is_there, "Prometheus answers")
        yield server
    finally:
        process.terminate()
        process.wait(30)
        ports.release()


@pytest.mark.long
@pytest.mark.cluster
def test_a_real_prometheus_scrapes_a_real_cluster(cluster, tmp_path):
    assert cluster.request("PUT", "/scraped")[0] in (201, 202)
    code, scrapes, error = objstore("metrics", cluster.directory.root)
    assert code == 0, error
    options = f"global: {{scrape_interval: 1s, evaluation_interval: 1s}}\nrule_files: [{RULES}]\n"
    with running(tmp_path, options + scrapes) as server:

        def all_are_up():
            targets = server.ask("targets")["activeTargets"]
            return [target["health"] for target in targets] == ["up"] * (1 + 3 * len(cluster.nodes))

        until(all_are_up, "every server was scraped")
        query = 'sum(objstore_http_requests_total{server="proxy", method="PUT"})'
        assert float(server.ask("query", query=query)["result"][0]["value"][1]) >= 1
        for panel in json.loads(DASHBOARD.read_text())["panels"]:
            for target in panel.get("targets", ()):
                server.ask("query", query=target["expr"].replace("$__rate_interval", "1m"))
        rules = until(
            lambda: [
                rule for group in server.ask("rules")["groups"] for rule in group["rules"] if rule["evaluationTime"]
            ],
            "the rules were evaluated",
        )
        assert not [rule for rule in rules if rule["health"] == "err"]


@pytest.mark.long
@pytest.mark.cluster
def test_a_real_prometheus_trusts_a_self_signed_certificate(tmp_path):
    cluster = Cluster(tmp_path / "B\xfcro #1, it's", nodes=1, replicas=1)
    try:
        cluster.start("--tls-self-signed")
        code, scrapes, error = objstore("metrics", cluster.directory.root)
        assert code == 0 and "tls/ca.crt" in scrapes, error
        with running(tmp_path, "global: {scrape_interval: 1s}\n" + scrapes) as server:
            until(lambda: server.ask("query", query='up{job="objstore-proxy-tls"} == 1')["result"], "a scrape over TLS")
    finally:
        cluster.close()
