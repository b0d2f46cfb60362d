"""objstore node address, and the agents of nodes that disagree about addresses. No storage server runs."""

import json
import shutil
import subprocess
import sys
from dataclasses import replace

import pytest

from objstore.admin.node.drive_keeper import DriveKeeper
from objstore.cli.cluster import address_wait
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation.readdressing import commit_readdressing, finish_readdressing, plan_readdressing
from objstore.cluster.local.identity import drive_guard, identity_of
from objstore.cluster.local.servers import scan_servers
from objstore.cluster.recovery.drive_places import node_places
from objstore.cluster.recovery.recovery_key import create_recovery_key
from objstore.cluster.recovery.survey import _inspect
from objstore.cluster.state import members
from objstore.cluster.state.node_state import parse_cluster_view
from objstore.ring.builder.file import load_builder
from objstore.ring.formats.ring_file import load
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process.table import objstore_processes
from tests.integration.cluster.test_opening import DyingFs, Killed
from tests.support.agents import Agents
from tests.support.cluster import PATIENCE_S, TODAY, objstore, until

SWAP = "n1=127.0.0.2", "n2=127.0.0.1"
ABSENT = "192.0.2.7"
"""An address for documentation. The tests only try to bind it."""


@pytest.fixture
def agents(tmp_path):
    with Agents(tmp_path) as made:
        first = made.first()
        made.join(), made.join()
        first.round()
        yield made


@pytest.fixture(scope="module")
def stopped(tmp_path_factory):
    with Agents(tmp_path_factory.mktemp("stopped")) as made:
        first = made.first()
        made.join(), made.join()
        first.round()
    return [node.directory.root for node in made.nodes]


@pytest.fixture
def copies(stopped, tmp_path):
    """The directories of three stopped nodes."""
    return [ClusterDirectory(shutil.copytree(root, tmp_path / root.name)) for root in stopped]


def address(directory, *words):
    return objstore("node", "address", "--cluster", directory.root, *words)


def move(nodes, *words):
    for node in nodes:
        node.stop()
        code, output, error = address(node.directory, *words, "--yes")
        assert code == 0, output + error
        node.ip = node.client().me.ip
    for node in nodes:
        node.start()


def files(directory):
    paths = (path for path in directory.etc.rglob("*") if path.is_file() and not path.name.endswith(".lock"))
    return {str(path.relative_to(directory.etc)): path.read_bytes() for path in paths}


def hosts(directory):
    """Returns the hosts of the members, of the drives of each ring, and of the servers."""
    rings = [load(path) for path in directory.etc.glob("*.ring.gz")]
    return (
        [node.ip for node in members.read(directory.etc).nodes],
        {tuple(host for each in ring.devices for host in {each.ip, each.replication_ip}) for ring in rings},
        {server.address[0] for server in scan_servers(directory)},
    )


def problems(coordinator):
    coordinator.round()
    return [node.problem for node in parse_cluster_view(coordinator.agent.facts(b"")).nodes]


def test_a_swap_keeps_every_drive_with_its_node_and_repeating_it_changes_nothing(copies):
    new = ["127.0.0.2", "127.0.0.1", "127.0.0.3"]
    for directory, own in zip(copies, new, strict=True):
        before, table = files(directory), load(directory.etc / "object.ring.gz")
        assert "moves from 127.0.0.1 to 127.0.0.2" in address(directory, *SWAP, "--dry-run")[1]
        assert address(directory, *SWAP)[0] == 2 and files(directory) == before

        assert address(directory, *SWAP, "--yes")[0] == 0
        assert hosts(directory) == (new, {tuple(new)}, {own})
        ring = load(directory.etc / "object.ring.gz")
        assert (ring.rows, ring.moves) == (table.rows, table.moves)
        after = files(directory)
        assert "has these addresses already" in address(directory, *SWAP, "--yes")[1] and files(directory) == after
    assert len({files(directory)["object.ring.gz"] for directory in copies}) == 1
    assert json.loads(address(copies[1], "--json")[1])["addresses"] == dict(zip(("n1", "n2", "n3"), new, strict=True))


