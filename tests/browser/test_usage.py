"""The usage of buckets and users in the console, and their limits."""

import pytest

from tests.support.cluster import Cluster, objstore, until


@pytest.mark.long
def test_usage_is_shown_and_a_limit_is_set_and_removed(person, tmp_path):
    with Cluster(tmp_path / "c", nodes=1, replicas=1, has_console=True) as cluster:
        root = cluster.directory.root
        assert cluster.request("PUT", "/<b>photos")[0] == cluster.request("PUT", "/<b>photos/o", bytes(3072))[0] == 201
        until(lambda: "3 KiB" in objstore("usage", root)[1], "the upload is counted")
        person.opens(cluster.console_url)
        person.logs_in("cluster:admin", cluster.key("cluster:admin"))
        person.follows("Usage")
        person.sees("admin/<b>photos")
        person.sees("3.0 KiB")
        person.presses("New limit")
        person.types("Name", "nobody")
        person.types("Requests per second", "25")
        person.presses("Apply")
        person.sees("expected ACCOUNT:USER")
        person.types("Name", "admin:backup")
        person.types("Bandwidth (MiB/s)", "2")
        person.sees(f"objstore limit set --cluster {root} --user admin:backup --requests 25 --bandwidth 2097152")
        person.presses("Apply")
        person.sees("2.0 MiB/s")
        assert "admin:backup  25 requests/s  2 MiB/s" in objstore("limit", "list", root)[1]
        person.presses("Change the limit of admin:backup")
        person.types("Requests per second", "0")
        person.types("Bandwidth (MiB/s)", "0")
        person.presses("Apply")
        person.sees_no("admin:backup")
        person.presses("New limit")
        person.chooses_option("Applies to", "Bucket")
        person.types("Name", "admin/<b>photos")
        person.types("Requests per second", "7")
        person.presses("Apply")
        person.sees("7/s")
        person.sees_no("Applies to")
        assert "AUTH_" not in person.page()
