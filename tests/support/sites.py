"""Two clusters that `objstore site` pairs, and the steps that their tests share."""

import json
import time
from urllib.parse import urlencode

from objstore.cli.cluster.credentials import all_users, pairs_of
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, objstore, until

PATIENCE_S = 100


def small_cluster(directory, **options):
    return Cluster(directory, **{"nodes": 1, "replicas": 1, "part_power": 4, "combines_daemons": True, **options})


def succeeds(command, action, cluster, *words):
    code, output, error = objstore(command, action, cluster.directory.root, *words)
    assert code == 0, (output, error)
    return output + error


def refused(action, cluster, *words):
    code, output, error = objstore("site", action, cluster.directory.root, *words)
    assert code == 1, (output, error)
    return error


def switch(action, cluster):
    """Runs a planned failover or failback, with more time to catch up than the default leaves a busy machine."""
    return succeeds("site", action, cluster, "--timeout", PATIENCE_S)


def token_of(cluster, *words):
    return json.loads(succeeds("site", "token", cluster, "--json", *words))["token"]


def pair(active, standby):
    succeeds("site", "join", standby, token_of(active))


def site_status(cluster):
    return json.loads(objstore("site", "status", cluster.directory.root, "--json")[1])


def eventually(condition, what, *clusters):
    try:
        return until(condition, what, PATIENCE_S, 0.3)
    except AssertionError as error:
        raise AssertionError(f"{error}: {[site_status(each) for each in clusters]}") from None


def caught_up(standby, *others):
    """Waits until the standby's recovery point has passed this moment."""
    now_s = time.time()

    def has_passed():
        status = site_status(standby)
        return status["role"] == "standby" and (status["recovery_point_s"] or 0) > now_s

    eventually(has_passed, "the standby has caught up", standby, *others)


def default_key(cluster, identity="admin:admin"):
    user = next(each for each in all_users(cluster.directory) if each.identity == identity)
    found = pairs_of(cluster.directory, user)[0]
    return found.id, found.secret


def s3(cluster, key):
    return Client(cluster.address, Signer(*key))


def iam(cluster, action, **parameters):
    """Calls the IAM API as admin:admin, and returns the text of the response."""
    body = urlencode({"Action": action, "Version": "2010-05-08", **parameters}).encode()
    form = {"Content-Type": "application/x-www-form-urlencoded"}
    status, _, text = cluster.request("POST", "", body, form, query="?iam")
    assert status == 200, text
    return text.decode()
