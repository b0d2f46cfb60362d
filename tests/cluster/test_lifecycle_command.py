"""`objstore bucket lifecycle` against a real cluster."""

import json

import pytest

from tests.cluster.test_lifecycle import KEY, VERSIONING
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, objstore

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_rules_are_previewed_set_shown_and_removed(tmp_path):
    cluster = Cluster(tmp_path / "cluster", nodes=1, replicas=1)
    cluster.add_user("ann:user", KEY, ".admin")
    cluster.configure("filter:s3api", "max_bucket_listing", 2)

    def command(action, options=""):
        login = {"ST_AUTH": cluster.auth_url, "ST_USER": "ann:user", "ST_KEY": KEY}
        return objstore("bucket", "lifecycle", action, "logs", *options.split(), environ=login)

    def due(action, options):
        code, output, errors = command(action, f"{options} --json")
        assert code == 0, errors
        return [(row["action"], row["key"]) for row in map(json.loads, output.splitlines())]

    with cluster:
        s3 = Client(cluster.address, Signer("ann:user", KEY))
        s3.put("/logs")
        s3.put("/logs/a%20%C3%A9%2B", b"x", {"x-amz-tagging": "k=v"})
        s3.put("/logs?versioning", VERSIONING)
        for _ in range(4):
            s3.put("/logs/b", b"x")
        s3.ask("POST", "/logs/c?uploads")
        assert due("set", "--expire-days 3 --dry-run") == []
        assert due("set", "--expire-days 3 --tag k=v --dry-run --in-days 5") == [("expire", "a é+")]
        assert command("show")[1] == "the bucket logs has no lifecycle rules\n"
        command("set", "--id old --noncurrent-days 1 --keep-versions 1 --abort-days 1")
        shown = command("set", "--id app --prefix app/ --expire-days 30")[1]
        assert shown.endswith("app: prefix 'app/': expire after 30 days\n")
        assert due("preview", "--in-days 3") == [("remove version", "b")] * 2 + [("abort upload", "c")]
        assert command("set", "--expire-days 0")[::2] == (2, "objstore: Days must be from 1 to 2147483647, not 0.\n")
        assert (command("remove", "--id other")[0], command("remove", "--id old")[0]) == (1, 0)
        assert s3.get("/logs?lifecycle").texts("Rule/ID") == ["app"]
        command("remove", "--all")
        assert s3.get("/logs?lifecycle").status == 404
