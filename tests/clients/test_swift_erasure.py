"""Erasure coding with OpenStack Swift itself: each side reads the other's drives, and uses the other's servers."""

import hashlib
import http.client
import json
import random
import shutil
import subprocess
import sys
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

import pytest

from objstore.config.inifile import read_ini
from objstore.erasure.header import HEADER_BYTES
from tests.clients.swift_programs import SwiftPrograms
from tests.support.cluster import Cluster, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]

PROGRAMS = Path(sys.executable).parent
KINDS = ("account", "container", "object")
SIZES = (0, 1, 4096, 200_000, (1 << 20) + 1, 3_500_000)
SERVER = """\
[DEFAULT]
bind_ip = 127.0.0.1
bind_port = {port}
user = root
workers = 0
devices = {devices}
mount_check = false
recon_cache_path = {folder}
fallocate_reserve = 0
{logging}
[pipeline:main]
pipeline = {kind}-server
[app:{kind}-server]
use = egg:swift#{kind}
[object-auditor]
zero_byte_files_per_second = 0
files_per_second = 1000
bytes_per_second = 1000000000
[object-reconstructor]
"""


class Site:
    """One of our clusters with the policy 2+2, whose nodes can also be served by Swift."""

    def __init__(self, cluster, swift, folder):
        self.cluster, self.swift, self.ours, self.objects, self._ports = cluster, swift, cluster.request, {}, {}
        for node in cluster.nodes:
            for kind in KINDS:
                port = int(read_ini(cluster.directory.server_conf(node, kind)).pairs("DEFAULT")["bind_port"])
                places = {"devices": cluster.device_path(node).parent, "folder": folder, "logging": swift.logging}
                (swift.conf / f"{node}-{kind}.conf").write_text(SERVER.format(port=port, kind=kind, **places))
                self._ports[node, kind] = port

    def swift_servers(self, nodes=()):
        """Runs Swift's servers in the place of those of some nodes or all, which must be stopped."""
        chosen = [(node, kind) for node in nodes or self.cluster.nodes for kind in KINDS]
        return self.swift.serving([(f"swift-{kind}-server", f"{n}-{kind}", self._ports[n, kind]) for n, kind in chosen])

    @contextmanager
    def swift_proxy(self):
        """Yields a function like Cluster.request()."""
        with self.swift.proxy() as address:
            yield partial(request_to, address)

    def swift_daemon(self, name):
        for node in self.cluster.nodes:
            self.swift.run(f"swift-object-{name}", f"/etc/swift/{node}-object.conf", "--once", "--verbose")

    def our_daemon(self, name, nodes=()):
        for node in nodes or self.cluster.nodes:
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

    def check(self, request):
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

    def lose_fragments(self, node):
        """Removes the objects of a node, and returns the payload of each archive's first fragment by its path."""
        lost = {path: path.read_bytes()[HEADER_BYTES:1000] for path in self.archives(node)}
        shutil.rmtree(self.cluster.device_path(node) / "objects")
        return lost


def request_to(address, method, path, body=None, headers=None, query=""):
    with closing(http.client.HTTPConnection(*address, timeout=60)) as connection:
        connection.request(method, f"/v1/AUTH_admin{path}{query}", body, headers or {})
        response = connection.getresponse()
        return response.status, {name.lower(): value for name, value in response.getheaders()}, response.read()


@contextmanager
def site_of(folder, consistency="", engine="files"):
    cluster = Cluster(folder / "ours", part_power=2, policies=(f"cold:2+2:{engine}",), consistency=consistency).init()
    cluster.configure_cluster("objstore", "unauthenticated_hosts", "127.0.0.1")
    cluster.wait_for_slow_nodes()
    with closing(cluster), closing(SwiftPrograms(folder / "swift", cluster)) as swift:
        yield Site(cluster, swift, folder)