def test_a_name_is_stored_as_people_type_it_and_ends_the_use_of_rsync(copies):
    assert address(copies[0], "n1=LocalHost.", "--yes")[0] == 0
    assert hosts(copies[0])[2] == {"localhost"}
    assert not any("rsync://" in server.ini.path.read_text() for server in scan_servers(copies[0]))
    assert objstore("config", "check", copies[0].root)[0] == 0


def test_a_proxy_on_all_interfaces_stays_and_a_server_that_was_edited_by_hand_follows(copies):
    directory = copies[0]
    for path, host in ((directory.proxy_conf, "0.0.0.0"), (directory.server_conf("n1", "object"), "127.0.0.8")):
        path.write_text(path.read_text().replace("bind_ip = 127.0.0.1", f"bind_ip = {host}"))
    assert "see: objstore node address" in objstore("config", "check", directory.root)[2]
    assert address(directory, "n1=127.0.0.9", "--yes")[0] == 0
    assert hosts(directory)[2] == {"0.0.0.0", "127.0.0.9"}


@pytest.mark.parametrize(
    ("words", "code", "reason"),
    [
        (["n1=127.0.0.2"], 1, "n1 and n2 would both have the address 127.0.0.2"),
        (["n9=127.0.0.9"], 1, "no node named 'n9'"),
        (["127.0.0.1=127.0.0.9"], 1, "n1 (127.0.0.1), n2 (127.0.0.2)"),
        (["n1=127.0.0.8", "n1=127.0.0.9"], 2, "n1 is given two addresses"),
    ],
)
def test_a_refused_change_changes_nothing(copies, words, code, reason):
    before = files(copies[0])
    found, _, error = address(copies[0], *words, "--yes")
    assert found == code and reason in error and files(copies[0]) == before


@pytest.mark.parametrize("word", ["n1", "n1=", "n1=0.0.0.0", "n1=10.0.0.7:6200", "n1=http://a", "n1=a\nworkers = 9"])
def test_an_invalid_address_is_wrong_usage(tmp_path, word, capsys):
    with pytest.raises(SystemExit, match="2"):
        address(ClusterDirectory(tmp_path), word)
    assert "expected" in capsys.readouterr().err


def test_a_node_whose_daemon_runs_as_a_service_of_its_own_is_not_changed(copies):
    conf = copies[0].server_conf("n1", "object")
    script = "import sys; from objstore.runtime.process.current import set_title; set_title(*sys.argv[1:]); input()"
    with subprocess.Popen([sys.executable, "-c", script, "object-replicator", "-", conf], stdin=subprocess.PIPE) as run:
        until(lambda: run.pid in [each.pid for each in objstore_processes()], "the process has its title")
        code, _, error = address(copies[0], *SWAP, "--yes")
        run.communicate(b"\n", PATIENCE_S)
    assert code == 1 and "its object-replicator is running" in error


@pytest.mark.long
@pytest.mark.parametrize("number", [0, 1], ids=["coordinator", "other node"])
def test_a_swap_that_is_killed_after_any_step_starts_no_server_and_is_then_finished(copies, tmp_path, number):
    original = copies[number]
    ids = [node.id for node in members.read(original.etc).nodes]
    commit_readdressing(original, plan_readdressing(original, {ids[0]: "127.0.0.2", ids[1]: "127.0.0.1"}), Fs())
    whole, counter = ClusterDirectory(shutil.copytree(original.root, tmp_path / "whole")), DyingFs(1000)
    finish_readdressing(whole, counter)
    assert 1000 - counter.left > 8
    for renames in range(1000 - counter.left):
        directory = ClusterDirectory(shutil.copytree(original.root, tmp_path / str(renames)))
        with pytest.raises(Killed):
            finish_readdressing(directory, DyingFs(renames))
        with pytest.raises(ConfigError, match="repeat objstore node address"):
            identity_of(load_cluster(directory.etc))
        assert address(directory, *SWAP, "--yes")[0] == 0
        assert hosts(directory) == hosts(whole)
        assert files(directory)["object.ring.gz"] == files(whole)["object.ring.gz"]


