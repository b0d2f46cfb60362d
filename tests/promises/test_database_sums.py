"""Release 0.5 knows nothing of the sums in a database (objstore/db/sums.py), and keeps them right all the same."""

from contextlib import closing

import pytest

from objstore.db import sums
from objstore.db.maintenance.audit import audit_in_place
from objstore.db.sql import Connection
from tests.promises.test_checksums_format import audit, fill
from tests.promises.test_stored_format import cluster_of, quarantined, restart_with
from tests.promises.test_upgrade import installed
from tests.support.cluster import TODAY

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def stat_sums(paths):
    found = []
    for path in paths:
        with closing(Connection(path, timeout_s=60)) as connection:
            found.append(sums.exist(connection) and sums.stat_sums(connection, path.parts[-5])[0])
    return found


def test_the_earlier_release_keeps_the_sums(tmp_path):
    earlier = installed("0.5", tmp_path)
    with cluster_of(earlier, tmp_path / "c") as cluster:
        restart_with(cluster, TODAY)
        account, _ = fill(cluster)
        assert [cluster.request("PUT", path, b"")[0] for path in ("/own", "/own/key")] == [201, 201]
        paths = sorted(cluster.directory.nodes.glob("*/*/[ac]*s/*/*/*/*.db"))
        audit(cluster)
        before = stat_sums(paths)
        assert all(before)

        restart_with(cluster, earlier)
        account.continue_work()
        assert cluster.request("POST", "", headers={"X-Account-Meta-Written-By": "0.5"})[0] == 204
        assert [cluster.request("DELETE", path)[0] for path in ("/own/key", "/own")] == [204, 204]
        audit(cluster, earlier[0].parents[1] / ".venv/bin")
        cluster.assert_no_traceback()
        cluster.stop()
        assert not quarantined(cluster)
        assert sum(map(str.__ne__, stat_sums(paths), before)) >= 2
        assert {audit_in_place(str(path), path.parts[-5]).problem for path in paths} == {""}
