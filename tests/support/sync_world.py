"""Both sides of container sync over real in-process storage servers, with fault injection on the link between them.

    with StorageNodes(tmp_path) as nodes:
        world = SyncWorld(nodes)
        world.here.put(f"{world.near}/o", body=b"x")
        world.passes()
        world.there.get(f"{world.far}/o")
        world.close()

Both containers are on the same servers. The remote side has its own proxy and filters, behind an auth filter that
denies everything. Call write_realms() before the servers start. Several worlds may be used in sequence.
"""

import itertools
import logging
from collections import Counter
from urllib.parse import unquote_to_bytes, urlsplit

from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.core.http.headers import environ_key
from objstore.core.limits import Limits
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.response import page
from objstore.http.wsgi.subrequest import BytesInput, IteratorInput, call
from objstore.jobs.sync.daemon import ContainerSyncDaemon, sync_share_of
from objstore.jobs.sync.peer import RemoteCluster
from objstore.jobs.sync.settings import ContainerSyncDaemonSettings
from objstore.proxy.middleware import gatekeeper
from objstore.proxy.middleware.objects.slo.filter import Slo
from objstore.proxy.middleware.objects.slo.settings import SloSettings
from objstore.proxy.middleware.objects.symlink import Symlink, SymlinkSettings
from objstore.proxy.middleware.objects.versioning.filter import VersionedWrites
from objstore.proxy.middleware.objects.versioning.settings import VersionedWritesSettings
from objstore.proxy.middleware.signed.container_sync import ContainerSyncFilter as FarFilter
from objstore.proxy.middleware.signed.container_sync import ContainerSyncFilterSettings as FarSettings
from objstore.ring.formats.ring_file import load
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.sync_realms import FILE_NAME, load_realms
from objstore.runtime.disk.devices import Devices
from objstore.storage.db.container.broker import KIND, ContainerBroker
from objstore.storage.db.database import Databases
from tests.support.object_filters import FilteredClient
from tests.support.pipeline import make_environ

REALMS = """[realm]
key = first
key2 = second
cluster_one = http://one.example/v1/
cluster_two = http://two.example/v1/
"""
_numbers = itertools.count()


def write_realms(directory, text=REALMS):
    (directory / FILE_NAME).write_text(text)


class _Answer:
    def __init__(self, response):
        self.status, self.headers = response.status, response.headers
        self._response = response

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._response.close()

    def read_all(self, limit_bytes):
        return self._response.read(limit_bytes)


class Way:
    """A fake of the sync daemon's HTTP client.

    lie(method, path): Returns an exception to raise, a status to respond with, or None.
    seen: The (method, path) of each request.
    """

    def __init__(self, app):
        self._app = app
        self.lie = lambda method, path: None
        self.seen = []
        self.environs = []

    def open(self, method, url, headers=(), body=b"", length=None):
        parts = urlsplit(url)
        path = unquote_to_bytes(parts.path).decode("latin-1")
        self.seen.append((method, path))
        lie = self.lie(method, path)
        if isinstance(lie, Exception):
            raise lie
        environ = make_environ(method, path, parts.query, REMOTE_ADDR="192.0.2.7")
        for name, value in headers:
            environ[environ_key(name)] = value
        content_type = environ.pop("HTTP_CONTENT_TYPE", None)
        if content_type is not None:
            environ["CONTENT_TYPE"] = content_type
        if method == "PUT":
            environ["CONTENT_LENGTH"] = str(len(body) if length is None else length)
            environ["wsgi.input"] = BytesInput(body) if length is None else IteratorInput(iter(body), length)
        self.environs.append(dict(environ))  # The destination adds its own headers.
        return _Answer(call(page(lie) if lie else self._app, environ))

    def asked(self):
        """Returns how often each method was used since the previous call."""
        found = Counter(method for method, _ in self.seen)
        self.seen = []
        return dict(found)


def _denying(app):
    def auth(environ, start_response):
        environ[keys.AUTHORIZE] = lambda request: page(401)
        return app(environ, start_response)

    return auth


