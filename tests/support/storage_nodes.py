"""StorageNodes: real account, container and object servers in this process, on loopback, for tests of the proxy.

    with StorageNodes(tmp_path, nodes=4) as nodes:
        proxy = nodes.proxy()
        proxy.put("/v1/AUTH_a/c/o", body=b"x")
        nodes.stop(0)

Every node has its own drive and three servers. Everything runs in one hub, so nothing is forked and nothing sleeps. The
proxy is called in process without filters, so responses include the headers that the gatekeeper would remove.
"""

import itertools
import logging
import shutil
import socket
import tempfile
from array import array
from collections import deque
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from unittest.mock import patch

from objstore.account.app import app_factory as account_factory
from objstore.admin.node.admission import is_public
from objstore.cluster.trust.cluster_key import KEY_FILE
from objstore.container import account_update
from objstore.container.app import app_factory as container_factory
from objstore.core.part_power import HASH_BITS
from objstore.core.traffic import TrafficMode
from objstore.core.wire.write_batches import METHOD as WRITES
from objstore.http.client.peer_identity import calling_as
from objstore.http.server.handshake import ConnectionAdmission
from objstore.http.server.listener import Server
from objstore.http.wsgi.response import plain
from objstore.http.wsgi.subrequest import BytesInput, IteratorInput, call
from objstore.object.app import app_factory as object_factory
from objstore.proxy.server.app import app_factory as proxy_factory
from objstore.ring.formats.ring_file import save
from objstore.ring.model import Ring, RingHeader
from objstore.runtime import green
from objstore.runtime.config.cluster import TRAFFIC_KEY
from objstore.runtime.disk.fs import Fs
from objstore.storage.db import second_copy
from objstore.storage.db.pending import journal
from tests.support import idle_clock
from tests.support.databases import merge_pending_rows
from tests.support.identities import KEY, KEYED
from tests.support.pipeline import make_environ
from tests.support.rings import make_device

_numbers = itertools.count()
_CONNECTED_PROXIES = 4
PART_POWER = 4
KINDS = {"account": account_factory, "container": container_factory, "object": object_factory}
SWIFT_CONF = """[swift-hash]
swift_hash_path_suffix = test
[storage-policy:0]
name = gold
default = yes
[storage-policy:2]
name = silver
"""
_ERASURE_CODED = """policy_type = erasure_coding
ec_type = {0.ec_type}
ec_num_data_fragments = {0.data_fragments}
ec_num_parity_fragments = {0.parity_fragments}
ec_object_segment_size = {0.segment_size}
"""


@dataclass
class _Service:
    listener: socket.socket
    server: Server | None = None
    task: object = None

    def serve(self, app):
        admission = ConnectionAdmission(KEYED.traffic, is_public=partial(is_public, b"Bearer unused"))
        self.server = Server(self.listener, app, logger=logging.getLogger("test"), admission=admission)
        self.task = green.spawn(self.server.serve)


PATIENT = {"lend_timeout": "10", "post_quorum_timeout": "10", "concurrency_timeout": "10", "conn_timeout": "10"}
"""The default timeouts of the proxy. Tests with unresponsive nodes use shorter ones."""


