"""An upgraded cluster keeps its stored_format until the operator confirms the new one."""

import subprocess
import sys
from pathlib import Path

import pytest

from objstore.admin.reports.stored_totals import local_drives
from objstore.config.cluster import load_cluster
from objstore.db import second_copy
from objstore.db.pending import journal
from objstore.runtime.disk import sql_header
from objstore.runtime.disk.sql_header import PageFormat
from tests.promises import answers, features
from tests.promises.test_upgrade import all_agree, installed
from tests.support.cluster import PATIENCE_S, TODAY, Cluster, objstore, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]
HINT = "objstore config set --cluster DIR stored_format=6"
FINISHED = "no drive has data of format 6 any more"


@pytest.fixture(scope="module")
def earlier(tmp_path_factory):
    return installed("0.5", tmp_path_factory.mktemp("release"))


def restart_with(cluster, program):
    cluster.stop()
    cluster.program = program
    cluster.start()


def quarantined(cluster):
    return list(cluster.directory.nodes.glob("*/*/quarantined/*/*"))


def cluster_of(program, directory):
    cluster = Cluster(directory, nodes=1, replicas=1, program=program)
    cluster.add_user(features.USER, features.KEY, ".admin")
    cluster.configure("filter:s3api", "min_segment_size", 1)
    return cluster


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


def audit(cluster, node="n1"):
    """Runs one pass of both auditors of databases."""
    for kind in ("account", "container"):
        program = Path(sys.executable).with_name(f"objstore-{kind}-auditor")
        words = program, cluster.directory.server_conf(node, kind), "--once"
        result = subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_S)
        assert result.returncode == 0, result.stderr


def fill(cluster):
    account = features.Features(cluster)
    account.fill_0_3()
    return account, answers.settled(cluster, lambda _: account.questions())


def test_the_format_can_be_raised_lowered_and_raised_again(earlier, tmp_path):
    with cluster_of(earlier, tmp_path / "c") as cluster:
        account, recorded = fill(cluster)
        restart_with(cluster, TODAY)
        assert HINT in objstore("status", cluster.directory.root)[1]
        audit(cluster)
        assert page_formats(cluster) == {PageFormat.PLAIN} and not traces_of_format_6(cluster)

        assert set_format(cluster, 6)[0] == 0 and HINT not in objstore("status", cluster.directory.root)[1]
        audit(cluster)
        assert page_formats(cluster) == {PageFormat.CHECKSUMS}
        all_agree(cluster, recorded)

        assert cluster.request("PUT", "/new")[0] == cluster.request("PUT", "/new/pending", b"1")[0] == 201
        code, output, error = set_format(cluster, 5)
        assert code == 0 and FINISHED in output, error
        assert not traces_of_format_6(cluster)
        account.continue_work()
        assert cluster.request("PUT", "/new/later", b"2")[0] == 201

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


def test_the_return_to_swifts_layout_lowers_the_format_of_a_new_cluster(tmp_path):
    with cluster_of(TODAY, tmp_path / "c") as cluster:
        account, recorded = fill(cluster)
        assert page_formats(cluster) == {PageFormat.CHECKSUMS}
        code, output, error = objstore("engine", cluster.directory.root, "files")
        assert code == 0 and FINISHED in output, error
        assert load_cluster(cluster.directory.etc).stored_format == 5 and not traces_of_format_6(cluster)
        all_agree(cluster, recorded)
        account.continue_work()
        assert not quarantined(cluster)