class SyncWorld:
    """A synced pair. name: The local container's name. target: Its sync target. far: The remote container."""

    def __init__(self, nodes, root="//realm/two", key="secret", **filter_options):
        number = next(_numbers)
        self.name = f"c{number}"
        self.near, self.far = f"/v1/AUTH_a/{self.name}", f"/v1/AUTH_b/d{number}"
        target = f"{root}/AUTH_b/d{number}"
        self.nodes = nodes
        self.here = FilteredClient(nodes.proxy())
        self.there = FilteredClient(nodes.proxy())
        self.cluster = load_cluster(nodes.directory)
        self.ring = load(nodes.directory / "container.ring.gz")
        self._realms = load_realms(nodes.directory / FILE_NAME)
        self.way = Way(self._far_side(nodes.proxy().app, filter_options))
        self.near_faults = []
        assert self.here.put(self.near, {"X-Container-Sync-To": target, "X-Container-Sync-Key": key}).status == 201
        assert self.there.put(self.far, {"X-Container-Sync-Key": "secret"}).status == 201
        self.daemons = [self.daemon(node) for node in range(nodes.node_count)]

    def _far_side(self, proxy, options):
        settings, problems = FarSettings.from_pairs(options)
        assert not problems
        realms = self._realms
        app = VersionedWrites(Symlink(proxy, SymlinkSettings()), VersionedWritesSettings(), Limits())
        app = _denying(Slo(app, SloSettings()))
        app = gatekeeper.filter_factory({})(FarFilter(app, settings, lambda: realms))
        return proxy.at_the_edge(app)

    def know(self, text):
        """Replaces the realms of the daemons. The remote side and the servers keep theirs."""
        file = self.nodes.directory / "known.conf"
        file.write_text(text)
        self._realms = load_realms(file)

    def _near_side(self):
        proxy = self.nodes.proxy().app

        def faulty(environ, start_response):
            for fault in self.near_faults:
                answer = fault(environ)
                if answer is not None:
                    return answer(environ, start_response)
            return proxy(environ, start_response)

        return proxy.at_the_edge(Slo(Symlink(faulty, SymlinkSettings()), SloSettings()))

    def daemon(self, node, **settings):
        found, problems = ContainerSyncDaemonSettings.from_pairs({"allowed_sync_hosts": "127.0.0.1", **settings})
        assert not problems
        port = self.nodes.port(node, "container")
        return ContainerSyncDaemon(
            found,
            Devices(str(self.nodes.device_root(node)), False),
            Databases(KIND, logging.getLogger("test")),
            self.cluster.secrets,
            lambda: self._realms,
            lambda device, partition: sync_share_of(self.ring, {"127.0.0.1"}, port, device, partition),
            RemoteCluster([self.way]),
            InternalClient(self._near_side(), "sync under test"),
            SystemClock(),
        )

    def restart(self):
        """Replaces the daemons with new ones, which have only the state on disk."""
        self.daemons = [self.daemon(node) for node in range(self.nodes.node_count)]

    def passes(self, count=1, nodes=None):
        """Runs `count` passes of each daemon and returns the summed counts."""
        total = Counter()
        for _ in range(count):
            for daemon in self.daemons if nodes is None else [self.daemons[node] for node in nodes]:
                daemon._suppressed_until.clear()
                for job in daemon.jobs(EVERYTHING):
                    total.update(daemon.run(job))
        return dict(total)

    def primaries(self):
        """Returns the nodes that have the container."""
        return [node for node, daemon in enumerate(self.daemons) if any(daemon.jobs(EVERYTHING))]

    def points(self):
        """Returns (tried, done, last row) for the database of every primary."""
        found = []
        for daemon in self.daemons:
            for job in daemon.jobs(EVERYTHING):
                broker = ContainerBroker(
                    daemon.databases.at(job.location.device_path, job.location.partition, job.location.hash)
                )
                info = broker.info()
                last = broker.database.read(
                    lambda connection: connection.execute("SELECT max(ROWID) FROM object").fetchone()[0]
                )
                found.append((info.x_container_sync_point1, info.x_container_sync_point2, last))
        return found

    def close(self):
        """Stops syncing these containers."""
        for path in (self.near, self.far):
            answer = self.here.post(path, {"X-Remove-Container-Sync-To": "x", "X-Remove-Container-Sync-Key": "x"})
            assert answer.status == 204
