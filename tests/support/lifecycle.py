"""Lifecycle rules for tests, and the container-lifecycle daemons of in-process storage nodes.

world = LifecycleWorld(nodes)
bucket = world.bucket(rule(expire(30)))
world.run(bucket, days=32)        one pass on every node, as if 32 days had passed
"""

from collections import Counter

from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.http.client.pool import ConnectionPool
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.lifecycle.bucket import BucketReader
from objstore.jobs.lifecycle.daemon import ContainerLifecycle
from objstore.jobs.lifecycle.discovery import BucketDiscovery
from objstore.jobs.lifecycle.removal import LifecycleRemover
from objstore.jobs.lifecycle.settings import ContainerLifecycleSettings
from objstore.ring.formats.ring_file import load
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.devices import Devices
from tests.support.identities import KEYED
from tests.support.object_filters import FilteredClient
from tests.support.s3_site import S3Site

DAY_S = 86400.0
LIFECYCLE = {"lifecycle": ""}
LONE_MARKERS = "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"


def configuration(*rules):
    return f"<LifecycleConfiguration>{''.join(rules)}</LifecycleConfiguration>".encode()


def rule(actions, conditions="", rule_id=None, status="Enabled"):
    named = "" if rule_id is None else f"<ID>{rule_id}</ID>"
    return f"<Rule>{named}<Filter>{conditions}</Filter><Status>{status}</Status>{actions}</Rule>"


def expire(days):
    return f"<Expiration><Days>{days}</Days></Expiration>"


def expire_on(date):
    return f"<Expiration><Date>{date}</Date></Expiration>"


def noncurrent(days, kept=None):
    newer = "" if kept is None else f"<NewerNoncurrentVersions>{kept}</NewerNoncurrentVersions>"
    age = "" if days is None else f"<NoncurrentDays>{days}</NoncurrentDays>"
    return f"<NoncurrentVersionExpiration>{age}{newer}</NoncurrentVersionExpiration>"


def abort(days):
    name = "AbortIncompleteMultipartUpload"
    return f"<{name}><DaysAfterInitiation>{days}</DaysAfterInitiation></{name}>"


def prefix(text):
    return f"<Prefix>{text}</Prefix>"


def tag(key, value):
    return f"<Tag><Key>{key}</Key><Value>{value}</Value></Tag>"


class LifecycleWorld:
    """A client and a daemon for each node.

    s3: The client.
    proxy: The daemons' own proxy.
    pipeline: That proxy with its filters. Its `faults` see only the daemons' requests.
    days: How far the daemons' clocks are ahead.
    """

    def __init__(self, nodes, inside=lambda app: app):
        self.nodes = nodes
        self.s3 = S3Site(nodes.proxy(), min_segment_size="1")
        self.proxy = nodes.proxy()
        self.pipeline = FilteredClient(self.proxy, inside=inside)
        self.days = 0
        self.restart()

    def restart(self):
        """Replaces the daemons with new ones, which remember no scan."""
        nodes, clock = self.nodes, SystemClock()
        self.ring = ring = load(nodes.directory / "container.ring.gz")
        peers = NodeClient("lifecycle", Timeouts(20, 20), ConnectionPool(KEYED))
        bare = nodes.proxy().app
        self.remover = LifecycleRemover(
            InternalClient(self.pipeline.app, "lifecycle"),
            InternalClient(bare.at_the_edge(bare), "lifecycle"),
            BucketReader(peers, lambda: ring),
            clock,
        )
        self.daemons = [
            ContainerLifecycle(
                ContainerLifecycleSettings.from_pairs({})[0],
                BucketDiscovery(
                    Devices(nodes.device_root(number), mount_check=False),
                    lambda: ring,
                    frozenset({"127.0.0.1"}),
                    nodes.port(number, "container"),
                    clock,
                ),
                self.remover,
                peers,
                clock,
                lambda: clock.now().seconds + self.days * DAY_S,
            )
            for number in range(nodes.node_count)
        ]

    def bucket(self, *rules, versioning=None):
        name = self.s3.bucket()
        if versioning is not None:
            self.set_versioning(name, versioning)
        if rules:
            self.set_rules(name, *rules)
        return name

    def set_rules(self, bucket, *rules):
        reply = self.s3("PUT", bucket, query=LIFECYCLE, body=configuration(*rules))
        assert reply.status == 200, reply.body

    def set_versioning(self, bucket, status):
        body = f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>".encode()
        assert self.s3("PUT", bucket, query={"versioning": ""}, body=body).status == 200

    def put(self, bucket, key, body=b"x", tags=""):
        """Stores an object and returns its version id, or None."""
        reply = self.s3("PUT", bucket, key, body=body, headers={"x-amz-tagging": tags} if tags else {})
        assert reply.status == 200
        return reply.headers.get("x-amz-version-id")

    def set_tags(self, bucket, key, tags, **query):
        body = f"<Tagging><TagSet>{tags}</TagSet></Tagging>".encode()
        assert self.s3("PUT", bucket, key, query={"tagging": "", **query}, body=body).status == 200

    def keys(self, bucket):
        return self.s3("GET", bucket).texts("Key")

    def versions(self, bucket):
        """Returns the version ids in listing order, with "marker" for each delete marker."""
        root = self.s3("GET", bucket, query={"versions": ""}).xml
        found = [each for each in root if each.tag in ("Version", "DeleteMarker")]
        return [each.findtext("VersionId") if each.tag == "Version" else "marker" for each in found]

    def run(self, bucket, days, without=()):
        """Runs the bucket's jobs on all nodes except `without`, and returns the sum of the counters."""
        self.days = days
        counts = Counter()
        for number, daemon in enumerate(self.daemons):
            jobs = [] if number in without else [job for job in daemon.jobs(EVERYTHING) if job.bucket == bucket]
            while jobs:
                for job in jobs:
                    counts.update(daemon.run(job))
                jobs = list(daemon.further_jobs())
        return counts

    def before_delete(self, action):
        """Calls `action` once, when the daemons' next DELETE is about to reach the proxy."""

        def fault(environ):
            if environ["REQUEST_METHOD"] == "DELETE" and fault in self.pipeline.faults:
                self.pipeline.faults.remove(fault)
                action()

        self.pipeline.faults.append(fault)
