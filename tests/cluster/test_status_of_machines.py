"""The status of a cluster of machines while one of them is filled, and after some have died."""

import json

import pytest

from tests.support.cluster import PATIENCE_S, until
from tests.support.machines import Machines

pytestmark = pytest.mark.long
SIZE = 1 << 20


def status(machine, *options):
    return machine.objstore("status", machine.directory.root, *options)[1]


def test_a_new_node_learns_the_size_from_another_and_is_not_counted_once_it_is_dead(tmp_path):
    with Machines(tmp_path) as machines:
        first = machines.add()
        first.request("PUT", "/c")
        for number in range(12):
            first.request("PUT", f"/c/{number}", bytes(SIZE))
        second = machines.add()

        def rows():
            return [row for row in json.loads(status(first, "--all", "--json"))["progress"] if row["total_bytes"]]

        (row,) = until(rows, "the coordinator shows the other node's progress")
        assert row["drives"] == ["n2/d1"] and 3 * SIZE < row["total_bytes"] < 15 * SIZE

        second.crash()
        until(lambda: "(last response" in status(first, "--verbose"), "the node is missed")
        assert "Nodes:    1 of 2 running" in status(first) and "backfilling" not in status(first, "--verbose")


def test_requests_count_as_served_after_the_loss_of_one_of_three_machines(tmp_path):
    with Machines(tmp_path) as machines:
        first, _, last = machines.add(), machines.add(), machines.add()
        until(lambda: "survive the loss of any one" in status(first, "--all"), "the data has spread", 3 * PATIENCE_S)
        until(lambda: status(first).startswith("Health: OK"), "the coordinator has seen that")

        last.crash()
        until(lambda: "(last response" in status(first, "--verbose"), "the node is missed")
        assert first.request("PUT", "/c")[0] == 201
        for scope in (), ("--all",):
            until(lambda scope=scope: "served by the remaining" in status(first, *scope), "status says so")


@pytest.mark.parametrize("options", [(), ("--encrypt-traffic",)], ids=["plain", "encrypted"])
def test_the_last_of_four_nodes_reports_the_outage_without_the_coordinator(tmp_path, options):
    with Machines(tmp_path) as machines:
        *lost, last = machines.add(options=options), machines.add(), machines.add(), machines.add()
        machines.wait_for_rings()
        root = last.directory.root
        until(lambda: last.request("PUT", "/c")[0] < 300, "the cluster accepts writes")
        until(lambda: "OUTAGE" not in (text := status(last)) and "unreachable" not in text, "all nodes respond")

        for machine in lost:
            machine.crash()
        assert last.request("PUT", "/c/o", b"data")[0] == 503
        for scope in (), ("--all",):
            code, text, _ = last.objstore("status", root, *scope)
            assert code == 1 and text.startswith("Health: OUTAGE. Requests are failing"), text
            assert all(f"Cause: node {machine.name} is unreachable" in text for machine in lost), text
            assert "doctor" not in text and f"{root}: ready" not in text
        until(lambda: last.objstore("ready", root)[0] == 1, "the proxy is not ready")


def test_status_stays_ok_while_three_machines_join(tmp_path):
    def watch():
        report = json.loads(status(first, "--json"))
        # A test machine may be nearly full, or miss a deadline.
        problems.extend(
            each["text"] for each in report["reasons"] if each["what"] != "near-full" and " within " not in each["text"]
        )
        return report

    problems = []
    with Machines(tmp_path) as machines:
        first = machines.add()
        first.request("PUT", "/c")
        for number in range(60):
            first.request("PUT", f"/c/{number}", bytes(SIZE))
        for _ in range(3):
            machines.add()
            watch()
        until(lambda: not watch()["change"], "the change has ended", 10 * PATIENCE_S, 4)
        # Status claims no tolerance while a node's report is late.
        until(lambda: watch()["machines"]["requests_survive"], "the cluster survives the loss of a machine", poll_s=4)
        assert problems == []
