"""The verdict of status agrees with real requests and with readiness, whichever nodes and drives have failed.

The directory has a proxy and no drives, so status learns everything from the servers, as on a node of a larger cluster.
"""

import io
import itertools
import shutil
from contextlib import ExitStack, contextmanager, suppress

import pytest

from objstore.admin.reports.cluster_report import cluster_report
from objstore.cli.cluster.status import print_report
from objstore.cli.terminal import Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.status import collect
from objstore.core.policy import ErasureScheme
from objstore.http.wsgi.readiness import ReadinessQuestion
from objstore.proxy.server.readiness.service import ClusterReadiness
from objstore.ring.formats.ring_file import load, save
from objstore.runtime import green
from objstore.runtime.config.cluster import load_cluster
from tests.support.storage_nodes import KINDS, StorageNodes

NODES = 4
UP, NODE_DOWN, DRIVE_GONE = STATES = "+nd"
COMBINATIONS = ["".join(each) for each in itertools.product(STATES, repeat=NODES)]
SAMPLE = ["++++", "+n++", "d+n+", "+ndn"]
LAYOUTS = {
    "replicas": {},
    "2+2": {"scheme": ErasureScheme(2, 2), "replicas": 4},
    "available": {"consistency": "available"},
}


class Site:
    """Four nodes with an account, a container and an object on each set of drives that the rings use."""

    def __init__(self, nodes, directory):
        self.nodes, self.directory = nodes, directory
        self._threads = green.ThreadPool(1)
        self._secrets, self._ring = load_cluster(directory.etc).secrets, load(directory.etc / "object.ring.gz")
        self.accounts = self._spread("/v1", "AUTH_")
        self.containers = [self._spread(account, "c")[index] for index, account in enumerate(self.accounts)]
        self.objects = [path for container in self.containers for path in self._spread(container, "o")]
        # These are never read, because nothing here repairs what was written during a failure.
        self.uploads = [path for container in self.containers for path in self._spread(container, "u")]
        proxy = nodes.proxy()
        assert {proxy.put(path, body=b"").status for path in self.containers} == {201}
        assert {proxy.put(path, body=b"data").status for path in self.objects} == {201}

    def _spread(self, parent, prefix):
        """Returns a path for each placement. The first primary of a partition determines the others."""
        paths = (f"{parent}/{prefix}{number}" for number in range(100))
        found = {self._ring.partition(self._secrets.digest(*path.split("/")[2:])) % NODES: path for path in paths}
        return [found[node] for node in range(NODES)]

    @contextmanager
    def failed(self, combination):
        with ExitStack() as stack:
            for node, state in enumerate(combination):
                if state == NODE_DOWN:
                    stack.callback(self.nodes.start, node)
                    self.nodes.stop(node)
                    for kind in KINDS:
                        stack.callback(green.spawn(hang_up, self.nodes._services[node, kind].listener).kill)
                elif state == DRIVE_GONE:
                    stack.enter_context(unplugged(self.nodes.device_root(node) / f"sd{node}"))
            yield

    def status(self):
        supervisor = {"directory": "DIR", "state": "ready", "processes": []}
        report, output = self._threads.run(cluster_report, self.directory, supervisor), io.StringIO()
        code = print_report(report, Terminal(output, output, {}), False)
        return code, report, output.getvalue()


@contextmanager
def unplugged(drive):
    """Leaves a dangling link, as an unmounted drive does. A write that is under way would create a folder again."""
    away = drive.rename(drive.with_name("unplugged"))
    while not drive.is_symlink():
        shutil.rmtree(drive, ignore_errors=True)
        with suppress(FileExistsError):
            drive.symlink_to("unmounted")
    yield
    drive.unlink()
    away.rename(drive)


def hang_up(listener):
    """Ends every connection at once. Unlike a closed listener, this keeps the port for the server's return."""
    while True:
        green.wait_readable(listener.fileno())
        with suppress(BlockingIOError):
            listener.accept()[0].close()


@pytest.fixture(params=LAYOUTS)
def site(request, tmp_path, monkeypatch):
    monkeypatch.setattr(collect, "DRIVE_PROBE_S", 60.0)
    directory = ClusterDirectory(tmp_path)
    directory.etc.mkdir()
    directory.proxy_conf.write_text(f"[DEFAULT]\nswift_dir = {directory.etc}\n[app:proxy-server]\n")
    with StorageNodes(directory.etc, NODES, **LAYOUTS[request.param]) as nodes:
        # The second policy has two replicas by default, and would fail before the one that is tested.
        save(nodes._ring("object", 3), directory.etc / "object-2.ring.gz")
        if nodes.scheme:
            conf = directory.swift_conf.read_text()
            directory.swift_conf.write_text(conf.replace("[storage-policy:2]\nname = silver\n", ""))
            (directory.etc / "object-2.ring.gz").unlink()
        yield Site(nodes, directory)


@pytest.mark.long_except("replicas-sample")
@pytest.mark.parametrize("combinations", [SAMPLE, COMBINATIONS], ids=["sample", "all"])
def test_status_reports_an_outage_exactly_if_requests_fail(site, combinations):
    for combination in combinations:
        with site.failed(combination):
            code, report, text = site.status()
            proxy = site.nodes.proxy()
            readiness = ClusterReadiness(proxy.app._services)
            is_ready = [readiness.is_ready(each) for each in (ReadinessQuestion.READ, ReadinessQuestion.WRITE)]
            reads = all(proxy.get(path).status < 300 for path in (*site.accounts, *site.containers, *site.objects))
            writes = all(proxy.put(path, body=b"data").status < 300 for path in site.uploads)

        context = f"{combination}: {reads=} {writes=}\n{text}"
        assert (report["health"] == "OUTAGE") == (not (reads and writes)), context
        assert ("Reads are served" in text) == (reads and not writes), context
        assert (is_ready[0], all(is_ready)) == (reads, reads and writes), context
        assert "doctor" not in text, context
        if reads and writes:
            assert (code == 0) == (set(combination) == {UP}) and text.endswith("DIR: ready\n"), context
        else:
            assert code == 1 and text.startswith("Health: OUTAGE. ") and "ready" not in text, context
