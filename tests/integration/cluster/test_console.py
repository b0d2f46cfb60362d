"""The console of a cluster directory: its configuration file, and the proxy's CORS settings for its pages."""

import pytest

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local import console_origins
from objstore.cluster.local.servers import read_servers
from objstore.cluster.setup import console_file, drives, first_node
from objstore.cluster.setup.init import InitPlan, initialise
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.disk.fs import Fs
from tests.support.ports import PortBlock

ORIGIN = "http://127.0.0.1:8090"


@pytest.fixture
def directory(tmp_path):
    found = ClusterDirectory(tmp_path)
    initialise(found, InitPlan(nodes=1, replicas=1, part_power=4, port=0), Fs())
    return found


def test_a_cluster_gets_its_console_once_on_a_port_of_its_own(directory):
    console_file.make(directory, Fs())
    text = directory.console_conf.read_text()
    servers = {server.role: server for server in read_servers(directory)}
    assert servers["console"].address[0] == servers["proxy-server"].address[0]
    assert len({server.address for server in servers.values()}) == len(servers)
    directory.console_conf.write_text(text + "# mine\n")
    console_file.make(directory, Fs())
    assert directory.console_conf.read_text() == text + "# mine\n"


def test_it_leaves_alone_the_ports_of_rsync_and_of_the_agent_which_do_not_listen_yet(tmp_path):
    directory, ports = ClusterDirectory(tmp_path / "c"), PortBlock()
    plan = InitPlan(part_power=4, port=ports.first, base_port=ports.first + 20, ip="127.0.0.1")
    found = drives.prepare_drives([tmp_path / "d1"], Fs())
    node = first_node.FirstNode("z1", found, "127.0.0.1", ports.first + 10, rsync_port=ports.first + 11)
    first_node.initialise(directory, plan, node, Fs())
    console_file.make(directory, Fs())
    ports.release()
    assert read_ini(directory.console_conf).pairs("DEFAULT")["bind_port"] == str(ports.first + 12)


def test_the_proxy_lets_in_its_pages_and_no_file_says_so(directory):
    before = directory.proxy_conf.read_text()
    console_file.make(directory, Fs())
    servers = {server.role: server for server in read_servers(directory)}
    port = servers["console"].address[1]
    pairs = servers["proxy-server"].ini.pairs("app:proxy-server")
    assert pairs["cors_allow_origin"] == f"http://127.0.0.1:{port}, http://localhost:{port}"
    assert directory.proxy_conf.read_text() == before


@pytest.mark.parametrize(
    ("defaults", "section", "expected"),
    [
        ("", "", ORIGIN),
        (
            "",
            "cors_allow_origin = https://a.example, https://b.example",
            f"https://a.example, https://b.example, {ORIGIN}",
        ),
        ("cors_allow_origin = https://a.example", "", f"https://a.example, {ORIGIN}"),
        (
            "cors_allow_origin = https://a.example",
            "cors_allow_origin = https://b.example",
            f"https://a.example, {ORIGIN}",
        ),
        (
            "cors_allow_origin = https://a.example",
            "set cors_allow_origin = https://b.example",
            f"https://b.example, {ORIGIN}",
        ),
        ("", "cors_allow_origin = *", "*"),
    ],
    ids=["nothing", "in the section", "in DEFAULT", "in both", "set in the section", "all"],
)
def test_origins_that_an_operator_has_named_stay(tmp_path, defaults, section, expected):
    file = tmp_path / "proxy-server.conf"
    file.write_text(
        f"[DEFAULT]\n{defaults}\n[pipeline:main]\npipeline = x y\n[app:y]\nuse = egg:objstore#proxy\n{section}\n"
    )
    assert (
        console_origins.with_origins_allowed(read_ini(file), [ORIGIN]).pairs("app:y")["cors_allow_origin"] == expected
    )


@pytest.mark.parametrize(
    ("address", "has_tls", "origins"),
    [
        (("127.0.0.1", 8090), False, [ORIGIN, "http://localhost:8090"]),
        (("::1", 8090), False, ["http://[::1]:8090", "http://localhost:8090"]),
        (("10.0.0.1", 8090), True, ["https://10.0.0.1:8090"]),
    ],
)
def test_origins_are_those_of_the_address(address, has_tls, origins):
    assert console_origins.origins_of(address, has_tls=has_tls) == origins


def test_on_all_addresses_it_is_every_one_of_this_machine():
    assert {ORIGIN, "http://localhost:8090"} < set(console_origins.origins_of(("0.0.0.0", 8090), has_tls=False))
