"""The cluster's configuration on real processes."""

import json
import threading
import time
from collections import Counter

import pytest

from objstore.admin.node.config_lease import LEASE_S
from objstore.runtime.config.inifile import read_ini
from tests.s3.signing import Signer, sha256
from tests.support.cluster import PATIENCE_S, Cluster, objstore, until
from tests.support.peer_nodes import three_peers, wait_until_settled

pytestmark = pytest.mark.cluster

KMS = {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": "finance"}


def done(machine, command, action, *words):
    code, output, error = machine.objstore(command, action, machine.directory.root, *words)
    assert code == 0, output + error
    return output


def login(machine, user, key="k"):
    return machine.raw_request("GET", "/auth/v1.0", headers={"X-Storage-User": user, "X-Storage-Pass": key})[0]


def first_decision(request):
    """Returns the first status other than 503, also of a node that is only starting."""

    def attempt():
        try:
            status = request()
        except ConnectionError:
            return None
        return None if status == 503 else status

    return until(attempt, "the node serves", 3 * PATIENCE_S)


def s3(machine, signer, method, target, body=b"", headers=None):
    sent = {"host": "{}:{}".format(*machine.address), **(headers or {})}
    sent |= signer.header(method, target, sent, sha256(body), time.time())
    return machine.raw_request(method, target, body, {name: value for name, value in sent.items() if name != "host"})


def config_reasons(machine):
    output = objstore("status", machine.directory.root, "--json")[1]
    return [reason["text"] for reason in json.loads(output)["reasons"] if reason["what"] in ("config", "unconfirmed")]


@pytest.mark.long
def test_a_setting_changes_under_load_and_one_that_the_proxy_refuses_is_taken_back(tmp_path):
    with Cluster(tmp_path / "c", nodes=1, replicas=1) as cluster:
        cluster.wait_for_slow_nodes()
        cluster.reload()
        assert cluster.request("PUT", "/c")[0] == 201
        statuses, is_over = Counter(), threading.Event()

        def load():
            while not is_over.wait(0.02):
                statuses["begun"] += 1
                statuses[cluster.request("PUT", "/c/o", b"x")[0]] += 1

        client = threading.Thread(target=load)
        client.start()
        try:
            assert "in effect on this machine" in done(cluster, "config", "set", "max_meta_count=7")
            assert json.loads(cluster.raw_request("GET", "/info")[2])["swift"]["max_meta_count"] == 7
            before = cluster.directory.proxy_conf.read_text()
            missing = f"openid_ca_file={tmp_path}/missing.pem", "openid_issuers=https://127.0.0.1:1"
            code, _, error = objstore("config", "set", cluster.directory.root, *missing)
            assert code == 1 and "missing.pem" in error and "nothing was changed" in error
        finally:
            is_over.set()
            client.join()
        assert statuses[201] == statuses["begun"] > 0
        assert cluster.directory.proxy_conf.read_text() == before and config_reasons(cluster) == []


@pytest.mark.long
def test_a_node_that_was_down_catches_up_before_it_serves_and_a_lone_node_stops_serving(tmp_path):
    with three_peers(tmp_path) as peers:
        first, second, third = peers
        wait_until_settled(peers)
        done(second, "user", "add", "a:bob", "--key", "k")
        assert [login(machine, "a:bob") for machine in peers] == [200] * 3
        pair = json.loads(done(first, "user", "add-key", "admin:admin", "--json", "--secrets"))
        signer = Signer(pair["id"], pair["secret"])
        third.stop()
        done(first, "user", "remove", "a:bob")
        assert "in effect on n1, n2\nn3: it applies" in done(second, "config", "add-key", "finance")
        assert s3(first, signer, "PUT", "/bucket")[0] == 200
        assert s3(first, signer, "PUT", "/bucket/o", b"text", KMS)[0] == 200
        third.start_unready()
        assert first_decision(lambda: s3(third, signer, "GET", "/bucket/o")[0]) == 200
        assert login(third, "a:bob") == 401
        assert [s3(machine, signer, "GET", "/bucket/o")[2] for machine in peers] == [b"text"] * 3

        secrets = [pair["secret"], *read_ini(third.directory.etc / "keymaster.conf").pairs("keymaster").values()]
        stored = b"".join(path.read_bytes() for path in third.drive.rglob("*") if path.is_file())
        assert b".config" in stored and not [secret for secret in secrets if secret.encode() in stored]
        for method in ("GET", "PUT", "DELETE"):
            headers = {"X-Auth-Token": first.token("cluster:admin"), "X-Backend-Allow-Reserved-Names": "true"}
            assert 400 <= first.raw_request(method, "/v1/.config/%00cluster/%00configuration", b"", headers)[0] < 500

        done(first, "node", "rotate-key")
        limits = "max_file_size", "max_object_name_length", "max_container_name_length", "max_account_name_length"
        done(first, "config", "set", *(f"{name}=3" for name in limits))
        done(second, "config", "unset", *limits)

        second.configure("filter:encryption", "encrypt", "all")
        until(lambda: "all on n2" in "".join(config_reasons(first)), "another node's status names the setting")

        key = third.key()
        first.stop(), second.stop()
        until(lambda: login(third, "admin:admin", key) == 503, "the lease ends", LEASE_S + PATIENCE_S, 1)
        assert third.raw_request("GET", "/healthcheck")[0] == 200
        until(lambda: "refuses clients" in "".join(config_reasons(third)), "status explains it")
        first.start()
        assert first_decision(lambda: login(third, "admin:admin", key)) == 200
        for machine in peers:
            machine.assert_no_traceback()
            assert not [secret for secret in secrets if secret in machine.logs()]
