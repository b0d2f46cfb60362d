"""OpenStack Swift's relinker and ours share the steps of one increase of the partition power."""

import shutil
from contextlib import closing
from io import StringIO

import pytest

from objstore.cli.tools.object_relinker import main
from objstore.daemon.pass_ import FAILURES
from tests.clients.swift_programs import SwiftPrograms
from tests.support.cluster import Cluster, until
from tests.support.growing import advance_ring, strays
from tests.support.rounds import Part, Rounds

pytestmark = [pytest.mark.cluster, pytest.mark.long]

BY_SWIFT = {"relink": ("n1", "n2"), "cleanup": ("n1", "n3")}
"""The nodes on which Swift's command performs each action. Ours performs it on the others."""


def files_of(cluster, node):
    objects = cluster.device_path(node) / "objects"
    return sorted(path.relative_to(objects) for path in objects.glob("[0-9]*/???/*/*"))


def common_files(cluster):
    """Waits, because a write is acknowledged before its last replica has it."""
    until(lambda: len({tuple(files_of(cluster, node)) for node in cluster.nodes}) == 1, "all nodes have the same files")
    return files_of(cluster, "n1")


def test_both_relinkers_leave_the_same_files_and_each_continues_the_work_of_the_other(tmp_path):
    cluster = Cluster(tmp_path / "ours", replicas=4, part_power=3, engine="files").init()
    cluster.wait_for_slow_nodes()
    ring, bodies = cluster.directory.etc / "object.ring.gz", {}

    def write(body):
        """Overwrites, changes or deletes most objects, and leaves a file of each kind."""
        for number in range(len(body), 24):
            path = f"/c/o{number}"
            if number % 3 == len(body) % 3 and path in bodies:
                assert cluster.request("POST", path, headers={"X-Object-Meta-A": "b"})[0] == 202
            elif number % 4 == len(body) and path in bodies:
                assert cluster.request("DELETE", path)[0] == 204
                del bodies[path]
            else:
                assert cluster.request("PUT", path, body)[0] == 201
                bodies[path] = body

    def check():
        for path in (f"/c/o{number}" for number in range(24)):
            status, _, body = cluster.request("GET", path)
            assert (status, body) == (200, bodies[path]) if path in bodies else status == 404

    def perform(action):
        assert cluster.stop() == 0
        advance_ring(ring)
        shutil.copy(ring, swift.conf)
        for node in cluster.nodes:
            options = ["--devices", str(cluster.device_path(node).parent), "--skip-mount-check"]
            if node in BY_SWIFT[action]:
                swift.run("swift-object-relinker", action, "/etc/swift/relinker.conf", *options)
            else:
                output = StringIO()
                conf = str(cluster.directory.server_conf(node, "object"))
                assert main([action, conf, *options], stdout=output, stderr=output) == 0, output.getvalue()
        cluster.start("--no-daemons")
        check()

    with closing(cluster), closing(SwiftPrograms(tmp_path / "swift", cluster)) as swift:
        settings = f"[DEFAULT]\nrecon_cache_path = {tmp_path}\n{swift.logging}[object-relinker]\n"
        (swift.conf / "relinker.conf").write_text(settings)
        cluster.start("--no-daemons")
        assert cluster.request("PUT", "/c")[0] == 201
        write(b"")
        write(b"1")
        file_count = len(common_files(cluster))
        perform("relink")
        assert len(common_files(cluster)) > file_count
        write(b"22")
        common_files(cluster)
        perform("cleanup")
        assert not any(strays(cluster.device_path(node), 4) for node in cluster.nodes)
        live = files_of(cluster, "n1")
        assert {path.suffix for path in live} == {".data", ".meta", ".ts"}
        assert all(set(live) <= set(files_of(cluster, node)) for node in cluster.nodes)
        advance_ring(ring)
        cluster.reload()
        with Rounds([Part(cluster.directory.root)]) as rounds:
            reports = rounds.run(["object-replicator"])
        assert not any(each["object-replicator"].counts.get(FAILURES) for each in reports.values()), reports
        assert common_files(cluster) == live  # Our command leaves superseded files to the next hash of their suffix.
        write(b"333")
        check()
        cluster.assert_no_traceback()
