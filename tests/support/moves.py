"""Moves of buckets between the policies of in-process storage nodes.

world = MoveWorld(nodes)
world.start(bucket, "silver")       as an operator
world.advance(bucket)               one phase further, without converting anything
world.finish(bucket)                the container-movers of all nodes run until the move has ended
"""

import json
import logging
from collections import Counter
from dataclasses import replace

from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.core.bucket_move import hidden_containers
from objstore.core.entries import HAS_ENTRIES, names_entry, null_name
from objstore.core.names import wsgi_of
from objstore.http.client.pool import ConnectionPool
from objstore.http.wsgi.environ import RESELLER
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.moves import MOVES
from objstore.jobs.move.daemon import ContainerMover
from objstore.jobs.move.settings import ContainerMoverSettings
from objstore.ring.formats.ring_file import load
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.devices import Devices
from objstore.storage.db.container.broker import KIND
from objstore.storage.db.database import Databases
from tests.support.identities import KEYED
from tests.support.s3_site import S3Site

ACCOUNT = "AUTH_a"
OPERATOR = {RESELLER: True}
_AS_STORED = {"x-backend-allow-reserved-names": "true", "x-backend-open-expired": "true"}


class MoveWorld:
    """A client and a container-mover for each node. They share one proxy, so that no change waits for a lease.

    proxy: A client of the bare proxy.
    s3: A client of the S3 API, whose `swift` uses the Swift API with all filters.
    """

    def __init__(self, nodes, inside=lambda app: app):
        self.nodes = nodes
        self.proxy = nodes.proxy()
        self.s3 = S3Site(self.proxy, inside=inside, min_segment_size="1")
        self.policies = self.proxy.app.infos.services.cluster.policies
        self.client = InternalClient(self.proxy.app, "mover under test")
        self.environ = self.client.services()
        self.service = self.environ[MOVES]
        self.databases = Databases(KIND, logging.getLogger("test"))
        self.peers = NodeClient("mover", Timeouts(20, 20), ConnectionPool(KEYED))
        self.restart()

    def close(self):
        self.databases.close()
        self.peers.close()

    def restart(self, **settings):
        """Replaces the daemons with new ones, which remember no scan."""
        nodes, ring = self.nodes, load(self.nodes.directory / "container.ring.gz")
        self.daemons = [
            ContainerMover(
                replace(ContainerMoverSettings.from_pairs(settings)[0], grace_seconds=0),
                Devices(nodes.device_root(number), mount_check=False),
                self.databases,
                lambda: ring,
                frozenset({"127.0.0.1"}),
                nodes.port(number, "container"),
                self.client,
                self.peers,
                self.policies,
                SystemClock(),
            )
            for number in range(nodes.node_count)
        ]

    def request(self, method, bucket, policy="", environ=OPERATOR):
        return self.proxy.request(method, f"/v1/{ACCOUNT}/{bucket}", query=f"bucket-move={policy}", environ=environ)

    def report(self, bucket, policy=""):
        answer = self.request("GET", bucket, policy)
        assert answer.status == 200, answer.body
        return json.loads(answer.body)

    def start(self, bucket, policy):
        answer = self.request("POST", bucket, policy)
        assert answer.status == 202, answer.body

    def record(self, container):
        return self.service.read(self.environ, ACCOUNT, container).info.move

    def advance(self, container, phases=1):
        for _ in range(phases):
            seen = self.service.read(self.environ, ACCOUNT, container)
            self.service.store(self.environ, ACCOUNT, container, seen, seen.info.move.advanced())

    def convert(self, container, name):
        move = self.record(container)
        return self.service.convert(self.environ, (ACCOUNT, container, name), move.source, move.target, None)

    def run(self, without=()):
        """Runs one pass on all nodes except `without`, and returns the sum of the counters."""
        counts = Counter()
        for number, daemon in enumerate(self.daemons):
            for job in [] if number in without else list(daemon.jobs(EVERYTHING)):
                counts.update(daemon.run(job))
        return counts

    def finish(self, bucket, without=()):
        counts = Counter()
        for _ in range(5):
            counts += self.run(without)
            if not self.record(bucket).is_running:
                return counts
        raise AssertionError(f"the move has not ended: {self.record(bucket)}, {counts}")

    def move(self, bucket, policy):
        self.start(bucket, policy)
        return self.finish(bucket)

    def holders(self, container, name):
        """Returns the names of the policies that have an object under this name."""
        path = wsgi_of(f"/v1/{ACCOUNT}/{container}/{name}")
        return [
            policy.name
            for policy in self.policies
            if self.proxy.head(path, {**_AS_STORED, "x-backend-storage-policy-index": str(policy.index)}).status == 200
        ]

    def stored(self, bucket):
        """Returns the policies that have each listed object or entry of a bucket and of its hidden containers."""
        found = {}
        for container in (bucket, *hidden_containers(bucket)):
            path = f"/v1/{ACCOUNT}/{container}"
            has_versions = f"x-container-sysmeta-{HAS_ENTRIES}" in self.proxy.head(path, _AS_STORED).headers
            for page in self.client.pages(path, is_of_versions=has_versions):
                for name in (row["name"] for row in page.rows):
                    # A request for a key would find its current entry, whereas the row is that of the null entry.
                    is_null = has_versions and not names_entry(name)
                    found[container, name] = self.holders(container, null_name(name) if is_null else name)
        return found
