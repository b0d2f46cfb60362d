"""A proxy and real servers with an erasure-coded default policy, whose segments are small."""

import json
import random
import zlib
from contextlib import contextmanager
from hashlib import md5

import pytest

from objstore.core.policy import ErasureScheme
from objstore.core.wire.consistency.times import NOTHING
from objstore.proxy.server.consistency.promises import PromiseOutcome, PromiseRound
from objstore.storage.erasure.layout import fragment_size
from tests.support.bit_rot import as_swift
from tests.support.packed import write_only_files
from tests.support.storage_nodes import StorageNodes

SEGMENT = 20_000
SMALL, LARGE = 3000, 10 * SEGMENT + 7
"""Sizes of a body that the proxy holds in memory, and of one that it streams."""


def body_of(size, seed=0):
    return random.Random(seed).randbytes(size)


class Site:
    """One object name in a new container. Servers are named by the index of the object's fragment that they hold."""

    def __init__(self, nodes, **settings):
        self.nodes = nodes
        self._settings = settings
        self.proxy = self.new_proxy()
        self.container = self.proxy.new_container()
        self.path = f"{self.container}/o"
        self._place = self.proxy.app._services.object_place(0, *self.path.split("/")[2:])
        self.holders = [node.id for node in self._place.primaries]

    def new_proxy(self, **settings):
        """Returns a proxy that knows of no failed server."""
        return self.nodes.proxy(**self._settings | settings)

    def put(self, body, headers=(), **more):
        return self.proxy.put(self.path, headers, body=body, **more)

    def get(self, headers=(), without=()):
        with self.away(*without):
            return self.new_proxy().get(self.path, headers)

    @contextmanager
    def refusing(self, is_refused):
        """Makes object servers respond with 503 if is_refused(index, environ). Handoffs have the index None."""
        indexes, before = {node: index for index, node in enumerate(self.holders)}, self.nodes.refuses
        self.nodes.refuses = lambda kind, node, environ: (
            before(kind, node, environ) or (kind == "object" and is_refused(indexes.get(node), environ))
        )
        try:
            yield
        finally:
            self.nodes.refuses = before

    def away(self, *indexes):
        return self.refusing(lambda index, _: index in indexes)

    def interrupted_put(self, body, *, prepared, committed=(), headers=()):
        """Leaves the state of a small PUT whose proxy has failed after these servers had prepared and committed it."""

        def is_refused(index, environ):
            return index not in {"PUT": prepared, "COMMIT": committed}.get(environ["REQUEST_METHOD"], [index])

        with self.refusing(is_refused):
            assert self.new_proxy().put(self.path, headers, body=body).status == 503

    def promise_to_rival(self, *indexes):
        """Has these servers promise the unused name to another write. Returns a function that releases the promises."""
        services, members = self.proxy.app._services, self._place.primaries
        rival = PromiseRound(services, self._place, [("Host", "localhost")], use_replication=False)
        stamp = services.clock.now()
        assert rival.acquire(stamp, NOTHING) is PromiseOutcome.GIVEN
        rival.withdraw(stamp, [node for node in members if node.index not in indexes])
        return lambda: rival.withdraw(stamp, [members[index] for index in indexes])

    def files(self, index):
        node = self.holders[index]
        return sorted(self.nodes.device_root(node).glob(f"sd{node}/objects/*/*/{self._place.digest.hex()}/*.*"))

    def damage(self, index, segment):
        """Flips a bit in one fragment of an archive."""
        (file,) = self.files(index)
        data = bytearray(file.read_bytes())
        data[segment * fragment_size(self.nodes.scheme, SEGMENT) + 80] ^= 1
        file.write_bytes(data)

    def unseal(self):
        """Makes the archives what Swift would have written: without seals, and with only an ETag."""
        for index in range(len(self.holders)):
            (file,) = self.files(index)
            data = bytearray(file.read_bytes())
            for at in range(0, len(data), fragment_size(self.nodes.scheme, SEGMENT)):
                data[at + 25 : at + 53] = bytes(28)
                data[at + 67 : at + 71] = zlib.crc32(data[at : at + 59]).to_bytes(4, "little")
            file.write_bytes(data)
            as_swift(file, etag=md5(data).hexdigest())

    def listing(self):
        rows = json.loads(self.proxy.get(self.container, query="format=json").body)
        return [(row["name"], row["bytes"], row["hash"]) for row in rows]


@contextmanager
def running(directory, data_count, parity_count, *, spare=0, has_channels=False):
    """Without write channels, Site.refusing() sees every write."""
    scheme = ErasureScheme(data_count, parity_count, segment_size=SEGMENT)
    settings = {"consistency": "strong", "error_suppression_limit": "1000"}
    with StorageNodes(directory, scheme.fragment_count + spare, scheme=scheme, **settings) as nodes:
        yield nodes if has_channels else nodes.decline_write_channels()


@pytest.fixture(scope="module")
def coded_nodes(tmp_path_factory):
    with running(tmp_path_factory.mktemp("coded"), 2, 2) as nodes:
        yield nodes


@pytest.fixture
def site(coded_nodes, monkeypatch):
    """Its archives are files of any size, which Site.files() finds."""
    write_only_files(monkeypatch)
    return Site(coded_nodes)


@pytest.fixture(scope="module", autouse=True)
def large_objects_are_files(low_threshold):
    """A module about packed archives overrides this."""
