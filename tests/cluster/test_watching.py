"""Listeners for events on real sockets, in a cluster whose three nodes each have a proxy."""

import http.client
import json
import threading
import time
from contextlib import contextmanager

import pytest

from objstore.admin.event_targets import EventTargets
from tests.cluster.test_configuration import done, first_decision, s3, three_peers
from tests.cluster.test_events import Site
from tests.s3.signing import Signer, sha256
from tests.support.cluster import PATIENCE_S, until
from tests.support.lifecycle import configuration, expire, prefix, rule

pytestmark = [pytest.mark.cluster, pytest.mark.long]


@contextmanager
def listening(machine, signer, target="/box?events=s3:ObjectCreated:*"):
    """Yields the keys of the events so far, and a thread that ends with the response. An error is added as a key."""
    connection, keys = http.client.HTTPConnection(*machine.address, timeout=4 * PATIENCE_S), []
    host = {"host": "{}:{}".format(*machine.address)}
    connection.request("GET", target, headers=host | signer.header("GET", target, host, sha256(b""), time.time()))
    socket, response = connection.sock, connection.getresponse()
    assert response.status == 200, response.read()

    def read():
        line = b""
        try:
            while piece := response.read1():
                *lines, line = (line + piece).split(b"\n")
                records = [record for each in lines for record in json.loads(each)["Records"] or ()]
                keys.extend(record["s3"]["object"]["key"] for record in records)
        except (OSError, http.client.HTTPException) as error:
            keys.append(error)

    reader = threading.Thread(target=read)
    reader.start()
    try:
        yield keys, reader
    finally:
        if reader.is_alive():
            socket.shutdown(2)
        reader.join()
        connection.close()


def watcher_count(machine):
    targets = EventTargets(machine.directory.etc)
    try:
        return len(targets._queues.watchers({}))
    finally:
        targets.close()


def test_a_listener_hears_every_node_and_ends_with_its_client_its_key_and_its_proxy(tmp_path):
    with three_peers(tmp_path) as peers:
        first, second, third = peers
        pairs = [json.loads(done(first, "user", "add-key", "admin:admin", "--json", "--secrets")) for _ in range(2)]
        signer, revoked = (Signer(pair["id"], pair["secret"]) for pair in pairs)
        assert first_decision(lambda: s3(first, signer, "PUT", "/box")[0]) == 200

        def put(machine, key):
            assert first_decision(lambda: s3(machine, signer, "PUT", f"/box/{key}", b"x")[0]) == 200

        put(second, "unwatched")
        with listening(first, signer) as (keys, _):
            names = [f"k{number}" for number in range(9)]
            for number, name in enumerate(names):
                put(peers[(number + 1) % 3], name)
            assert third.request("PUT", "/box/swift", b"x")[0] == 201
            until(lambda: len(keys) >= 10, "all events arrive")
            assert keys == [*names, "swift"] and watcher_count(second) == 1
        until(lambda: watcher_count(second) == 0, "the watcher leaves with its client", poll_s=0.5)

        with listening(second, revoked) as (keys, reader):
            done(first, "user", "revoke-key", revoked.access)
            until(lambda: not reader.is_alive(), "the response ends")
            assert keys == []

        with listening(third, signer) as (keys, reader), listening(first, signer) as (remaining, _):
            assert third.stop() == 0
            reader.join()
            assert keys == []  # The response was complete, so the stop did not have to abort it.
            put(second, "without-a-node")
            until(lambda: remaining == ["without-a-node"], "the event arrives while a node is down")
        for machine in peers:
            machine.assert_no_traceback()


def test_a_listener_for_removals_hears_both_expiry_daemons(tmp_path):
    site = Site(tmp_path, nodes=1, replicas=1)
    site.cluster.configure("object-expirer", "interval", 1, kind="object")
    for name in ("interval", "day_seconds"):
        site.cluster.configure("container-lifecycle", name, 1, kind="container")
    with site.cluster as cluster:
        site.s3.put("/box")
        site.s3.put("/box?lifecycle", configuration(rule(expire(1), prefix("old"))))
        with listening(cluster, site.s3.signer, "/box?events=s3:ObjectRemoved:*") as (keys, _):
            site.s3.put("/box/old", b"x")
            headers = {"x-auth-token": cluster.token("ann:user"), "x-delete-after": "2"}
            assert cluster.raw_request("PUT", "/v1/AUTH_ann/box/brief", b"x", headers)[0] == 201
            until(lambda: set(keys) == {"old", "brief"}, "both expirations arrive", 4 * PATIENCE_S)
