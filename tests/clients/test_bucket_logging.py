"""boto3 configures server access logging, and reads the logs that a graceful stop has delivered."""

import json
import re
from pathlib import Path

import pytest

from tests.clients import s3
from tests.clients.drivers import Command
from tests.clients.tools import python_with
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]
SCRIPT = str(Path(__file__).with_name("with_bucket_logging.py"))
NAME = r"\d{4}(-\d\d){5}-[0-9A-F]{16}"


def test_access_logs_are_delivered_in_the_format_of_aws(tmp_path):
    cluster = Cluster(tmp_path / "c", nodes=1, replicas=1)
    cluster.add_user("other:user", "key-of-the-other", ".admin")
    cluster.configure_cluster("objstore", "bucket_log_interval", 3600)
    with cluster:
        assert Client(cluster.address, Signer("other:user", "key-of-the-other")).put("/foreign").status == 200
        boto3 = Command(python_with("s3"), s3.environ(cluster))
        boto3.output([SCRIPT, cluster.endpoint, "write"])
        assert cluster.request("HEAD", "/data")[0] == 204
        assert cluster.stop() == 0
        cluster.configure_cluster("objstore", "bucket_log_interval", 0.1)
        cluster.start()
        logs = json.loads(boto3.output([SCRIPT, cluster.endpoint, "read"]))

        def lines(pattern):
            return [line for name, own in sorted(logs.items()) if re.fullmatch(pattern, name) for line in own]

        assert {len(line) for line in lines(".*")} == {26}
        assert "unlogged" not in str(logs) and "X-Amz-Signature=REDACTED" in str(logs)
        # The operation, the key, the status, the error, the object's size and the kind of authentication.
        assert [
            " ".join(line[at] for at in (6, 7, 9, 10, 12, 21))
            for line in lines(f"logs/data/{NAME}")
            if line[1] == "data"
        ] == [
            "REST.GET.LOGGING_STATUS - 200 - - AuthHeader",
            "REST.PUT.OBJECT a%20b 200 - 5 AuthHeader",
            "REST.GET.OBJECT a%20b 200 - 5 QueryString",
            "REST.GET.OBJECT a%20b 403 AccessDenied - AuthHeader",
            "REST.COPY.OBJECT_GET a%20b 200 - - AuthHeader",
            "REST.POST.UPLOADS parts 200 - - AuthHeader",
            "REST.PUT.PART parts 200 - 3 AuthHeader",
            "REST.POST.UPLOAD parts 200 - - AuthHeader",
            "REST.POST.MULTI_OBJECT_DELETE - 200 - - AuthHeader",
            *(f"BATCH.DELETE.OBJECT {key} 204 - - AuthHeader" for key in ("a%20b", "parts")),
            "SWIFT.HEAD.BUCKET - 204 - - -",
        ]
        own = lines(rf"loop/admin/us-east-1/loop/\d{{4}}/\d\d/\d\d/{NAME}")
        assert "REST.COPY.OBJECT" in [line[6] for line in own]

        def names():
            return cluster.request("GET", "/loop")[2].decode().split()

        # Each listing causes a log object, but the deliveries into the logged bucket cause no lines.
        until(lambda: len(names()) > 5, "the interval delivers logs too")
        assert not [name for name in names() if b".PUT.OBJECT " in cluster.request("GET", f"/loop/{name}")[2]]
        cluster.assert_no_traceback()
