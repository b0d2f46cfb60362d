"""Release 0.5 can take a cluster back before format 6 is confirmed, and again after it has been lowered."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from objstore.admin.reports.stored_totals import local_drives
from objstore.config.cluster import load_cluster
from objstore.core.imported_ids import GIVEN_ID
from objstore.db import second_copy
from objstore.db.pending import journal
from objstore.runtime.disk import sql_header
from objstore.runtime.disk.sql_header import PageFormat
from tests.promises import answers, features
from tests.promises.test_stored_format import HINT, cluster_of, quarantined, restart_with
from tests.promises.test_upgrade import all_agree, installed
from tests.support.cluster import PATIENCE_S, TODAY, Cluster, objstore, until
from tests.support.machines import Machines

pytestmark = [pytest.mark.cluster, pytest.mark.long]
FINISHED = "no drive has data of format 6 any more"


@pytest.fixture(scope="module")
def earlier(tmp_path_factory):
    return installed("0.5", tmp_path_factory.mktemp("release"))


def set_format(cluster, number):
    return objstore("config", "set", cluster.directory.root, f"stored_format={number}")


def on_drives(cluster, pattern):
    return [path for drive in local_drives(cluster.directory, "container") for path in drive.glob(pattern)]


def page_formats(cluster):
    paths = on_drives(cluster, "accounts/*/*/*/*.db") + on_drives(cluster, "containers/*/*/*/*.db")
    return {sql_header.parse(path.read_bytes()).page_format for path in paths}


def traces_of_format_6(cluster):
    folders = on_drives(cluster, second_copy.DIRECTORY) + on_drives(cluster, journal.DIRECTORY)
    return [*page_formats(cluster) & {PageFormat.CHECKSUMS}, *folders]


def audit(cluster, programs=Path(sys.executable).parent, node="n1"):
    """Runs one pass of both auditors of databases."""
    for kind in ("account", "container"):
        words = programs / f"objstore-{kind}-auditor", cluster.directory.server_conf(node, kind), "--once"
        result = subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_S)
        assert result.returncode == 0, result.stderr


def fill(cluster):
    account = features.Features(cluster)
    account.fill_0_3()
    return account, answers.settled(cluster, lambda _: account.questions())


def test_an_unconfirmed_cluster_can_be_rolled_back(earlier, tmp_path):
    with cluster_of(earlier, tmp_path / "c") as cluster:
        code, _, error = set_format(cluster, 6)
        assert code == 1 and "this machine: it runs release 0.5.0" in error
        restart_with(cluster, TODAY)
        assert HINT in objstore("status", cluster.directory.root)[1]
        account, recorded = fill(cluster)
        audit(cluster)
        assert page_formats(cluster) == {PageFormat.PLAIN} and not traces_of_format_6(cluster)

        restart_with(cluster, earlier)
        all_agree(cluster, recorded)
        account.continue_work()
        cluster.assert_no_traceback()


def test_the_format_can_be_raised_lowered_for_a_rollback_and_raised_again(earlier, tmp_path):
    with cluster_of(earlier, tmp_path / "c") as cluster:
        account, recorded = fill(cluster)
        restart_with(cluster, TODAY)
        assert set_format(cluster, 6)[0] == 0 and HINT not in objstore("status", cluster.directory.root)[1]
        audit(cluster)
        assert page_formats(cluster) == {PageFormat.CHECKSUMS}
        all_agree(cluster, recorded)

        assert cluster.request("PUT", "/new")[0] == cluster.request("PUT", "/new/pending", b"1")[0] == 201
        code, output, error = set_format(cluster, 5)
        assert code == 0 and FINISHED in output, error
        assert not traces_of_format_6(cluster)

        restart_with(cluster, earlier)
        all_agree(cluster, recorded)
        account.continue_work()
        assert cluster.request("PUT", "/new/later", b"2")[0] == 201
        assert cluster.request("GET", "/new")[2] == b"later\npending\n"
        audit(cluster, earlier[0].parents[1] / ".venv" / "bin")

        restart_with(cluster, TODAY)
        assert set_format(cluster, 6)[0] == 0
        audit(cluster)
        assert page_formats(cluster) == {PageFormat.CHECKSUMS} and not quarantined(cluster)
        assert cluster.request("GET", "/new")[2] == b"later\npending\n"
        cluster.assert_no_traceback()


def test_replicas_get_their_checksums_after_an_upgrade(earlier, tmp_path):
    """Unlike a single replica, each needs the confirmation of its peers, which require the cluster key."""
    with Cluster(tmp_path / "c", nodes=3, program=earlier) as cluster:
        assert cluster.request("PUT", "/c")[0] == cluster.request("PUT", "/c/o", b"1")[0] == 201
        restart_with(cluster, TODAY)
        assert set_format(cluster, 6)[0] == 0 and page_formats(cluster) >= {PageFormat.PLAIN}

        def have_checksums():
            for node in ("n1", "n2", "n3"):
                audit(cluster, node=node)
            return page_formats(cluster) == {PageFormat.CHECKSUMS}

        until(have_checksums, "every database has checksums")
        cluster.assert_no_traceback()


def test_the_return_to_swifts_layout_lowers_the_format_of_a_new_cluster(earlier, tmp_path):
    with cluster_of(TODAY, tmp_path / "c") as cluster:
        account, recorded = fill(cluster)
        assert page_formats(cluster) == {PageFormat.CHECKSUMS}
        code, output, error = objstore("engine", cluster.directory.root, "files")
        assert code == 0 and FINISHED in output, error
        assert load_cluster(cluster.directory.etc).stored_format == 5 and not traces_of_format_6(cluster)

        restart_with(cluster, earlier)
        all_agree(cluster, recorded)
        account.continue_work()
        assert not quarantined(cluster)


def test_both_directions_need_all_nodes(earlier, tmp_path):
    with Machines(tmp_path) as machines:
        first, second = machines.add(program=earlier), machines.add(program=earlier)
        restart_with(first, TODAY)
        machines.wait_for_rings()
        code, _, error = set_format(first, 6)
        assert code == 1 and f"{second.name}: it runs release 0.5.0" in error
        assert set_format(first, 5)[0] == 0

        restart_with(second, TODAY)
        until(lambda: set_format(first, 6)[0] == 0, "the confirmation is stored", poll_s=1)
        with pytest.raises(AssertionError, match="upgrade objstore on that node"):
            machines.add(program=earlier, token=first.join_token(), is_started=False)
        assert first.request("PUT", "/c")[0] == first.request("PUT", "/c/o", b"1")[0] == 201
        assert all(traces_of_format_6(each) for each in (first, second))

        code, output, error = set_format(second, 5)
        assert code == 0 and FINISHED in output, error
        assert not any(traces_of_format_6(each) for each in (first, second))


def test_imported_version_ids_work_again_after_a_rollback(earlier, tmp_path):
    imported = "0b6e6f6c-7f5b-4a0e-9d55-1f0c2a8e3b11"
    with cluster_of(earlier, tmp_path / "c") as cluster:

        def read(version_id):
            status, _, body = cluster.request("GET", "/kept/k", query=f"?version-id={version_id}")
            return body if status == 200 else status

        restart_with(cluster, TODAY)
        assert set_format(cluster, 6)[0] == 0
        assert cluster.request("PUT", "/kept", headers={"x-versions-enabled": "true"})[0] == 201
        own = cluster.request("PUT", "/kept/k", b"1", headers={GIVEN_ID: imported})[1]["x-object-version-id"]
        assert set_format(cluster, 5)[0] == 0
        assert read(imported) == b"1"

        restart_with(cluster, earlier)
        audit(cluster, earlier[0].parents[1] / ".venv" / "bin")
        assert (read(own), read(imported)) == (b"1", 400)
        (row,) = json.loads(cluster.request("GET", "/kept", query="?format=json")[2])
        assert row["hash"].endswith(f"; imported_id={imported}")
        assert cluster.request("PUT", "/kept/k", query=f"?version-id={own}&restore")[0] == 201

        restart_with(cluster, TODAY)
        assert cluster.request("GET", "/kept/k", query=f"?version-id={imported}")[1]["x-object-version-id"] == own
        assert cluster.request("DELETE", "/kept/k", query=f"?version-id={imported}")[0] == 204
        assert read(imported) == 404 and not quarantined(cluster)
        cluster.assert_no_traceback()