@pytest.mark.parametrize("changed", [0, 2], ids=["only the coordinator", "only another node"])
def test_nodes_that_disagree_exchange_neither_rings_nor_the_coordinators_role(agents, changed):
    first, _, third = agents.nodes
    move([agents.nodes[changed]], "n2=127.0.0.9")
    # Changes of the rings and of the members follow, which the coordinator would push.
    agents.join()
    before = files(third.directory)
    assert "run there: objstore node address --cluster DIR n2=ADDRESS" in problems(first)[2]
    code, _, error = agents.blocking(objstore, "node", "holder", third.directory.root)
    assert code == 1 and "objstore node address" in error and first.agent.membership.is_coordinator
    assert files(third.directory) == before and len(members.read(third.etc).nodes) == 3

    move(agents.nodes, "n2=127.0.0.9")
    assert problems(first) == [""] * 4 and third.ring() == first.ring()


def test_a_running_node_refuses_members_that_change_an_address(agents):
    membership = agents.nodes[1].agent.membership
    pushed = membership.members.with_node(replace(membership.me, ip="localhost"))
    with pytest.raises(members.MembersError, match="has the address localhost for n2, instead of 127.0.0.2"):
        membership.adopt(pushed)


def test_a_former_coordinator_takes_over_from_a_lost_one_with_the_new_addresses(agents):
    first, second, third = agents.nodes
    assert agents.blocking(objstore, "node", "holder", second.directory.root)[0] == 0
    second.round()
    second.stop()
    move([first, third], "n1=127.0.0.2", "n2=127.0.0.9")
    assert agents.blocking(objstore, "node", "holder", first.directory.root, "--lost")[0] == 0
    new = ("127.0.0.2", "127.0.0.9", "127.0.0.3")
    assert problems(first)[2] == "" and hosts(third.directory)[1] == {new}
    assert tuple(each.ip for each in load_builder(first.etc / "object.builder").devices) == new


def test_a_drive_whose_label_has_this_nodes_new_address_is_not_taken_for_its_own(agents):
    first, second, _ = agents.nodes

    def guard(node):
        server = scan_servers(node.directory)[0]
        return drive_guard(server, load_cluster(node.etc), Fs())

    for node in (first, second):
        create_recovery_key(node.etc, Fs())
        assert guard(node).problem("d1") == "" and DriveKeeper(node.directory).run_pass(PATIENCE_S) == []
    move([first, second], *SWAP)
    own, other, aside = (agents.root / name for name in ("m1/d1", "m2/d1", "aside"))
    (places,) = node_places(first.directory)
    assert places.has_used(_inspect(own)) and not places.has_used(_inspect(other))

    own.rename(aside), other.rename(own)
    assert "it belongs to n2, which had this node's address before" in guard(first).problem("d1")
    own.rename(other), aside.rename(own)
    assert guard(first).problem("d1") == guard(second).problem("d1") == ""


def test_the_doctor_names_the_command_instead_of_a_process(copies):
    assert f"{ABSENT}, is not an address of this machine" in address(copies[1], f"n2={ABSENT}", "--yes")[2]
    findings = json.loads(objstore("doctor", copies[1].root, "--json")[1])["findings"]
    (finding,) = [each for each in findings if each["what"] in ("address", "ports")]
    assert finding["text"].startswith(f"{ABSENT} is not an address of this machine")
    assert finding["fix"].endswith(f"objstore node address --cluster {copies[1].root} n2=ADDRESS")


@pytest.mark.parametrize(
    ("start", "advice"),
    [
        (f"{address_wait.__name__} as m; m.WAIT_S = 0; from objstore.cli.main import main; sys.argv[1:1] = ['up']", 0),
        ("objstore.cli.agent_server as m; main = m.main", 0),
        ("objstore.cli.server as m; main = lambda: m.run_server('object-server', None, None, None, None)", 1),
    ],
    ids=["up", "agent", "server"],
)
@pytest.mark.long
def test_a_start_without_the_address_ends_with_a_code_after_which_systemd_restarts(copies, start, advice):
    directory = copies[1]
    address(directory, f"n2={ABSENT}", "--yes")
    argument = (directory.root, directory.server_conf("n2", "object"))[advice]
    words = [TODAY[0], "-c", f"import sys, {start}; sys.exit(main())", argument]
    done = subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_S)
    assert done.returncode == 75 and "cannot listen" in done.stderr, done.stderr
    assert "objstore node address" in done.stderr.splitlines()[-1]
    unit = objstore("service", "install", directory.root, "--print")[1].splitlines()
    assert {"Restart=on-failure", "RestartPreventExitStatus=78"} <= set(unit)
