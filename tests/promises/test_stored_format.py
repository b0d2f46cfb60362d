"""Release 0.4 can take a cluster back until the operator confirms the new format, and refuses its drives after that."""

import hashlib
import re
import subprocess

import pytest

from objstore.config.cluster import load_cluster
from objstore.storage.packed.volumes import ENTRIES_MARK
from tests.promises import answers, features
from tests.promises.test_upgrade import all_agree, installed
from tests.support.cluster import PATIENCE_S, TODAY, Cluster, objstore, until
from tests.support.machines import Machines

pytestmark = [pytest.mark.cluster, pytest.mark.long]
HINT = "objstore config set --cluster DIR stored_format=6"
LARGE = b"0123456789" * 110_000


@pytest.fixture(scope="module")
def earlier(tmp_path_factory):
    return installed("0.4", tmp_path_factory.mktemp("release"))


def restart_with(cluster, program):
    cluster.stop()
    cluster.program = program
    cluster.start()


def confirm(cluster):
    return objstore("config", "set", cluster.directory.root, "stored_format=6")


def marks(cluster):
    return list(cluster.directory.nodes.rglob(ENTRIES_MARK))


def stored_files(cluster):
    """Returns a digest of each volume and each object's file."""
    paths = [path for pattern in ("*.v?", "*.data", "*.ts") for path in cluster.directory.nodes.rglob(pattern)]
    return {path: hashlib.md5(path.read_bytes()).digest() for path in paths}


def quarantined(cluster):
    return list(cluster.directory.nodes.glob("*/*/quarantined/*/*"))


def one_pass(program, cluster, daemon):
    """Runs an object daemon of an installed release once."""
    command = program[0].parents[1] / ".venv" / "bin" / f"objstore-object-{daemon}"
    words = command, cluster.directory.server_conf("n1", "object"), "--once"
    return subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_S)


def cluster_of(program, directory):
    cluster = Cluster(directory, nodes=1, replicas=1, program=program)
    cluster.add_user(features.USER, features.KEY, ".admin")
    cluster.configure("filter:s3api", "min_segment_size", 1)
    return cluster


def test_an_unconfirmed_cluster_that_has_used_versioning_can_be_rolled_back(earlier, tmp_path):
    with cluster_of(earlier, tmp_path / "c") as cluster:
        code, _, error = confirm(cluster)
        assert code == 1 and "this machine: it runs release 0.4.0" in error
        restart_with(cluster, TODAY)
        code, output, _ = objstore("status", cluster.directory.root)
        assert code == 0 and HINT in output
        account = features.Features(cluster)
        account.fill_0_3()
        refused = cluster.request("POST", "/versions", user=features.USER, query="?convert-versions=native")
        assert refused[0] == 409 and b"stored_format" in refused[2]
        recorded = answers.settled(cluster, lambda _: account.questions())
        assert not marks(cluster)

        restart_with(cluster, earlier)
        all_agree(cluster, recorded)
        account.continue_work()
        cluster.assert_no_traceback()


@pytest.mark.parametrize("bodies", [(b"small", LARGE), (LARGE,)], ids=["records", "only files"])
def test_the_earlier_release_refuses_a_drive_with_entries_and_changes_nothing(earlier, tmp_path, bodies):
    with cluster_of(earlier, tmp_path / "c") as cluster:
        restart_with(cluster, TODAY)
        assert confirm(cluster)[0] == 0 and HINT not in objstore("status", cluster.directory.root)[1]
        assert cluster.request("PUT", "/c")[0] == 201
        assert cluster.request("PUT", "/c/o", bodies[0])[0] == 201
        assert cluster.request("POST", "/c", None, {"X-Versions-Enabled": "true"})[0] == 204
        written = {cluster.request("PUT", "/c/o", body)[1]["x-object-version-id"]: body for body in bodies}
        assert marks(cluster)
        cluster.stop()
        before, conf = stored_files(cluster), cluster.directory.swift_conf.read_text()

        cluster.program = earlier
        assert cluster.start_unready().wait(20) == 78 and "stored_format" in cluster.output()
        cluster.directory.swift_conf.write_text(re.sub(r"stored_format.*\n", "", conf))
        cluster.start()
        assert [cluster.request(method, "/c/o")[0] for method in ("GET", "PUT", "DELETE")] == [503] * 3
        until(lambda: "has format version 2" in cluster.logs(), "the log names the reason")
        cluster.stop()
        for daemon in ("auditor", "replicator"):
            assert "has format version 2" in one_pass(earlier, cluster, daemon).stderr
        assert stored_files(cluster) == before and not quarantined(cluster)

        cluster.directory.swift_conf.write_text(conf)
        restart_with(cluster, TODAY)
        for version, body in written.items():
            assert cluster.request("GET", "/c/o", query=f"?version-id={version}")[::2] == (200, body)


def test_the_earlier_release_reads_the_drives_again_after_a_conversion_to_files(earlier, tmp_path):
    with cluster_of(earlier, tmp_path / "c") as cluster:
        restart_with(cluster, TODAY)
        assert confirm(cluster)[0] == 0
        account = features.Features(cluster)
        account.fill_0_3()
        recorded = answers.settled(cluster, lambda _: account.questions())
        assert objstore("engine", cluster.directory.root, "files")[0] == 0 and not marks(cluster)
        assert objstore("config", "unset", cluster.directory.root, "stored_format")[0] == 0

        restart_with(cluster, earlier)
        all_agree(cluster, recorded)
        assert not one_pass(earlier, cluster, "auditor").returncode
        assert not quarantined(cluster)


def test_the_confirmation_needs_all_nodes_and_then_excludes_the_earlier_release(earlier, tmp_path):
    with Machines(tmp_path) as machines:
        first, second = machines.add(program=earlier), machines.add(program=earlier)
        restart_with(first, TODAY)
        machines.wait_for_rings()
        code, _, error = confirm(first)
        assert code == 1 and f"{second.name}: it runs release 0.4.0" in error
        second.stop()
        code, _, error = confirm(first)
        assert code == 1 and f"({second.name}: " in error
        assert load_cluster(first.directory.etc).stored_format == 4

        restart_with(second, TODAY)
        until(lambda: confirm(first)[0] == 0, "the confirmation is stored", poll_s=1)
        assert [load_cluster(each.directory.etc).stored_format for each in machines.all] == [6, 6]

        assert first.request("PUT", "/c", None, {"X-Versions-Enabled": "true"})[0] == 201
        assert first.request("PUT", "/c/o", b"native")[0] == 201
        code, output, error = objstore("engine", second.directory.root, "files")
        assert code == 0 and "the versions of admin/c" in output, error
        assert first.request("GET", "/c/o")[::2] == (200, b"native")
        assert "no drive has data of format 6" in output

        token = first.join_token()
        with pytest.raises(AssertionError, match="upgrade objstore on that node"):
            machines.add(program=earlier, token=token, is_started=False)
        assert load_cluster(machines.add(token=token, is_started=False).directory.etc).stored_format == 5
