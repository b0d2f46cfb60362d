"""Clusters whose machines get other addresses, with real processes."""

import os
import subprocess
from contextlib import ExitStack, suppress

import pytest

from objstore.cluster.state import members
from objstore.ring.identity.drive_label import read_labels
from tests.cluster.test_configuration import first_decision
from tests.support.cluster import PATIENCE_S, TODAY, objstore, until
from tests.support.health import is_in_sync
from tests.support.machines import Machines
from tests.support.namespaces import Network, why_not
from tests.support.opened import FAST_REPAIR, SPREAD_S, growing_store
from tests.support.pods import Pod

pytestmark = [pytest.mark.cluster, pytest.mark.long]
SIZE_BYTES = 1_100_000
"""Too large to be packed, so that each replica is a file."""


def store(cluster, names):
    until(lambda: cluster.request("PUT", "/c")[0] in (201, 202), "the container exists", poll_s=1)
    bodies = {name: os.urandom(SIZE_BYTES) for name in names}
    for name, body in bodies.items():
        until(lambda: cluster.request("PUT", f"/c/{name}", body)[0] == 201, f"{name} is stored", poll_s=1)  # noqa: B023
    return bodies


def assert_serves(cluster, bodies):
    for name, body in bodies.items():
        until(lambda: cluster.request("GET", f"/c/{name}")[0] != 503, f"{name} is available", poll_s=1)  # noqa: B023
        assert cluster.request("GET", f"/c/{name}")[2] == body
    assert cluster.request("GET", "/c")[2].decode().split() == sorted(bodies)


def contents(drive):
    """Returns the id in a drive's label, and the files of the objects that store() has created."""
    files = set()
    for path in drive.rglob("*.data"):
        with suppress(FileNotFoundError):
            files |= {path.relative_to(drive)} if path.stat().st_size == SIZE_BYTES else set()
    return read_labels(drive)["object"].device_id, files


def test_no_data_changes_its_drive_in_a_swap_even_while_one_node_has_not_been_told(tmp_path):
    swap = "n1=127.0.0.2", "n2=127.0.0.1"
    with Machines(tmp_path) as machines:
        # Each drive has only a part of the objects, so a node that took another's place would hand its own off.
        first = machines.add(options=["--replicas", "2"])
        assert objstore("config", "set", first.directory.root, *FAST_REPAIR)[0] == 0
        second, third = machines.add(), machines.add()
        manifest = first.directory.etc / "rings.json"
        until(lambda: "true" not in manifest.read_text(), "the data has spread", SPREAD_S, 1)
        bodies = store(first, [f"old{number}" for number in range(24)])
        third.token()
        until(lambda: sum(len(contents(each.drives[0])[1]) for each in machines.all) == 48, "all replicas", poll_s=1)
        before = [contents(each.drives[0]) for each in machines.all]

        code, _, error = objstore("node", "address", first.directory.root, *swap, "--yes")
        assert code == 1 and "the node is running" in error
        for machine in (first, second):
            machine.stop()
            assert objstore("node", "address", machine.directory.root, *swap, "--yes")[0] == 0
        first.ip, second.ip = second.ip, first.ip
        first.start(), second.start()

        # The third node still takes each of the others for the other one. Every write needs one of them.
        until(lambda: "the caller expects another node" in first.logs(), "a request of the third node is refused")
        refused = bytes(SIZE_BYTES + 1)
        for number in range(12):
            assert third.request("PUT", f"/c/refused{number}", refused)[0] == 503
        until(lambda: "objstore node address" in objstore("status", first.directory.root)[1], "advice", poll_s=3)
        assert [contents(each.drives[0]) for each in machines.all] == before
        assert not [
            path
            for each in (first, second)
            for path in each.drives[0].rglob("*.data")
            if path.stat().st_size == len(refused)
        ]

        third.stop()
        assert objstore("node", "address", third.directory.root, *swap, "--yes")[0] == 0
        third.start()
        machines.wait_for_rings()
        until(lambda: is_in_sync(first), "the status is OK", SPREAD_S, 5)
        for machine in machines.all:
            for name, body in bodies.items():
                assert first_decision(lambda: machine.request("GET", f"/c/{name}")[0]) == 200  # noqa: B023
                assert machine.request("GET", f"/c/{name}")[2] == body
            machine.assert_no_traceback()
        assert [contents(each.drives[0]) for each in machines.all] == before