def test_we_read_the_drives_that_swift_has_written(tmp_path):
    with site_of(tmp_path) as site:
        with site.swift_servers(), site.swift_proxy() as theirs:
            site.write(theirs, "theirs-")
        # Releases of Swift before 2.11 recorded a commit in a separate file.
        for path in site.archives("n1"):
            path.rename(path.with_name(path.name.replace("#d.", ".")))
            path.with_name(path.name.partition("#")[0] + ".durable").touch()
        site.our_daemon("auditor")
        assert site.quarantined() == []
        site.cluster.start("--no-daemons")
        site.check(site.ours)
        with site.cluster.killed("n2", "n3"):
            site.check(site.ours)


def test_swift_reads_audits_and_rebuilds_the_drives_that_we_have_written(tmp_path):
    with site_of(tmp_path) as site:
        site.cluster.start("--no-daemons")
        site.write(site.ours, "ours-")
        site.cluster.stop()
        site.swift_daemon("auditor")
        assert site.quarantined() == []
        lost = site.lose_fragments("n1")
        with site.swift_servers(), site.swift_proxy() as theirs:
            site.check(theirs)
            site.swift_daemon("reconstructor")
        assert lost and {path: path.read_bytes()[HEADER_BYTES:1000] for path in site.archives("n1")} == lost
        site.cluster.start("--no-daemons")
        with site.cluster.killed("n2", "n3"):
            site.check(site.ours)
        site.our_daemon("auditor")
        assert site.quarantined() == []


def test_swift_reads_a_packed_policy_after_its_conversion(tmp_path):
    with site_of(tmp_path, engine="packed") as site:
        site.cluster.start()
        site.write(site.ours, "ours-")
        code, _, error = site.cluster.objstore("engine", site.cluster.directory.root, "files")
        assert code == 0, error
        site.cluster.stop()
        shutil.copy(site.cluster.directory.swift_conf, site.swift.conf)
        site.swift_daemon("auditor")
        with site.swift_servers(), site.swift_proxy() as theirs:
            site.check(theirs)
        assert site.quarantined() == []


@pytest.mark.parametrize("engine", ["files", "packed"])
def test_swifts_proxy_uses_our_servers(tmp_path, engine):
    with site_of(tmp_path, engine=engine) as site:
        conf = site.swift.conf / "swift.conf"
        conf.write_text(conf.read_text().replace("diskfile_module", "# diskfile_module"))
        site.cluster.start("--no-daemons")
        with site.swift_proxy() as theirs:
            site.write(theirs, "theirs-")
            site.write(site.ours, "ours-")
            site.check(theirs)
            site.check(site.ours)


def test_our_proxy_uses_swifts_servers(tmp_path):
    with site_of(tmp_path, "available") as site:
        site.cluster.start("--no-daemons")
        site.cluster.token()
        for node in site.cluster.nodes:
            site.cluster.kill_node(node)
        with site.swift_servers(), site.swift_proxy() as theirs:
            site.write(site.ours, "ours-")
            site.write(theirs, "theirs-")
            site.check(site.ours)
            site.check(theirs)


def test_swifts_reconstructor_rebuilds_on_our_server(tmp_path):
    with site_of(tmp_path) as site:
        site.cluster.start("--no-daemons")
        site.write(site.ours, "ours-")
        lost = site.lose_fragments("n1")
        site.swift_daemon("reconstructor")
        assert lost and {path: path.read_bytes()[HEADER_BYTES:1000] for path in site.archives("n1")} == lost
        site.our_daemon("auditor")
        assert site.quarantined() == []


def test_our_reconstructor_rebuilds_on_swifts_server(tmp_path):
    with site_of(tmp_path, "available") as site:
        site.cluster.start("--no-daemons")
        site.write(site.ours, "ours-")
        site.cluster.kill_node("n1")
        lost = site.lose_fragments("n1")
        with site.swift_servers(["n1"]):
            site.our_daemon("reconstructor", ["n2", "n3", "n4"])
        assert lost and {path: path.read_bytes()[HEADER_BYTES:1000] for path in site.archives("n1")} == lost
