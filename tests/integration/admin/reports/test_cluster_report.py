"""Merging the nodes' reports into one health state. No unresponsive node is omitted."""

import pytest

from objstore.admin.fan_out import NodeResponses
from objstore.admin.reports.cluster_report import merge_reports, validate_report
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.rules import RingChange
from objstore.cluster.state.change_steps import ChangeSteps
from objstore.cluster.status.changes import space_returns
from objstore.cluster.status.policies import policy_lines
from objstore.cluster.strict_json import BadFields, Fields
from objstore.ring.formats.ring_file import load
from tests.support.cluster import objstore


@pytest.fixture
def directory(tmp_path):
    code, _, error = objstore("init", tmp_path / "c", "--nodes", 3, "--replicas", 3, "--port", 0, "--part-power", 4)
    assert code == 0, error
    return ClusterDirectory(tmp_path / "c")


def reason(what, node, text, severity="DEGRADED"):
    return {"severity": severity, "what": what, "node": node, "text": text, "step": "objstore doctor --cluster /there"}


def report(name, *reasons, lost=()):
    drive = {"name": "d1", "problem": "", "size_bytes": 100, "free_bytes": 50, "leaving": 0}
    node = {"name": name, "state": "ready", "drives": [drive], "daemons": []}
    lists = ("lost_elsewhere", "read_only", "stale", "event_targets", "replicated_buckets", "bucket_moves")
    verification = {"known_age_s": None, "drives": 0, "unverified": [], "unknown": []}
    rest = {**dict.fromkeys(lists, []), "drives_silent": 0, "verification": verification}
    return {"reasons": list(reasons), "nodes": [node], "lost": list(lost), **rest}


def others(**reports):
    return NodeResponses({name: validate_report(Fields(each, name)) for name, each in reports.items()})


def test_every_machine_has_its_nodes_and_reasons_and_the_worst_verdict_counts(directory):
    stale = reason("replication", "n2", "object replication of n2 ended its last pass 9 days ago", "DATA AT RISK")
    found = merge_reports(directory, report("n1", reason("full", "n1", "n1 d1: full")), others(n2=report("n2", stale)))
    assert found["verdict"] == "DATA AT RISK"
    assert [node["name"] for node in found["nodes"]] == ["n1", "n2"]
    assert [(each["node"], each["machine"]) for each in found["reasons"]] == [("n2", "n2"), ("n1", "")]


def test_a_node_that_is_silent_is_named_once(directory):
    heard = reason("unknown", "n2", "n2: its agent does not answer")
    silent = NodeResponses({}, {"n2": "Connection refused", "n3": "no answer"})
    found = merge_reports(directory, report("n1", heard), silent)
    assert [(node["name"], node["state"], node.get("problem")) for node in found["nodes"]] == [
        ("n1", "ready", None),
        ("n2", "silent", "Connection refused"),
        ("n3", "silent", "no answer"),
    ]
    assert [each["text"] for each in found["reasons"]] == [
        "n2: its agent does not answer",
        "the state of node n3 is unknown: it did not report its status: no answer",
    ]


def test_what_others_say_of_others_is_not_repeated(directory):
    told = [reason("unknown", "n1", "n1: its agent does not answer"), reason("ring", "n1", "n1: its ring differs")]
    own = reason("unknown", "n2", "n2: its disks did not answer within 1.5 s")
    found = merge_reports(directory, report("n1"), others(n2=report("n2", *told, own)))
    assert [each["text"] for each in found["reasons"]] == [own["text"]]


def test_a_backfill_is_reported_once_and_by_its_own_node_if_that_responds(directory):
    def relayed(*nodes):
        return [reason("votes", node, f"node {node} is backfilling") for node in nodes]

    def own(node):
        return reason("votes", node, f"drive {node}/d1 is backfilling")

    local = report("n1", own("n1"), *relayed("n2", "n3"))
    found = merge_reports(directory, local, others(n2=report("n2", own("n2"), *relayed("n1", "n3"))))
    assert sorted(each["text"].split()[1] for each in found["reasons"]) == ["n1/d1", "n2/d1", "n3"]