class StorageNodes:
    def __init__(self, directory, nodes=4, replicas=3, row_timeout="20", scheme=None, classes=None, **proxy_settings):
        """Stores the options. The defaults are those of `objstore up`, including strong consistency and the key.

        row_timeout: Seconds that a server waits for its container or account update. It is long because a late update
        would be left to an updater, and none runs here.
        scheme: The ErasureScheme of the default policy, if it is erasure-coded.
        classes: The storage classes of the policies, by their names.
        """
        self.directory = directory
        self.row_timeout = row_timeout
        self.scheme = scheme
        self.classes = classes or {}
        self.node_count = nodes
        self.replicas = min(replicas, nodes)
        self.proxy_settings = {"account_autocreate": "yes", "consistency": "strong", **PATIENT, **proxy_settings}
        self._services = {}
        self._stack = ExitStack()
        self._proxy_pools = deque()
        self._declines_channels = False
        self.seen = []
        self.refuses = lambda kind, node, environ: False
        """Selects the HTTP requests that the servers reject with 503. Records pass, unless channels are declined."""

    def __enter__(self):
        self._stack.enter_context(idle_clock.running())
        consistency = self.proxy_settings["consistency"]
        conf = SWIFT_CONF
        if scheme := self.scheme:
            conf = conf.replace("name = gold\n", "name = gold\n" + _ERASURE_CODED.format(scheme))
        for name, classes in self.classes.items():
            conf = conf.replace(f"name = {name}\n", f"name = {name}\nstorage_classes = {classes}\n")
        (self.directory / "swift.conf").write_text(
            f"{conf}[objstore]\nconsistency = {consistency}\n{TRAFFIC_KEY} = {TrafficMode.AUTHENTICATED}\n"
        )
        (self.directory / KEY_FILE).write_text(KEY.hex())
        self._stack.enter_context(patch.object(account_update, "WAIT_MAX_S", float(self.row_timeout)))
        for node in range(self.node_count):
            (self.device_root(node) / f"sd{node}").mkdir(parents=True)
            for kind in KINDS:
                listener = self._stack.enter_context(socket.create_server(("127.0.0.1", 0)))
                self._services[node, kind] = _Service(listener)
        for kind in KINDS:
            replicas = self.scheme.fragment_count if self.scheme and kind == "object" else self.replicas
            save(self._ring(kind, replicas), self.directory / f"{kind}.ring.gz")
        save(self._ring("object", 2), self.directory / "object-2.ring.gz")
        for node in range(self.node_count):
            self.start(node)
        return self

    def __exit__(self, *_):
        for node in range(self.node_count):
            self.stop(node)
        for pool in self._proxy_pools:
            pool.close()
        self._stack.close()

    def port(self, node, kind):
        return self._services[node, kind].listener.getsockname()[1]

    def device_root(self, node):
        return self.directory / f"node{node}"

    def _ring(self, kind, replicas):
        ports = [self.port(node, kind) for node in range(self.node_count)]
        devices = [
            make_device(node, zone=node + 1, port=port, replication_port=port) for node, port in enumerate(ports)
        ]
        rows = [
            array("H", ((partition + replica) % self.node_count for partition in range(1 << PART_POWER)))
            for replica in range(min(replicas, self.node_count))
        ]
        return Ring(RingHeader(HASH_BITS - PART_POWER), rows, devices)

    def start(self, node):
        for kind, factory in KINDS.items():
            service = self._services[node, kind]
            if service.server is None:
                conf = {"devices": str(self.device_root(node)), "mount_check": "no"}
                conf["recon_cache_path"] = str(self.directory / f"cache{node}")
                if kind == "object":
                    conf["fallocate_reserve"] = "0"
                    conf["replication_lock_timeout"] = "0.2"
                if kind == "container":
                    conf["report_interval"] = "0.02"
                if kind != "account":
                    conf["container_update_timeout" if kind == "object" else "node_timeout"] = self.row_timeout
                app = self._stack.enter_context(closing(factory({"swift_dir": str(self.directory)}, **conf)))
                service.serve(self._recorded(kind, node, app))
        green.sleep(0)  # Let the servers start. One that is stopped earlier would close its listener.

    def merge_pending_rows(self):
        """Does now what the container servers do soon after a write. Daemons find work in the committed rows."""
        drives = (each for node in range(self.node_count) for each in self.device_root(node).glob("*"))
        merge_pending_rows(drives)

    def replace(self, node, kind, app):
        """Replaces a server with another application."""
        self.stop(node, (kind,))
        self._services[node, kind].serve(app)
        green.sleep(0)

    def server(self, node, kind):
        return self._services[node, kind].server

    def stop(self, node, kinds=tuple(KINDS)):
        """Stops serving. New connections wait without a response, as with a frozen process."""
        for kind in kinds:
            service = self._services[node, kind]
            if service.server is not None:
                service.server.drain(0)
                service.task.kill()
                service.server = service.task = None

    def cut(self, node, kind, *, restart=False):
        """Closes the server's connections in the middle of their requests, as when the process is killed."""
        service = self._services[node, kind]
        server = service.server
        self.stop(node, (kind,))
        eventually(lambda: not server.connection_count, "the connections are closed")
        if restart:
            self.start(node)
        else:
            service.listener.listen(0)

    def lose_objects(self, node):
        """Moves the node's objects away, as a quarantine does."""
        root = self.device_root(node) / f"sd{node}"
        (root / "objects").rename(root / "lost")

    def unplug(self, node):
        """Removes the node's drive, so that every request for it gets 507."""
        (self.device_root(node) / f"sd{node}").rename(self.device_root(node) / "unplugged")

    def _recorded(self, kind, node, app):
        def recording(environ, start_response):
            self.seen.append((kind, node, environ["REQUEST_METHOD"], environ["PATH_INFO"], dict(environ)))
            if self._declines_channels and environ["REQUEST_METHOD"] == WRITES:
                return plain(405)(environ, start_response)
            if self.refuses(kind, node, environ):
                return plain(503)(environ, start_response)
            return app(environ, start_response)

        return recording

    def decline_write_channels(self):
        """Makes the writes of later proxies travel as HTTP requests, as behind a filter. Returns the nodes."""
        self._declines_channels = True
        return self

    def asked(self, kind, method):
        return [environ for seen_kind, _, seen, _, environ in self.seen if (seen_kind, seen) == (kind, method)]

    def proxy(self, **settings):
        """Returns a new proxy. Proxies that were created long before it lose their idle connections."""
        with calling_as(KEYED):  # A test may ask for it in any green thread.
            app = proxy_factory({"swift_dir": str(self.directory)}, **self.proxy_settings | settings)
        self._proxy_pools.append(app._services.caller.pool)
        if len(self._proxy_pools) > _CONNECTED_PROXIES:
            self._proxy_pools.popleft().close()
        return ProxyClient(app)


