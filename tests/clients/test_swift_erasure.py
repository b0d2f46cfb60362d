"""Erasure-coded objects that OpenStack Swift itself has written are read, audited and rebuilt after the upgrade."""

import hashlib
import json
import random
import shutil
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from objstore.storage.erasure.header import HEADER_BYTES
from tests.clients.swift_programs import SwiftPrograms
from tests.support.cluster import Cluster, until
from tests.support.drive_objects import DriveObjects

pytestmark = [pytest.mark.cluster, pytest.mark.long]

PROGRAMS = Path(sys.executable).parent
SIZES = (0, 1, 4096, 200_000, (1 << 20) + 1, 3_500_000)


class Site:
    """One of our clusters with the policy 2+2, and the objects that have been written to it."""

    def __init__(self, cluster):
        self.cluster, self.objects = cluster, {}

    def our_daemon(self, name):
        for node in self.cluster.nodes:
            command = [PROGRAMS / f"objstore-object-{name}", self.cluster.directory.server_conf(node, "object")]
            subprocess.run([*command, "--once"], timeout=120, check=True)

    def write(self, request, prefix):
        """Writes objects of all sizes, and overwrites, changes and deletes some."""
        assert request("PUT", "/c")[0] in (201, 202)
        for name, size in [*((str(size), size) for size in SIZES), ("4096", 5000), ("deleted", 10)]:
            body = self.objects[prefix + name] = random.Random(prefix + name).randbytes(size)
            assert request("PUT", f"/c/{prefix}{name}", body, {"X-Object-Meta-Name": "old"})[0] == 201
        assert request("DELETE", f"/c/{prefix}deleted")[0] == 204
        self.objects[f"{prefix}deleted"] = None
        assert request("POST", f"/c/{prefix}1", None, {"X-Object-Meta-Name": "new"})[0] == 202

    def check(self):
        request = self.cluster.request
        for name, body in self.objects.items():
            status, headers, found = request("GET", f"/c/{name}")
            if body is None:
                assert status == 404, name
                continue
            assert (status, headers["etag"].strip('"'), found == body) == (200, hashlib.md5(body).hexdigest(), True), (
                name
            )
            assert headers["x-object-meta-name"] == ("new" if name.endswith("-1") else "old"), name
            if len(body) > 1 << 20:
                assert request("GET", f"/c/{name}", None, {"Range": "bytes=1048570-"})[2] == body[1048570:], name
        rows = {
            name: (len(body), hashlib.md5(body).hexdigest()) for name, body in self.objects.items() if body is not None
        }

        def listed():
            return {
                row["name"]: (row["bytes"], row["hash"])
                for row in json.loads(request("GET", "/c", query="?format=json")[2])
            }

        until(lambda: listed() == rows, "the listing has the sizes and ETags of the whole objects")

    def archives(self, node="*"):
        return sorted(self.cluster.directory.nodes.glob(f"{node}/*/objects/*/*/*/*.data"))

    def quarantined(self):
        return list(self.cluster.directory.nodes.glob("*/*/quarantined/*/*"))

    def fragments(self, node):
        """Returns the beginning of the payload of each fragment archive on a node."""
        drive = DriveObjects(self.cluster.device_path(node))
        return {each: body[HEADER_BYTES:1000] for each in drive.all() if (body := drive.body(*each))}


def test_the_drives_that_swift_has_written_are_read_and_rebuilt(tmp_path):
    cluster = Cluster(tmp_path / "ours", part_power=2, policies=("cold:2+2",)).init()
    cluster.wait_for_slow_nodes()
    site = Site(cluster)
    with closing(cluster), closing(SwiftPrograms(tmp_path / "swift", cluster)) as swift:
        with swift.serving():
            site.write(swift.request, "theirs-")
        # Releases of Swift before 2.11 recorded a commit in a separate file.
        for path in site.archives("n1"):
            path.rename(path.with_name(path.name.replace("#d.", ".")))
            path.with_name(path.name.partition("#")[0] + ".durable").touch()
        swift.hand_over()
        site.our_daemon("auditor")
        site.check()
        with cluster.killed("n2", "n3"):
            site.check()

        theirs = site.fragments("n2")
        with cluster.killed("n2"):
            shutil.rmtree(cluster.device_path("n2") / "objects")
        site.our_daemon("reconstructor")
        assert theirs and site.fragments("n2") == theirs
        site.write(cluster.request, "ours-")
        with cluster.killed("n1", "n3"):
            site.check()
        site.our_daemon("auditor")
        assert site.quarantined() == []