def test_a_direct_query_replaces_what_the_coordinator_saw_earlier(directory):
    relayed = [
        reason("unknown", "n2", "n2: Connection refused (last response 12 s ago)"),
        reason("unknown", "n3", "n3: object.ring.gz was copied there by hand and is kept"),
        reason("votes", "n4", "node n4 is backfilling 5 partitions"),
        reason("unknown", "n5", "the state of other nodes is unknown, because the ring coordinator has not reported"),
    ]
    responses = others(n2=report("n2"), n3=report("n3"))
    responses.problems.update(n4="no response", n5="no response")
    found = merge_reports(directory, {**report("n1", *relayed), "silent": ["n2"]}, responses)
    assert [each["text"] for each in found["reasons"]] == [
        "n3: object.ring.gz was copied there by hand and is kept",
        "the state of node n4 is unknown: it did not report its status: no response",
        "the state of node n5 is unknown: it did not report its status: no response",
    ]


def test_copies_that_are_missing_on_two_machines_are_counted_together(directory):
    devices = [device for device in load(directory.etc / "object.ring.gz").devices if device is not None]
    first, second = ([{"ip": device.ip, "port": device.port, "drive": device.device}] for device in devices[:2])
    alone = reason("copies", "", "object ring: 16 partitions with 2 of 3 replicas available")
    found = merge_reports(
        directory, report("n1", alone, lost=first), others(n2=report("n2", alone, lost=second), n3=report("n3"))
    )
    assert [each["text"] for each in found["reasons"]] == ["all of the objects have 1 of 3 replicas available"]
    assert found["verdict"] == "DATA AT RISK"


@pytest.mark.parametrize(("state", "words"), [("uncertain", "may be failing"), ("failing", "are failing")])
def test_a_policy_is_no_more_certain_of_failures_than_the_line_about_requests(state, words):
    failures = {"data": 0, "reads": -1, "writes": -1}
    row = {"name": "p", "scheme": "3", "is_erasure_coded": False, "drive_failures": failures, "node_failures": None}
    assert list(policy_lines({"policies": [row], "requests": {"state": state}}))[1].endswith(words)


UNREACHABLE = reason("unreachable", "n2", "node n2 is unreachable")
SLOW_DRIVE = reason("unknown", "n2", "drive n2/d1 did not respond within 1.2 s")


@pytest.mark.long
@pytest.mark.parametrize(
    ("own", "responses", "expected"),
    [
        ([], others(n2=report("n2")), False),
        ([], others(n2=report("n2", SLOW_DRIVE)), True),
        ([{**SLOW_DRIVE, "node": "n1"}], others(), True),
        ([reason("ring", "n2", "n2: its account.ring.gz differs")], others(n2=report("n2")), True),
        ([UNREACHABLE], NodeResponses({}, {"n2": "Connection refused"}), False),
        ([], NodeResponses({}, {"n2": "no response"}), True),
    ],
    ids=["healthy", "slow remote drive", "slow local drive", "different rings", "failed node", "late node"],
)
def test_the_tolerance_is_an_upper_bound_if_some_replicas_were_not_checked(directory, own, responses, expected):
    found = merge_reports(directory, report("n1", *own), responses)
    assert [each["is_upper_bound"] for each in found["policies"]] == [expected]
    assert any("may be too high" in line for line in policy_lines(found)) == expected


@pytest.mark.parametrize(
    "change",
    [
        {"reasons": [reason("full", "n2", "", "FINE")]},
        {"reasons": None},
        {"nodes": [{"name": "n2"}]},
        {"lost": [{"ip": "127.0.0.1"}]},
    ],
    ids=["severity", "reasons", "nodes", "lost"],
)
def test_what_is_no_report_is_refused(change):
    with pytest.raises(BadFields):
        validate_report(Fields({**report("n2"), **change}, "n2"))


def test_totals_cover_all_responding_nodes_and_count_a_shared_file_system_once(directory):
    def with_drives(name, *drives):
        found = report(name)
        usual = {"name": "d", "problem": "", "size_bytes": 100, "free_bytes": 40, "leaving": 0}
        found["nodes"][0] |= {"state": "ready", "drives": [usual | drive for drive in drives]}
        return found

    responses = others(n2=with_drives("n2", {}, {"problem": "missing"}))
    responses.problems["n3"] = "no response"
    totals = merge_reports(directory, with_drives("n1", {"sharing": 2}, {"sharing": 2}), responses)["totals"]
    assert (totals["size_bytes"], totals["free_bytes"]) == (200, 80)
    assert [totals[key] for key in ("nodes_running", "nodes", "drives_available", "drives")] == [2, 3, 3, 4]