def test_a_grown_store_returns_after_all_its_machines_have_moved_onto_each_others_addresses(tmp_path):
    with growing_store(tmp_path, 3) as hosts:
        first, network = hosts[0], hosts[0].network
        first.start("--part-power", "4", "--proxy-workers", "1")
        first.run("config", "set", *FAST_REPAIR)
        bodies = store(first, [f"old{number}" for number in range(20)])
        for host in hosts[1:]:
            host.join(first).start()
        until(lambda: first.objstore("config", "diff", first.directory.root)[0] == 0, "no differences", poll_s=3)

        # The power fails while the data is still spreading, and the router has forgotten its leases.
        assert first.has_steps
        for host in hosts:
            host.crash()
        network.renumber({"m1": 2, "m2": 3, "m3": 1})
        words = [f"n{number}={network.address(host.name)}" for number, host in enumerate(hosts, 1)]
        waiting = first.start_unready()
        advice = f"objstore node address --cluster {first.directory.root} n1=ADDRESS"
        until(lambda: advice in first.output(), "the start names the command")
        code, output, _ = first.objstore("doctor", first.directory.root)
        assert code == 1 and advice in output and "ss -ltnp" not in output

        for host in hosts:
            host.run("node", "address", *words, "--yes")
            if host is first:
                first.wait_ready()
        assert waiting.poll() is None
        for host in hosts[1:]:
            host.start()
        first.wait_until_spread()
        bodies |= store(hosts[2], ["new"])
        for host in hosts:
            assert_serves(host, bodies)
            host.assert_no_traceback()
        assert first.objstore("check", first.directory.root)[0] == 0


def test_a_start_waits_for_an_address_that_is_not_up_yet(tmp_path):
    with growing_store(tmp_path, 1) as (host,):
        host.run("init", "--dev", "--bind", host.ip)
        host.network.renumber({host.name: 9})

        def start():
            process = host.start_unready()
            until(lambda: f"OBJSTORE_BIND=ADDRESS objstore up {host.directory.root}" in host.output(), "it waits")
            return process

        start()
        assert host.stop() == 0
        start()
        host.network.renumber({host.name: 1})
        host.wait_ready()
        assert host.request("PUT", "/c")[0] == 201


def test_machines_that_have_joined_by_name_follow_a_swap_by_themselves(tmp_path):
    if reason := why_not():
        pytest.skip(reason)
    with ExitStack() as stack:
        network = stack.enter_context(Network(["p1", "p2"]))
        first, second = pods = [Pod(tmp_path, network, plug, f"host-{plug}") for plug in network.names]
        roots = [pod.directory.root for pod in pods]
        for pod in pods:
            stack.callback(pod.close)

        def publish(**others):
            for pod in pods:
                pod.publish({f"{plug}.lan": network.address(plug) for plug in network.names} | others)

        publish(own="127.0.1.1")
        first.launch({}, *TODAY, "up", roots[0], "--dev", "--bind", "0.0.0.0", "--node-port", 6200, "--no-console")
        first.wait_ready()
        assert first.execute("config", "set", roots[0], *FAST_REPAIR)[0] == 0
        bodies = store(first, ["old"])
        assert "cannot reach that address" in first.execute("node", "token", roots[0], "--ip", "own", "--dry-run")[1]
        code, output = first.execute("node", "token", roots[0], "--ip", "P1.lan", "--yes")
        assert code == 0, output
        join = "join", "p1.lan:6199", "--token", output.split()[0], "--drives", tmp_path / "drive", "--dir", roots[1]
        code, output = second.execute(*join, "--ip", "own")
        assert code == 78 and "resolves to the loopback address 127.0.1.1" in output
        second.launch({}, *TODAY, *join, "--ip", "p2.lan")
        second.wait_ready()
        assert [node.ip for node in members.read(second.directory.etc).nodes] == ["p1.lan", "p2.lan"]
        assert first.execute("config", "diff", roots[0]) == (0, "no differences\n")

        for pod in pods:
            pod.stop()
        network.renumber({"p1": 2, "p2": 1})
        for pod in pods:
            pod.launch({})
        second.wait_for_output("p2.lan does not resolve to an address of this machine")
        publish()
        for pod in pods:
            pod.wait_ready()
        bodies |= store(second, ["new"])
        for pod in pods:
            assert_serves(pod, bodies)
            pod.assert_no_traceback()


def test_a_machine_that_joins_an_https_store_is_trusted_with_the_same_authority(tmp_path):
    with Machines(tmp_path) as machines:
        first = machines.add(options=["--tls-self-signed"])
        second = machines.add(has_console=True)

        def curl(url):
            words = ["curl", "-q", "-sf", "--noproxy", "*", "--cacert", first.directory.etc / "tls" / "ca.crt", url]
            return subprocess.run(words, capture_output=True, timeout=PATIENCE_S).returncode

        for url in (f"{second.endpoint}/healthcheck", second.console_url):
            until(lambda: curl(url.replace("http:", "https:")) == 0, f"{url} serves HTTPS", poll_s=1)  # noqa: B023
            assert curl(url) != 0
