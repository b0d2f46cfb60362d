"""objstore init --zone, join, node token and node holder: what they say, without starting anything."""

import argparse
import io
import re
import subprocess
from functools import partial

import pytest

from objstore.admin.users.owner import OWNER, set_owner_key
from objstore.cli.cluster import join_places
from objstore.cli.cluster.options import tls_options
from objstore.cli.doctor.schemes import scheme_warnings
from objstore.cli.terminal import CommandError, Terminal
from objstore.cluster.agent.client import CoordinatorClient
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.self_signed import SelfSignedFiles
from objstore.cluster.local.servers import scan_server
from objstore.cluster.setup.ini_defaults import set_entries
from objstore.cluster.state.members import read
from objstore.cluster.trust import join_token as tokens
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.server_certificate import certificate_names
from tests.support.agents import Agents
from tests.support.cluster import objstore
from tests.support.ports import PortBlock

TOKEN = tokens.new("fe" * 32, "127.0.0.1:6199").text()


@pytest.fixture
def ports():
    block = PortBlock()
    yield ["--agent-port", block.first, "--node-port", block.first + 10, "--port", block.first + 1]
    block.release()


def init(tmp_path, ports, *more):
    drives = tmp_path / "m1" / "d1", tmp_path / "m1" / "d2"
    return objstore("init", tmp_path / "c1", "--zone", "z1", "--drives", *drives, "--ip", "127.0.0.1", *ports, *more)


@pytest.mark.long
def test_init_with_a_zone_prints_the_two_lines_to_run_next(tmp_path, ports):
    code, output, error = init(tmp_path, ports)
    assert code == 0, error
    lines = output.splitlines()
    assert lines[-2].strip() == f"objstore up {tmp_path / 'c1'}"
    found = re.fullmatch(
        r"objstore join (127\.0\.0\.1:\d+) --token (\S+) --zone z2 --drives PATH \.\.\.", lines[-1].strip()
    )
    assert tokens.parse(found[2]).address == found[1]
    (node,) = read(tmp_path / "c1" / "etc").nodes
    assert (node.name, node.zone, node.zone_number) == ("n1", "z1", 1)


@pytest.mark.long
def test_a_cluster_of_one_node_passes_its_checks_and_says_when_it_is_not_running(tmp_path, ports):
    init(tmp_path, ports)
    assert objstore("config", "check", tmp_path / "c1")[0] == 0
    code, _, error = objstore("node", "token", tmp_path / "c1")
    assert code == 1 and "Connection refused" in error


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (["--zone", "z 1"], "zone 'z 1': expected 1 to 32 letters, digits and any of ._-"),
        (["--ip", "192.0.2.1"], "does not belong to this machine; choose another with --ip or --agent-port"),
        (["--replicas", "0"], "expected 1 to 100"),
    ],
    ids=["zone", "ip", "replicas"],
)
def test_init_says_what_is_wrong_and_leaves_nothing(tmp_path, ports, arguments, reason):
    code, _, error = init(tmp_path, ports, *arguments)
    assert code == 78 and reason in error
    assert not (tmp_path / "c1" / "etc").exists()


def test_a_zone_without_drives_is_wrong_usage(tmp_path):
    code, _, error = objstore("init", tmp_path / "c", "--zone", "z1")
    assert code == 2 and "--zone and --drives must be used together" in error


@pytest.mark.parametrize(
    ("address", "token", "code", "reason"),
    [
        ("10.0.0.1", TOKEN, 2, "'10.0.0.1': expected HOST:PORT"),
        ("10.0.0.1:99999", TOKEN, 2, "expected HOST:PORT"),
        ("127.0.0.1:6199", "", 2, "--token is not a join token"),
        ("127.0.0.1:6199", TOKEN[:-4], 2, "--token is incomplete or damaged"),
        ("127.0.0.1:1", TOKEN, 1, "127.0.0.1:1: Connection refused"),
    ],
    ids=["no port", "no such port", "no token", "half a token", "nobody there"],
)
def test_join_says_what_is_wrong_without_quoting_the_token(tmp_path, ports, address, token, code, reason):
    found, output, error = objstore(
        "join", address, "--token", token, "--zone", "z2", "--drives", tmp_path / "d1", "--dir", tmp_path / "c",
        "--ip", "127.0.0.1", *ports,
    )  # fmt: skip
    assert found == code and reason in error
    assert TOKEN[20:60] not in output + error
    assert not (tmp_path / "c" / "etc").exists()