def verified(name, age_s):
    return {**report(name), "verification": {"known_age_s": age_s, "drives": 1, "unverified": [], "unknown": []}}


def test_the_oldest_verification_is_unknown_while_a_node_is_silent(directory):
    whole = others(n2=verified("n2", 900), n3=verified("n3", 70))
    assert merge_reports(directory, verified("n1", 5), whole)["verification"]["age_s"] == 900
    partial = NodeResponses(others(n2=verified("n2", 3)).good, {"n3": "Connection refused"})
    found = merge_reports(directory, verified("n1", 5), partial)["verification"]
    assert (found["age_s"], found["known_age_s"], found["unknown"]) == (None, 5, ["n3"])
    with pytest.raises(BadFields):
        others(n2=verified("n2", "5"))


def test_the_latest_report_about_an_event_target_counts_whichever_node_has_it(directory):
    def delivering(name, error, reported_s):
        return {**report(name), "event_targets": [{"target": "hook", "error": error, "reported_s": reported_s}]}

    found = merge_reports(directory, delivering("n1", "", 1), others(n2=delivering("n2", "Connection refused", 2)))
    assert [each["error"] for each in found["event_targets"]] == ["Connection refused"]


def backfilling(name, *device_ids, added=0):
    stale = [{"ring": "object", "device_id": each, "partitions": [15]} for each in device_ids]
    change = {"ring_change": {**ChangeSteps(added_replicas=added)._asdict(), "is_paused": False}} if added else {}
    return {**report(name, reason("votes", name, f"drive {name}/d1 is backfilling")), "stale": stale, **change}


@pytest.mark.parametrize(
    ("stale_ids", "added", "health"),
    [([1], 0, "DEGRADED"), ([1, 2], 0, "DATA AT RISK"), ([1], 1, "OK"), ([1, 2], 2, "OK"), ([1, 2], 1, "DATA AT RISK")],
    ids=["one rebuild", "two rebuilds", "a new replica", "two new replicas", "a loss beside a new replica"],
)
def test_a_backfill_is_judged_by_the_replicas_that_were_lost(directory, stale_ids, added, health):
    responses = others(n2=backfilling("n2", *stale_ids), n3=backfilling("n3", added=added))
    assert merge_reports(directory, report("n1"), responses)["health"] == health


@pytest.mark.parametrize(("is_moving", "leaving", "waits"), [(True, 4, True), (True, 0, False), (False, 4, False)])
def test_no_further_drive_is_advised_while_data_leaves_the_full_one(directory, is_moving, leaving, waits):
    full = report("n2", reason("full", "n2", "drive n2/d1 is full (99.5% used) and refuses uploads; add drives"))
    full["nodes"][0]["drives"][0]["leaving"] = leaving
    (found,) = merge_reports(directory, {**report("n1"), "is_moving_data": is_moving}, others(n2=full))["reasons"]
    assert (found["step"].startswith("Wait."), "add drives" in found["text"]) == (waits, not waits)


@pytest.mark.parametrize(
    ("steps", "now_s", "copying_left_s", "when"),
    [
        (ChangeSteps(1, 2, 10, 90, 1000), 1010, None, "when step 1 has been copied, in no less than 80 s"),
        (ChangeSteps(1, 2, 10, 90, 1000), 1200, 600, "when step 1 has been copied, in about 10 min"),
        (ChangeSteps(2, 2, 90, 0, 1000), 1010, None, "within about 30 s"),
        (None, 1010, None, "within about 30 s"),
    ],
)
def test_the_advice_for_a_full_drive_says_when_its_space_returns(steps, now_s, copying_left_s, when):
    assert space_returns(steps and RingChange(steps), [{"left_s": copying_left_s}], now_s) == when


def test_a_wrong_server_that_every_node_notices_is_named_once(directory):
    wrong = reason("wrong-server", "", "10.0.0.3:6200: it belongs to another cluster")
    assert len(merge_reports(directory, report("n1", wrong), others(n2=report("n2", wrong)))["reasons"]) == 1
