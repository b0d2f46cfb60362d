"""Stores to copy to, a Source and a ledger in memory, and a relay that loses messages."""

import hashlib
import itertools
import selectors
import socket
import socketserver
import threading
from contextlib import contextmanager, suppress
from dataclasses import replace

from objstore.client.copying.stores import SourceUnavailable
from objstore.client.copying.version import ObjectVersion, VersionKind
from objstore.core.bucket_replication.targets import ReplicationTarget
from objstore.core.timestamp import Timestamp
from tests.clients import tools
from tests.s3.client import quoted
from tests.s3.minio import running_minio
from tests.support.importing import KEY, NEW, VERSIONING, import_cluster, ok, put_setting, s3_client
from tests.support.minio_start import MINIO
from tests.support.seaweedfs import running_seaweedfs

_numbers = itertools.count()


@contextmanager
def running_store(name, directory):
    """Yields the name, the address and the user of a new store: minio, seaweedfs, or else an objstore cluster."""
    if name == "minio":
        with running_minio(
            str(tools.from_conda_forge("minio", MINIO)), directory, ("root", KEY), "localhost"
        ) as address:
            yield name, address, "root"
    elif name == "seaweedfs":
        with running_seaweedfs(directory, ("root", KEY)) as address:
            yield name, address, "root"
    else:
        with import_cluster(directory / "cluster") as cluster:
            yield name, cluster.address, NEW


class TargetBucket:
    """A bucket in a running store. `record` reaches it through the relay, and `client` directly."""

    def __init__(self, store, relay):
        self.name, address, user = store
        self.relay, self.client, self.bucket = relay, s3_client(address, user), f"copy-{next(_numbers)}"
        kind, path = ("swift", "/auth/v1.0") if self.name == "swift" else ("s3", "")
        self.record = ReplicationTarget("there", kind, relay.url + path, user, KEY)

    def create_bucket(self, *, is_versioned=True, is_locked=False):
        ok(self.client.put(f"/{self.bucket}", b"", {"x-amz-bucket-object-lock-enabled": "true"} if is_locked else {}))
        if is_versioned and not is_locked:
            put_setting(self.client, f"/{self.bucket}?versioning", VERSIONING.format("Enabled"))

    def path(self, key="k"):
        return f"/{self.bucket}/{quoted(key)}"

    def ids(self, key="k"):
        """Returns the ids of a key's versions and delete markers, oldest first."""
        page = ok(self.client.get(f"/{self.bucket}", versions="", prefix=key)).xml
        return [row.findtext("VersionId") for row in page if row.tag in ("Version", "DeleteMarker")][::-1]

    def bodies(self, key="k"):
        """Returns the bodies of a key's versions, oldest first. A delete marker is None."""
        answers = [self.client.get(f"{self.path(key)}?versionId={each}") for each in self.ids(key)]
        return [each.body if each.status == 200 else None for each in answers]

    def current(self, key="k"):
        answer = self.client.get(self.path(key))
        return None if answer.status == 404 else ok(answer).body


class MemorySource:
    """A bucket whose methods for writing return the change that a daemon would pass on."""

    def __init__(self):
        self.stored, self.bodies = {}, {}
        self._times = (Timestamp.from_seconds(seconds) for seconds in itertools.count(1_700_000_000))

    def put(self, key, body=b"", *, parts=(), id=None, **fields):
        time, etag = next(self._times), hashlib.md5(body).hexdigest()
        if parts:
            digests = b"".join(hashlib.md5(part).digest() for part in parts)
            body, etag = b"".join(parts), f"{hashlib.md5(digests).hexdigest()}-{len(parts)}"
        self.bodies[time] = body
        fields = {"size_bytes": len(body), "etag": etag, "part_sizes": tuple(map(len, parts)), **fields}
        return self.change(ObjectVersion(key, id or time.normal, time), **fields)

    def mark(self, key, id=None):
        time = next(self._times)
        return self.change(ObjectVersion(key, id or time.normal, time, VersionKind.MARKER))

    def change(self, version, **fields):
        changed = self.stored[version.key, version.id] = replace(version, **fields)
        return changed

    def remove(self, version):
        return self.change(ObjectVersion(version.key, version.id, next(self._times), VersionKind.REMOVAL))

    def versions(self, key):
        found = [each for each in self.stored.values() if each.key == key and each.kind is not VersionKind.REMOVAL]
        return sorted(found, key=lambda each: each.time)

    def version(self, key, version_id):
        return self.stored.get((key, version_id))

    @contextmanager
    def open(self, version, span=None):
        if version.time not in self.bodies:
            raise SourceUnavailable("the body is gone")
        body = self.bodies[version.time][slice(span.start, span.stop) if span else slice(None)]
        yield (body[start : start + 65536] for start in range(0, len(body), 65536))


class MemoryLedger(dict):
    def read(self, key):
        return self.get(key, "")

    def write(self, key, text):
        self[key] = text
        if not text:
            del self[key]


class Relay(socketserver.ThreadingTCPServer):
    """Forwards connections to `upstream` while it is entered.

    is_down: Every connection is closed at its next request.
    loses_request, loses_response: Bytes of a request. The next request with them, or its response, is lost.
    blocks: Every request with these bytes is lost.
    writes: The first line of each request that is no GET or HEAD.
    """

    def __init__(self, upstream):
        super().__init__(("127.0.0.1", 0), None)
        self.upstream, self.url = upstream, "http://{}:{}".format(*self.server_address)
        self.is_down = self._is_closed = False
        self.loses_request = self.loses_response = self.blocks = None
        self.writes = []

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.02,)).start()
        return self

    def __exit__(self, *_):
        self._is_closed = True
        self.shutdown()
        self.server_close()

    def finish_request(self, request, _):
        is_cut = False
        with suppress(OSError), socket.create_connection(self.upstream) as server, selectors.PollSelector() as both:
            for each in (request, server):
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                both.register(each, selectors.EVENT_READ)
            while not self._is_closed:
                for ready in [key.fileobj for key, _ in both.select(0.02)]:
                    data = ready.recv(1 << 20)
                    if not data or self.is_down or (ready is server and is_cut):
                        return
                    if ready is server:
                        request.sendall(data)
                        continue
                    if any(each and each in data for each in (self.loses_request, self.blocks)):
                        self.loses_request = None
                        return
                    if self.loses_response and self.loses_response in data:
                        self.loses_response, is_cut = None, True
                    if data.startswith((b"PUT /", b"POST /", b"DELETE /")):
                        self.writes.append(data.partition(b" HTTP/")[0].decode())
                    server.sendall(data)