def test_join_says_which_file_system_gets_the_data_of_a_drive_that_is_not_mounted(tmp_path, ports):
    drive = tmp_path / "mistyped" / "d1"
    words = ["join", "127.0.0.1:1", "--token", TOKEN, "--drives", drive, "--dir", tmp_path / "c", "--ip", "127.0.0.1"]
    output = objstore(*words, *ports)[1]
    mount_point = subprocess.check_output(["stat", "--format=%m", tmp_path], text=True)
    assert f"no drive is mounted at {drive}, so the data goes to the file system of {mount_point}" in output


def test_join_never_touches_a_directory_that_is_a_node(tmp_path, ports):
    init(tmp_path, ports)
    words = ["join", "127.0.0.1:6199", "--token", TOKEN, "--zone", "z2", "--drives", tmp_path / "d1"]
    code, _, error = objstore(*words, "--dir", tmp_path / "c1")
    assert code == 78 and "already contains a node" in error


@pytest.mark.long
def test_a_single_machine_has_no_coordinator_and_issues_a_token_only_while_it_runs(tmp_path):
    objstore("init", tmp_path / "c", "--port", 0, "--nodes", 1)
    code, _, error = objstore("node", "holder", tmp_path / "c")
    assert code == 78 and "to let other machines join, run this there: objstore node token" in error
    code, _, error = objstore("node", "token", tmp_path / "c", "--ip", "127.0.0.2", "--yes")
    assert code == 78 and "not running; start it with: objstore up" in error


def test_a_pipe_gets_the_token_alone_and_another_each_time(tmp_path):
    with Agents(tmp_path) as agents:
        root = agents.first().directory.root
        texts = [agents.blocking(objstore, "node", "token", root)[1] for _ in range(2)]
        assert len({tokens.parse(text).secret for text in texts}) == 2
        assert agents.blocking(objstore, "node", "token", root, "--dry-run")[1].startswith("no token was issued")