STRONG = {"consistency": "strong", "post_quorum_timeout": "0.1", "lend_timeout": "0.2", "concurrency_timeout": "0.2"}
STRONG |= {"node_timeout": "3"}
"""Settings of a strongly consistent proxy whose nodes may be down."""


class Away:
    """Restores a node's data of one kind after a block, as if the node had missed all writes within it."""

    def __init__(self, nodes, number, kind="objects"):
        self._objects = nodes.device_root(number) / f"sd{number}" / kind
        self._kept = self._objects.with_name("kept")
        self._kind = kind
        self._journal = {}

    def _journal_files(self):
        return sorted(self._objects.with_name(journal.DIRECTORY).glob(f"{self._kind}.*"))

    def __enter__(self):
        self._journal = {path: path.read_bytes() for path in self._journal_files()}  # Merges move rows out of it.
        if self._objects.exists():
            eventually(self._is_copied, "its files are copied")

    def _is_copied(self):
        """Tries to copy the data. Server threads may still be creating and removing files after their responses."""
        shutil.rmtree(self._kept, ignore_errors=True)
        try:
            shutil.copytree(self._objects, self._kept)
        except shutil.Error, FileNotFoundError:
            return False
        return True

    def __exit__(self, *_):
        if self._objects.exists():
            missed = tempfile.mkdtemp(prefix="missed-", dir=self._objects.parents[2])
            self._objects.rename(missed)
            shutil.rmtree(missed, ignore_errors=True)
        if self._kept.exists():
            self._kept.rename(self._objects)
        for path in self._journal_files():
            if path not in self._journal:
                path.unlink()
        for path, data in self._journal.items():
            Fs().replace_file(str(path), data)
        forget_settings(self._objects.parent, self._kind)


def forget_settings(drive, datadir):
    """Removes the second copies of a drive's settings, so that its missing or older databases do not count as lost."""
    shutil.rmtree(drive / second_copy.DIRECTORY / datadir, ignore_errors=True)


def eventually(condition, what, patience_s=20.0):
    """Yields to other green threads until condition() holds. Raises AssertionError after patience_s."""
    deadline_s = green.monotonic() + patience_s
    while not condition():
        assert green.monotonic() < deadline_s, f"not within {patience_s:g} s: {what}"
        green.sleep(0.001)


@dataclass
class Answer:
    status: int
    headers: dict
    body: bytes


class ProxyClient:
    """Calls the proxy as a WSGI application."""

    def __init__(self, app):
        self.app = app

    def request(self, method, path, headers=(), body=b"", query="", chunks=None, environ=()):
        made = make_environ(method, path, query, headers, body, **dict(environ))
        if chunks is not None:
            made.pop("CONTENT_LENGTH", None)
            made["HTTP_TRANSFER_ENCODING"] = "chunked"
            made["wsgi.input"] = IteratorInput(chunks)
        elif "CONTENT_LENGTH" not in made and method in ("PUT", "POST"):
            made["CONTENT_LENGTH"] = "0"
            made["wsgi.input"] = BytesInput(b"")
        response = call(self.app, made)
        try:
            return Answer(response.status, response.headers, b"".join(response.body))
        finally:
            response.close()

    def open(self, method, path, headers=()):
        """Returns a response whose body the caller must read and close."""
        return call(self.app, make_environ(method, path, "", headers))

    def new_container(self, headers=()):
        """Creates a container with a unique name and returns its path."""
        path = f"/v1/AUTH_a/c{next(_numbers)}"
        assert self.put(path, headers).status == 201
        return path

    def get(self, path, headers=(), **more):
        return self.request("GET", path, headers, **more)

    def head(self, path, headers=(), **more):
        return self.request("HEAD", path, headers, **more)

    def put(self, path, headers=(), **more):
        return self.request("PUT", path, headers, **more)

    def post(self, path, headers=(), **more):
        return self.request("POST", path, headers, **more)

    def delete(self, path, headers=(), **more):
        return self.request("DELETE", path, headers, **more)