def test_a_join_without_the_clusters_root_keys_changes_nothing_and_can_be_repeated(tmp_path, monkeypatch):
    monkeypatch.setattr("objstore.cli.cluster.join._start", lambda *_: 0)
    with Agents(tmp_path) as agents:
        first, port = agents.first(), agents.port
        set_owner_key(first.directory, KeyPair.chosen("root", OWNER, "a password"), "test")
        words = ["join", f"127.0.0.1:{port}", "--token", agents.new_token().text(), "--dir", tmp_path / "c2"]
        words += ["--ip", "127.0.0.2", "--agent-port", port, "--node-port", port + 10, "--port", port + 1]

        def join(**environ):
            return agents.blocking(partial(objstore, *words, "--drives", tmp_path / "m2" / "d1", environ=environ))

        for environ in ({}, {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": "a pasword"}):
            code, _, error = join(**environ)
            assert code == 78 and "MINIO_ROOT_PASSWORD" in error and len(read(first.etc).nodes) == 1
        assert join(MINIO_ROOT_USER="root", MINIO_ROOT_PASSWORD="a password")[0] == 0
        assert len(read(first.etc).nodes) == 2


def test_ring_status_names_nodes_and_their_rings(tmp_path, monkeypatch):
    with Agents(tmp_path) as agents:
        first, second = agents.first(), agents.join("z2")
        first.round()
        code, output, error = agents.blocking(objstore, "ring", "status", second.directory.root)
        assert code == 0, output + error
        assert [line.split()[:3] for line in output.splitlines() if " 127.0.0." in line] == [
            ["n1", "127.0.0.1", "2"],
            ["n2", "127.0.0.2", "2"],
        ]
        (second.etc / "object.ring.gz").write_bytes(second.ring("account"))
        first.round()
        code, output, error = agents.blocking(objstore, "ring", "status", first.directory.root)
        (line,) = [line for line in output.splitlines() if line.startswith("object ")]
        assert code == 1 and line.endswith("n2")
        by_hand = second.ring()
        for words, code_wanted in ((["--plan"], 1), ([], 2), (["--json"], 2)):
            code, output, error = agents.blocking(objstore, "ring", "push", second.directory.root, *words)
            assert code == code_wanted and second.ring() == by_hand, output + error
            assert "replace these manually installed rings:\n  n2: object.ring.gz" in output or "--json" in words
        code, output, error = agents.blocking(objstore, "ring", "push", second.directory.root, "--yes")
        assert code == 0 and "n2: up to date" in output, error
        assert second.ring() == first.ring()
        code, output, error = agents.blocking(objstore, "ring", "push", second.directory.root)
        assert code == 0 and "plan" not in output, error
        monkeypatch.setattr(CoordinatorClient, "push", lambda *_, **__: pytest.fail("a dry run has pushed the rings"))
        assert agents.blocking(objstore, "ring", "push", second.directory.root, "--dry-run")[0] == 0


def test_a_ring_that_came_by_hand_to_the_coordinator_is_said_everywhere_and_not_pushed(tmp_path):
    with Agents(tmp_path) as agents:
        first, second = agents.first(), agents.join("z2")
        first.round()
        before = second.ring()
        (first.etc / "object.ring.gz").write_bytes(first.ring("account"))
        first.round()
        code, output, _ = agents.blocking(objstore, "ring", "status", second.directory.root)
        assert code == 1 and "note: n1: " in output and "was not made from a builder here" in output
        assert "newer than the coordinator's" not in output
        code, output, error = agents.blocking(objstore, "ring", "push", second.directory.root, "--yes")
        assert (code, output) == (1, "") and "nothing was pushed: n1: " in error
        assert second.ring() == before


@pytest.mark.long
def test_a_coordinator_that_does_not_answer_is_named_with_what_to_do(tmp_path):
    with Agents(tmp_path) as agents:
        first, second = agents.first(), agents.join("z2")
        first.stop()
        for words in (("drive", "drain", second.directory.root, "n1", "d1"), ("node", "token", second.directory.root)):
            code, _, error = agents.blocking(objstore, *words)
            assert code == 1
            assert (
                "that is the ring coordinator, n1; start it" in error
                and "objstore node holder --cluster DIR --lost" in error
            )


def test_builders_are_made_anew_on_the_coordinator_only(tmp_path):
    with Agents(tmp_path) as agents:
        agents.first()
        second = agents.join("z2")
        code, _, error = agents.blocking(objstore, "ring", "rebuild", second.directory.root, "--yes")
        assert code == 78 and "is the ring coordinator; if that node is lost, run: objstore node holder" in error
        assert not list(second.etc.glob("*.builder"))


@pytest.mark.long
def test_a_node_that_is_removed_leaves_the_members(tmp_path):
    with Agents(tmp_path) as agents:
        first = agents.first()
        for zone in ("z2", "z3", "z4"):
            agents.join(zone)
        code, _, error = agents.blocking(objstore, "node", "remove", first.directory.root, "n1", "--lost", "--yes")
        assert code == 1 and "n1 is the ring coordinator; first run this on another node: objstore node holder" in error
        agents.nodes[-1].stop()
        code, output, error = agents.blocking(objstore, "node", "remove", first.directory.root, "n4", "--lost", "--yes")
        assert code == 0, output + error
        assert [node.name for node in read(first.etc).nodes] == ["n1", "n2", "n3"]


def join_words(agents, number, *more):
    """Returns the command that joins machine `number`, without its directory."""
    ports = "--agent-port", agents.port, "--node-port", agents.port + 10, "--port", agents.port + 1
    place = "--drives", agents.root / f"m{number}" / "d1", "--ip", f"127.0.0.{number}", *ports
    return "join", f"127.0.0.1:{agents.port}", "--token", agents.new_token().text(), *place, "--no-up", *more


def joined(agents, number, *more):
    """Joins through OBJSTORE_CLUSTER, and returns the directory and the output."""
    root = agents.root / f"c{number}"
    run = partial(objstore, environ={"OBJSTORE_CLUSTER": str(root)})
    code, output, error = agents.blocking(run, *join_words(agents, number, *more))
    assert code == 0, error
    return ClusterDirectory(root), output


def serve_https(directory, *words):
    parser = argparse.ArgumentParser()
    tls_options.add_arguments(parser)
    tls_options.apply(directory, parser.parse_args(list(map(str, words))))


def cert_file(directory):
    return scan_server(directory.proxy_conf, "proxy-server", "-").settings.cert_file


def test_a_machine_that_joins_serves_the_scheme_of_the_store_unless_the_operator_chooses(tmp_path):
    with Agents(tmp_path) as agents:
        first = agents.first().directory
        assert cert_file(joined(agents, 2)[0]) == ""

        serve_https(first, "--tls-self-signed", "--tls-names", "storage.example.com")
        authority = SelfSignedFiles.in_etc(first.etc).authority.read_bytes()
        directory, _ = joined(agents, 3)
        own = SelfSignedFiles.in_etc(directory.etc)
        assert own.is_used_as(cert_file(directory)) and own.certificate.read_bytes().endswith(authority)
        assert {"127.0.0.3", "storage.example.com"} <= set(certificate_names(cert_file(directory)))
        assert not own.authority_key.exists()
        directory, _ = joined(agents, 4, "--no-tls")
        assert cert_file(directory) == "" and not (directory.etc / "tls").exists()

        # The operator's own key never leaves its node.
        operators = "--tls-cert", own.certificate, "--tls-key", own.key
        serve_https(first, *operators)
        directory, output = joined(agents, 5)
        assert SelfSignedFiles.in_etc(directory.etc).key.read_bytes() != own.key.read_bytes()
        assert cert_file(directory) and "restart it with --tls-cert" in output
        assert cert_file(joined(agents, 6, *operators)[0]) == str(own.certificate)


def test_the_doctor_warns_of_a_node_that_offers_plain_http_beside_https(tmp_path):
    with Agents(tmp_path) as agents:
        first, second, _ = agents.first(), agents.join(proxy_ip="0.0.0.0", proxy_port=0), agents.join()

        def warnings(node):
            return agents.blocking(lambda: [each.text for each in scheme_warnings(node.directory)])

        assert warnings(second) == []
        serve_https(first.directory, "--tls-self-signed")
        expected = "the store uses HTTPS on n1, but plain HTTP with the same keys on n2"
        assert warnings(first) == warnings(second) == [expected]
        assert f"warning: tls: {expected}" in agents.blocking(objstore, "doctor", second.directory.root)[1]
        agents.blocking(serve_https, second.directory, "--tls-self-signed")
        assert warnings(second) == []


def test_a_node_with_a_name_joins_nodes_with_addresses_and_the_settings_do_not_differ(tmp_path):
    with Agents(tmp_path) as agents:
        first = agents.first(ip="127.0.0.2")
        second = agents.join(host="127.0.0.2", ip="localhost", proxy_workers="7")
        first.round()
        assert [node.ip for node in read(first.etc).nodes] == ["127.0.0.2", "localhost"]
        assert first.ring() == second.ring()
        conf = first.directory.server_conf("n1", "object")
        for value, code in (("0.02", 0), ("5", 1)):
            set_entries(conf, "object-auditor", {"cpu_percent": value}, Fs())
            assert agents.blocking(objstore, "config", "diff", first.directory.root)[0] == code


@pytest.mark.parametrize(
    ("system", "environ", "expected"),
    [
        ("objstore", {}, "{}/objstore"),
        ("unwritable/objstore", {"HOME": "/home/a"}, "/home/a/.local/state/objstore/node"),
        ("unwritable/objstore", {"XDG_STATE_HOME": "/state"}, "/state/objstore/node"),
        ("objstore", {"OBJSTORE_CLUSTER": ' "/srv/c" '}, "/srv/c"),
        ("objstore", {"OBJSTORE_CLUSTER": "https://storage.example.com:8090"}, "{}/objstore"),
    ],
)
def test_the_default_directory_is_one_that_the_user_can_create(tmp_path, monkeypatch, system, environ, expected):
    monkeypatch.setattr(join_places, "SYSTEM_DIRECTORY", tmp_path / system)
    assert str(join_places.default_directory(environ)) == expected.format(tmp_path)


@pytest.mark.parametrize("typed", ["drives/d3", "drives/dd2", "drivse/d2"])
def test_a_drive_that_resembles_an_unused_one_is_not_created(tmp_path, typed):
    for path in ("drives/d1", "drives/d2/lost+found"):
        (tmp_path / path).mkdir(parents=True)
    before = sorted(tmp_path.rglob("*"))
    drives = tmp_path / "drives/d1", tmp_path / typed
    code, _, error = objstore("join", "127.0.0.1:1", "--token", TOKEN, "--drives", *drives, "--dir", tmp_path / "c")
    assert code == 78 and f"did you mean {tmp_path / 'drives/d2'}?" in error
    assert sorted(tmp_path.rglob("*")) == before


def test_a_person_is_asked_before_a_missing_drive_is_created(tmp_path):
    class Keyboard(io.StringIO):
        def isatty(self):
            return True

    join_places.check_missing_drives([tmp_path / "d1"], tmp_path, Terminal(Keyboard(), Keyboard(), {}, Keyboard("y\n")))
    with pytest.raises(CommandError, match="does not exist"):
        join_places.check_missing_drives(
            [tmp_path / "d1"], tmp_path, Terminal(Keyboard(), Keyboard(), {}, Keyboard("\n"))
        )
